defmodule Weir.Queue do
  @moduledoc false
  # The requests that concern a durable subscription. All are safe to repeat.

  alias Weir.{Attempts, Cluster, Codec, Config, Error, Event, Exchange, HTTP, Writer}

  @changeable ~w(attempts ack_wait concurrency retry_delay retry_delay_max)a
  @fixed ~w(from since from_number attributes any_attributes order group_key queue
            checkpoint_every checkpoint_after transient)a
  @durations ~w(ack_wait retry_delay retry_delay_max checkpoint_after)a
  @retry_delay_ms 1_000
  @reason_bytes_max 200

  @typedoc "A client, and the name of a subscription."
  @type t :: {Config.t(), String.t()}

  @spec create(t(), Weir.patterns(), keyword()) :: :ok | {:error, Error.t()}
  def create({config, _name} = queue, patterns, opts) do
    Enum.each(Codec.contradictions(opts[:attributes]), &Cluster.warn_once(config.name, &1))
    opts = [namespace: Codec.patterns(patterns)] ++ Keyword.validate!(opts, @changeable ++ @fixed)

    case Keyword.pop(opts, :retry_delay) do
      {nil, others} -> create_with_default_delay(queue, others)
      # Nodes up to 1.0.0 behave like that, but refuse the parameter.
      {0, others} -> define(queue, "PUT", others)
      _ -> create_with_delay(queue, opts)
    end
  end

  # The default must not fail the call if the subscription has another delay.
  defp create_with_default_delay(queue, opts) do
    with {:error, %Error{reason: :conflict}} <-
           create_with_delay(queue, [retry_delay: @retry_delay_ms] ++ opts),
         do: define(queue, "PUT", opts)
  end

  # The caller may not know of the default delay, which a cluster with an old node refuses.
  defp create_with_delay(queue, opts) do
    with {:error, error} <- define(queue, "PUT", opts) do
      unknown = error.problem["parameter"]

      old? = error.reason == :needs_upgrade or unknown in ["retry-delay", "retry-delay-max"]

      # With "any of", only an upgrade helps.
      if old? and !opts[:any_attributes] do
        remedy = "upgrade weir on all nodes, or pass retry_delay: 0"
        message = "the cluster is too old for retry delays (#{error.message}): #{remedy}"
        {:error, %{error | reason: :needs_upgrade, message: message}}
      else
        {:error, error}
      end
    end
  end

  @spec change(t(), keyword()) :: :ok | {:error, Error.t()}
  def change(queue, opts) do
    opts = Keyword.validate!(opts, @changeable ++ [:paused, :rate])

    with {:error, %Error{status: 405} = error} <- define(queue, "PATCH", opts) do
      message = "this node is too old to change a subscription: upgrade weir on all nodes"
      {:error, %{error | reason: :needs_upgrade, message: message}}
    end
  end

  @spec state(t()) :: Weir.result(Weir.subscription_state())
  def state({config, name}) do
    with {:ok, row} <- Attempts.call(config, HTTP.request("GET", path(name))),
         do: {:ok, %{cursor: row["cursor"], paused: row["paused"] == true, rate: row["rate"]}}
  end

  defp define({config, name}, method, opts) do
    request = HTTP.request(method, path(name), Enum.map(opts, &parameter/1))
    with {:ok, _description} <- Attempts.call(config, request), do: :ok
  end

  defp parameter({key, ms}) when key in @durations, do: {key, Codec.duration(ms)}
  defp parameter({:since, time}), do: {:since, Codec.time(time)}
  defp parameter({:attributes, attributes}), do: {:attr, Codec.attr(attributes)}
  defp parameter({:any_attributes, attributes}), do: {:attr_any, Codec.attr_any(attributes)}
  defp parameter({:paused, false}), do: {:paused, "false"}
  defp parameter(other), do: other

  @doc "Leases events. A repeat with the same `id` returns the same events."
  @spec next(t(), String.t(), pos_integer(), keyword()) :: Weir.result(map())
  def next({config, name}, id, limit, opts) do
    {per_key, opts} = Keyword.pop(opts, :per_key)
    {reach, opts} = Keyword.pop(opts, :reach)
    # Only now, because the better node may lack the last events.
    Exchange.find_better_node(config, reach, path(name))
    query = [request: id, limit: limit, per_key: per_key, wait: Codec.duration(opts[:wait])]
    Attempts.call(config, HTTP.request("POST", path(name) <> "/next", query), opts)
  end

  @spec settle(t(), :ack | :nack | :park | :extend | :return, [String.t()], keyword()) ::
          :ok | {:error, Error.t()}
  def settle(_queue, _verb, [], _opts), do: :ok

  def settle({config, name}, verb, leases, opts) do
    query = [delay: Codec.duration(opts[:delay]), reason: opts[:reason] && reason(opts[:reason])]

    request =
      HTTP.request("POST", "#{path(name)}/#{verb}", query, Codec.encode(%{leases: leases}))

    case Attempts.call(config, request, timeout: opts[:timeout]) do
      {:ok, _answer} -> :ok
      # A failed job may come again, and then fails again.
      {:error, %Error{reason: :lease_lost}} when verb in [:nack, :park] -> :ok
      {:error, error} when verb == :park -> {:error, Error.explain_unknown_path(error)}
      error -> error
    end
  end

  # A node refuses NUL, and text that is long or not UTF-8.
  defp reason(text) when is_binary(text) do
    chunks = text |> binary_slice(0, @reason_bytes_max) |> String.chunk(:valid)
    for chunk <- chunks, String.valid?(chunk), into: "", do: String.replace(chunk, "\0", "?")
  end

  defp reason(exception) when is_exception(exception), do: reason(Exception.message(exception))
  defp reason(term), do: reason(inspect(term))

  @spec reply(t(), Event.t(), term(), keyword()) :: Weir.result(Weir.Produced.t())
  def reply({config, name}, event, data, opts) do
    opts = Keyword.validate!(opts, [:namespace, :error, attributes: [], once: true])
    correlation = event.attributes["correlation"]
    reply? = String.ends_with?(event.namespace, "/reply") && event.parent && correlation

    if opts[:namespace] == event.namespace || (!opts[:namespace] && reply?) do
      raise ArgumentError,
            "the subscription #{inspect(name)} gets the replies in #{inspect(event.namespace)}," <>
              " so it would answer itself for ever: narrow its patterns, or reply elsewhere"
    end

    own = [correlation: correlation || event.id, error: List.wrap(opts[:error])]

    Writer.produce(config, opts[:namespace] || event.namespace <> "/reply", [data],
      attributes: Map.merge(Codec.attributes(own), Codec.attributes(opts[:attributes])),
      parent: event.id,
      key: if(opts[:once], do: "reply-#{name}-#{event.id}")
    )
  end

  defp path(name), do: "/subscriptions/" <> HTTP.escape(name)
end
