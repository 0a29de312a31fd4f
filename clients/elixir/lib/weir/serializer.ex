defmodule Weir.Serializer do
  @moduledoc """
  Converts between terms and the data of events, for the client's option `:serializer`. The
  callbacks are those of `EventStore.Serializer`, so such a module works as it is.

  The client serializes all data but `nil`. An event whose data is a struct gets the struct's module
  as its type, unless it has a type. `Weir.Event.decode!/1` deserializes.
  """

  alias Weir.{Codec, NewEvent}

  @callback serialize(term()) :: binary()
  @callback deserialize(binary(), type: String.t() | nil) :: term()

  @doc false
  @spec prepare(Weir.event(), module() | nil, Weir.attributes() | nil) :: Weir.event()
  def prepare(event, nil, _shared), do: event
  def prepare(%NewEvent{data: nil} = event, _serializer, _shared), do: event

  def prepare(%NewEvent{data: data} = event, serializer, shared) do
    typed? = Enum.any?([shared, event.attributes], &match?([_ | _], Codec.attributes(&1)["type"]))
    type = event.type || if(is_struct(data) and not typed?, do: data.__struct__)

    case serializer.serialize(data) do
      bytes when is_binary(bytes) -> %{event | data: bytes, type: type}
      _ -> raise ArgumentError, "#{inspect(serializer)}.serialize/1 must return a binary"
    end
  end

  def prepare(data, serializer, shared), do: prepare(%NewEvent{data: data}, serializer, shared)
end
