defmodule Weir.Produced do
  @moduledoc """
  The result of a produce. `:id` and `:number` are those of its first event. If it is `:repeated`,
  an earlier attempt or call with the same key has stored the events.

  With `:delay` or `:at`, `:timer` is the id of the first timer. A repeat has no `:due`.
  """

  defstruct [:id, :cursor, :count, :number, :repeated, :timer, :due]

  @type t :: %__MODULE__{
          id: String.t(),
          cursor: String.t(),
          count: pos_integer(),
          number: pos_integer() | nil,
          repeated: boolean(),
          timer: String.t() | nil,
          due: DateTime.t() | nil
        }
end

defmodule Weir.Committed do
  @moduledoc """
  The result of a transaction. `:id` and `:number` are those of its first event. If it is
  `:repeated`, an earlier attempt or call has stored it, and `:parts` is empty.
  """

  defstruct [:id, :cursor, :number, :repeated, :parts]

  @typedoc """
  `:version` is the namespace's version after the part. Timers have `:timer`, the first id, and
  `:due`. A cancel is `:cancelled` if the timer never fires.
  """
  @type part :: %{
          id: String.t() | nil,
          count: non_neg_integer(),
          number: pos_integer() | nil,
          version: non_neg_integer() | nil,
          removed: non_neg_integer(),
          timer: String.t() | nil,
          due: DateTime.t() | nil,
          cancelled: boolean() | nil
        }

  @type t :: %__MODULE__{
          id: String.t() | nil,
          cursor: String.t(),
          number: pos_integer() | nil,
          repeated: boolean(),
          parts: [part()]
        }
end
