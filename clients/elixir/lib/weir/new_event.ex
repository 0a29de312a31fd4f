defmodule Weir.NewEvent do
  @moduledoc """
  An event to store that has more than data. Its fields override the options of the call, and its
  attributes are merged into them. `:type` is stored as the attribute `"type"`.
  """

  defstruct [:data, :type, :namespace, :parent, :ttl, attributes: %{}]

  @type t :: %__MODULE__{
          data: term(),
          type: String.t() | atom(),
          namespace: binary() | nil,
          parent: String.t() | nil,
          ttl: pos_integer() | nil,
          attributes: Weir.attributes()
        }
end
