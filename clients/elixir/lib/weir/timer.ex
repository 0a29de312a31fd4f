defmodule Weir.Timer do
  @moduledoc """
  A waiting timer, with the event that it will store.

    * `:numbered` - the event will get a number
    * `:ttl` - the time for which the event will live
    * `:cut` - the data is incomplete. A list has at most 1 KiB of it
  """

  defstruct [:id, :namespace, :due, :numbered, :ttl, :parent, :cut, attributes: %{}, data: ""]

  @type t :: %__MODULE__{
          id: String.t(),
          namespace: binary(),
          due: DateTime.t(),
          numbered: boolean(),
          ttl: pos_integer() | nil,
          parent: String.t() | nil,
          cut: boolean(),
          attributes: %{optional(String.t()) => binary() | [binary()]},
          data: binary()
        }
end
