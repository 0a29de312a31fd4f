defmodule Weir.Removal do
  @moduledoc """
  A notice that events of `:names`, a namespace or pattern, were removed or `:lost`.

  With `:maybe`, the node cannot tell whether this reader has missed an event. A read by number
  also learns the first and the last missing number, if the node knows them.
  """

  defstruct [:names, :lost, :maybe, :first_number, :last_number]

  @type t :: %__MODULE__{
          names: binary(),
          lost: boolean(),
          maybe: boolean(),
          first_number: pos_integer() | nil,
          last_number: pos_integer() | nil
        }
end

defmodule Weir.Mark do
  @moduledoc """
  The position of a read, which also advances over events that do not match.

  After `:caught_up`, only new events follow. `:restored` means that the read has gone back to the
  end of a restored backup.
  """

  defstruct [:kind, :cursor]

  @type t :: %__MODULE__{
          kind: :caught_up | :heartbeat | :end | :restored,
          cursor: String.t() | nil
        }
end
