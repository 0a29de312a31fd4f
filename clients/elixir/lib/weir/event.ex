defmodule Weir.Event do
  @moduledoc """
  A stored event.

    * `:number` - its number in the namespace, if it was produced with `:expect`
    * `:attributes` - a value is a list if its key is repeated
    * `:type` - the attribute `"type"`, if the event has it once
    * `:cursor` - in a read, the `:from` that continues after this event
    * `:attempt`, `:lease` - in a subscription, the count of attempts from 1, and the lease
    * `:correlation` - in a subscription, the attribute `"correlation"` that a reply gets
    * `:serializer` - the client's `Weir.Serializer`, for `decode!/1`
  """

  defstruct [
    :id,
    :namespace,
    :timestamp,
    :number,
    :parent,
    :type,
    :cursor,
    :attempt,
    :lease,
    :correlation,
    :serializer,
    attributes: %{},
    data: ""
  ]

  @type t :: %__MODULE__{
          id: String.t(),
          namespace: binary(),
          timestamp: DateTime.t(),
          number: pos_integer() | nil,
          parent: String.t() | nil,
          type: binary() | nil,
          cursor: String.t() | nil,
          attempt: pos_integer() | nil,
          lease: String.t() | nil,
          correlation: binary() | nil,
          serializer: module() | nil,
          attributes: %{optional(String.t()) => binary() | [binary()]},
          data: binary()
        }

  @doc "Decodes the event's data with the client's serializer, or else as JSON. No data is `nil`."
  @spec decode!(t()) :: term()
  def decode!(%__MODULE__{data: ""}), do: nil
  def decode!(%__MODULE__{serializer: nil} = event), do: json!(event)

  def decode!(%__MODULE__{} = event),
    do: event.serializer.deserialize(event.data, type: event.type)

  @doc "Decodes the event's data as JSON."
  @spec json!(t()) :: term()
  def json!(%__MODULE__{data: data}), do: Weir.JSON.library().decode!(data)
end
