defmodule Weir.Replies do
  @moduledoc false
  # Stores replies to the events of a subscription.

  alias Weir.{Codec, Error, Event, Subscription, Writer}

  @spec store(pid(), Event.t(), term(), keyword()) :: Weir.result(Weir.Produced.t())
  def store(subscription, event, data, opts) do
    opts = Keyword.validate!(opts, [:namespace, :error, attributes: [], once: true])
    namespace = opts[:namespace] || event.namespace <> "/reply"
    own = [correlation: event.correlation, error: List.wrap(opts[:error])]
    attributes = Map.merge(Codec.attributes(own), Codec.attributes(opts[:attributes]))

    with {:ok, {config, name}} <- Subscription.begin_reply(subscription, event),
         :ok <- check_node(event) do
      key = if opts[:once], do: "reply-#{name}-#{event.id}"
      opts = [attributes: attributes, parent: event.id, key: key]
      Writer.produce(config, namespace, [data], opts, subscription: name)
    end
  end

  defp check_node(%Event{correlation: nil}) do
    message = "the node that gave this event is too old for replies: upgrade weir on all nodes"
    {:error, %Error{reason: :needs_upgrade, message: message}}
  end

  defp check_node(_event), do: :ok
end
