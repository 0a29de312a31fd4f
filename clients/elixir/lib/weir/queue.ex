defmodule Weir.Queue do
  @moduledoc false
  # The requests that concern a durable subscription. All are safe to repeat.

  alias Weir.{Attempts, Cluster, Codec, Config, Error, HTTP}

  @changeable ~w(attempts ack_wait concurrency retry_delay retry_delay_max)a
  @fixed ~w(from from_id since from_number attributes any_attributes order group_key queue
            checkpoint_every checkpoint_after transient)a
  @durations ~w(ack_wait retry_delay retry_delay_max checkpoint_after)a
  @delays [:retry_delay, :retry_delay_max]
  @reason_bytes_max 200
  # A subscription may be deleted between the requests of an update.
  @update_tries 5

  @typedoc "A client, and the name of a subscription."
  @type t :: {Config.t(), String.t()}

  @spec create(t(), Weir.patterns(), keyword()) :: :ok | {:error, Error.t()}
  def create({config, _name} = queue, patterns, opts) do
    Enum.each(Codec.contradictions(opts[:attributes]), &Cluster.warn_once(config.name, &1))
    opts = opts |> Keyword.validate!([:update, :rate | @changeable ++ @fixed]) |> Codec.start()
    {update?, opts} = opts |> Enum.reject(&is_nil(elem(&1, 1))) |> Keyword.pop(:update)
    {rate, opts} = Keyword.pop(opts, :rate)
    wanted = rate && Codec.rate(rate)
    opts = [namespace: Codec.patterns(patterns)] ++ opts

    result =
      if update?, do: create_or_update(queue, opts, @update_tries), else: create_same(queue, opts)

    with {:ok, row} <- result,
         do: apply_rate(queue, wanted, row["rate"] || "none", update?)
  end

  # This takes a request of its own, because a definition has no rate.
  defp apply_rate(_queue, wanted, present, _update?) when wanted in [nil, present], do: :ok

  defp apply_rate(queue, wanted, present, update?) when update? == true or present == "none" do
    with {:error, error} <- change(queue, rate: wanted) do
      message = "#{error.message}; the subscription exists, but may lack this rate"
      {:error, %{error | message: message}}
    end
  end

  # An operator may have set the present rate.
  defp apply_rate({config, name}, wanted, present, _update?) do
    text = "the subscription #{inspect(name)} keeps its rate of #{present}; "
    Cluster.warn_once(config.name, text <> "to change that to #{wanted}, pass update: true")
  end

  defp create_same(queue, opts) do
    case put(queue, opts) do
      {:error, %Error{problem: %{"type" => "urn:weir:exists"}} = error} ->
        remedy = "to change attempts, ack wait, concurrency or retry delays, pass update: true"
        {:error, %{error | message: "#{error.message}; #{remedy}"}}

      result ->
        result
    end
  end

  # Even a PUT that succeeds does not compare the settings that a PATCH has changed.
  defp create_or_update(queue, opts, tries) do
    with {:ok, row} <- put_despite_settings(queue, opts),
         changes = Keyword.take(opts, @changeable) -- settings(row),
         :ok <- if(changes == [], do: :ok, else: change(queue, changes)) do
      {:ok, row}
    else
      {:error, %Error{reason: :not_found}} when tries > 1 ->
        create_or_update(queue, opts, tries - 1)

      error ->
        error
    end
  end

  # With the present settings and no delays, only the fixed options can still conflict.
  defp put_despite_settings(queue, opts) do
    with {:error, %Error{problem: %{"type" => "urn:weir:exists"}}} <- put(queue, opts),
         {:ok, row} <- request(queue, "GET", []),
         do: put(queue, opts |> Keyword.merge(settings(row)) |> Keyword.drop(@delays))
  end

  defp settings(row) do
    for key <- @changeable,
        do: {key, row[if(key in @durations, do: "#{key}_ms", else: "#{key}")] || 0}
  end

  defp put(queue, opts), do: request(queue, "PUT", opts)

  @spec change(t(), keyword()) :: :ok | {:error, Error.t()}
  def change(queue, opts) do
    opts = Keyword.validate!(opts, @changeable ++ [:paused, :rate])
    with {:ok, _row} <- request(queue, "PATCH", opts), do: :ok
  end

  @spec state(t()) :: Weir.result(Weir.subscription_state())
  def state(queue) do
    with {:ok, row} <- request(queue, "GET", []),
         do: {:ok, %{cursor: row["cursor"], paused: row["paused"] == true, rate: row["rate"]}}
  end

  defp request({config, name}, method, opts),
    do: Attempts.call(config, HTTP.request(method, path(name), Enum.map(opts, &parameter/1)))

  defp parameter({key, ms}) when key in @durations, do: {key, Codec.duration(ms)}
  defp parameter({:since, time}), do: {:since, Codec.time(time)}
  defp parameter({:attributes, attributes}), do: {:attr, Codec.conditions(attributes)}
  defp parameter({:any_attributes, attributes}), do: {:attr_any, Codec.attr_any(attributes)}
  defp parameter({:paused, false}), do: {:paused, "false"}
  defp parameter(other), do: other

  @doc "Leases events. A repeat with the same `id` returns the same events."
  @spec next(t(), String.t(), pos_integer(), keyword()) :: Weir.result(map())
  def next({config, name}, id, limit, opts) do
    {per_key, opts} = Keyword.pop(opts, :per_key)
    query = [request: id, limit: limit, per_key: per_key, wait: Codec.duration(opts[:wait])]
    Attempts.call(config, HTTP.request("POST", path(name) <> "/next", query), opts)
  end

  @doc "Returns the reason with which an event fails at its time limit."
  @spec late_reason(pos_integer()) :: String.t()
  def late_reason(ms), do: "the job has exceeded its time limit of #{Codec.duration(ms)}"

  @spec settle(t(), :ack | :nack | :park | :extend | :return, [String.t()], keyword()) ::
          :ok | {:error, Error.t()}
  def settle(_queue, _verb, [], _opts), do: :ok

  def settle({config, name}, verb, leases, opts) do
    query = [delay: Codec.duration(opts[:delay]), reason: opts[:reason] && reason(opts[:reason])]

    request =
      HTTP.request("POST", "#{path(name)}/#{verb}", query, Codec.encode(%{leases: leases}))

    case Attempts.call(config, request, timeout: opts[:timeout], lease?: true) do
      {:ok, _answer} -> :ok
      # A failed job may come again, and then fails again.
      {:error, %Error{reason: :lease_lost}} when verb in [:nack, :park] -> :ok
      error -> error
    end
  end

  @doc "Returns a reason as text. A node refuses NUL, and text that is long or not UTF-8."
  @spec reason(term()) :: String.t()
  def reason(text) when is_binary(text) do
    chunks = text |> binary_slice(0, @reason_bytes_max) |> String.chunk(:valid)
    for chunk <- chunks, String.valid?(chunk), into: "", do: String.replace(chunk, "\0", "?")
  end

  def reason(exception) when is_exception(exception), do: reason(Exception.message(exception))
  def reason(term), do: reason(inspect(term))

  @spec path(String.t()) :: String.t()
  def path(name), do: "/subscriptions/" <> HTTP.escape(name)
end
