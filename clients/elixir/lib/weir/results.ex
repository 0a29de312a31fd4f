defmodule Weir.Produced do
  @moduledoc """
  The result of a produce. `:id` and `:number` are those of its first event. If it is `:repeated`,
  an earlier attempt or call with the same key has stored the events.
  """

  defstruct [:id, :cursor, :count, :number, :repeated]

  @type t :: %__MODULE__{
          id: String.t(),
          cursor: String.t(),
          count: pos_integer(),
          number: pos_integer() | nil,
          repeated: boolean()
        }
end

defmodule Weir.Committed do
  @moduledoc """
  The result of a transaction. `:id` and `:number` are those of its first event. If it is
  `:repeated`, an earlier attempt or call has stored it, and `:parts` is empty.
  """

  defstruct [:id, :cursor, :number, :repeated, :parts]

  @typedoc "`:version` is the namespace's version after the part."
  @type part :: %{
          id: String.t() | nil,
          count: non_neg_integer(),
          number: pos_integer() | nil,
          version: non_neg_integer() | nil,
          removed: non_neg_integer()
        }

  @type t :: %__MODULE__{
          id: String.t() | nil,
          cursor: String.t(),
          number: pos_integer() | nil,
          repeated: boolean(),
          parts: [part()]
        }
end
