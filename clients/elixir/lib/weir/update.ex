defmodule Weir.Update do
  @moduledoc false
  # The loop that reads a namespace, decides, and appends if no other client was faster.

  alias Weir.{Codec, Config, Error, Event, Produced, Reader, Removal, Writer}

  @pause_ms_max 100

  defstruct [:config, :namespace, :decide, :opts, :version, :deadline, history: [], pause: 2]

  @spec run(Config.t(), binary(), Weir.decide(), keyword()) ::
          {:ok, Produced.t() | nil} | {:error, term()}
  def run(config, namespace, decide, opts) do
    opts = Keyword.validate!(opts, [:key, from_number: 1, on_gone: :fail, skip_plain: false])
    update = %__MODULE__{config: config, namespace: namespace, decide: decide, opts: opts}
    attempt(%{update | version: opts[:from_number] - 1}, 0)
  end

  defp attempt(update, reported) do
    with {:ok, update} <- read(update, reported),
         {:ok, [_ | _] = events} <- decide(update) do
      # The first read may be long, so it does not count.
      append(%{update | deadline: update.deadline || now() + update.config.timeout}, events)
    else
      {:error, %Error{reason: :unavailable}} = error ->
        error

      # The events that an earlier call has stored with the key may be the cause of this outcome.
      outcome ->
        with {:ok, nil} <- Writer.find_key(update.config, update.namespace, update.opts[:key]),
             do: report(outcome)
    end
  end

  defp read(update, reported) do
    opts = [from_number: update.version + 1, linearizable: true, on_gone: update.opts[:on_gone]]
    opts = [on_plain: on_plain(update)] ++ opts

    with {:ok, items} <- Reader.read(update.config.name, Codec.pattern_of(update.namespace), opts) do
      version = Enum.max([update.version, reported | Enum.map(items, &last_number/1)])
      {:ok, %{update | history: update.history ++ items, version: version}}
    end
  end

  defp on_plain(update) do
    message =
      "#{inspect(update.namespace)} has plain events, which the state would lack: produce them " <>
        "again with :expect and a new key, and remove them with `weir rm ID`, or pass " <>
        "skip_plain: true. If it has only plain events, produce them to a new namespace"

    if update.opts[:skip_plain], do: :skip, else: %Error{reason: :conflict, message: message}
  end

  defp last_number(%Event{number: number}), do: number
  defp last_number(%Removal{last_number: number}), do: number || 0

  defp decide(update) do
    update.decide.(update.history)
  rescue
    exception -> {:raised, exception, __STACKTRACE__}
  end

  defp report({:ok, []}), do: {:ok, nil}
  defp report({:error, _reason} = error), do: error
  defp report({:raised, exception, stacktrace}), do: reraise(exception, stacktrace)

  defp report(other),
    do: raise(ArgumentError, "expected {:ok, events} or {:error, reason}, got: #{inspect(other)}")

  defp append(update, events) do
    opts = [expect: update.version, key: update.opts[:key]]
    result = Writer.produce(update.config, update.namespace, events, opts)

    with {:error, %Error{reason: :version_conflict, version: version}} <- result,
         true <- version >= update.version and now() < update.deadline do
      Process.sleep(:rand.uniform(update.pause))
      attempt(%{update | pause: min(2 * update.pause, @pause_ms_max)}, version)
    else
      _ -> result
    end
  end

  defp now, do: System.monotonic_time(:millisecond)
end
