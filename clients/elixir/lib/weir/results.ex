defmodule Weir.Produced do
  @moduledoc """
  The result of a produce. `:id` and `:number` are those of its first event. If it is `:repeated`,
  an earlier attempt or call with the same key has stored the events. `:nodes` is the number of
  nodes that had plain events on disk at the answer, if the node tells that.

  With `:delay` or `:at`, `:timer` is the id of the first timer. A repeat has no `:due`.
  It is `:cancelled` if its key belongs to a timer that was cancelled, so no event will appear.
  """

  defstruct [:id, :cursor, :count, :number, :repeated, :nodes, :timer, :due, cancelled: false]

  @type t :: %__MODULE__{
          id: String.t(),
          cursor: String.t(),
          count: pos_integer(),
          number: pos_integer() | nil,
          repeated: boolean(),
          nodes: pos_integer() | nil,
          timer: String.t() | nil,
          due: DateTime.t() | nil,
          cancelled: boolean()
        }
end

defmodule Weir.Committed do
  @moduledoc """
  The result of a transaction. `:id` and `:number` are those of its first event. If it is
  `:repeated`, an earlier attempt or call has stored it. Then only timers have results, whose
  `:timer` is `nil` if the node does not know it, and `:parts` may be empty.
  """

  defstruct [:id, :cursor, :number, :repeated, :parts]

  @typedoc """
  `:version` is the namespace's version after the part. Timers have `:timer`, the first id, and
  `:due`. A cancel is `:cancelled` if the timer never fires, and so is a repeated timer.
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
