defmodule Adapter do
  @moduledoc "Runs the commands of package_client.py with the Elixir package."

  @client __MODULE__
  @classes ~w(bad_request denied not_found gone conflict version_conflict lease_lost
              unavailable unknown_outcome)a
  @durations ~w(ack_wait retry_delay retry_delay_max idle delay cancel_after)a
  @selections [:attributes, :any_attributes]
  @settings ~w(attempts ack_wait concurrency retry_delay retry_delay_max)a

  def main(urls) do
    {:ok, _} = Application.ensure_all_started(:weir)
    Logger.configure_backend(:console, device: :standard_error)
    Process.flag(:trap_exit, true)
    env = System.get_env()
    {seconds, ""} = Float.parse(env["ADAPTER_TIMEOUT"])
    file = env["ADAPTER_TOKEN_FILE"]
    pem = env["ADAPTER_CERTIFICATE"]
    ssl = [cacertfile: env["ADAPTER_CA"], certfile: pem, keyfile: pem]

    {:ok, _} =
      Weir.start_link(
        name: @client,
        urls: urls,
        timeout: round(seconds * 1000),
        token: if(file, do: fn -> token(file) end, else: env["WEIR_TOKEN"]),
        ssl: Enum.filter(ssl, &elem(&1, 1)),
        max_connections: String.to_integer(env["ADAPTER_MAX_CONNECTIONS"] || "32"),
        cluster: env["ADAPTER_CLUSTER"]
      )

    Enum.each(IO.stream(), &(&1 |> Weir.JSON.decode!() |> arguments() |> answer() |> say()))
  end

  defp token(file) do
    if Process.whereis(:token_function),
      do: System.halt("two calls of the token function overlap")

    Process.register(self(), :token_function)

    case String.trim(File.read!(file)) do
      "fail" ->
        raise "no token"

      "hang" ->
        IO.puts(:stderr, "token function hangs")
        Process.sleep(:infinity)

      token ->
        token
    end
  end

  defp arguments(object) do
    for {name, value} <- object, value != nil, key = String.to_atom(name), into: %{} do
      {key, argument(key, value)}
    end
  end

  defp argument(key, seconds) when key in @durations, do: round(seconds * 1000)
  defp argument(key, text) when key in [:at, :until], do: elem(DateTime.from_iso8601(text), 1)
  defp argument(_key, value), do: value

  defp plain(%DateTime{} = time), do: DateTime.to_iso8601(time)
  defp plain(%_{} = struct), do: plain(Map.from_struct(struct))
  defp plain(%{} = map), do: Map.new(map, fn {key, value} -> {key, plain(value)} end)
  defp plain(list) when is_list(list), do: Enum.map(list, &plain/1)
  defp plain(value), do: value

  defp answer(command) do
    case run(command.do, command) do
      :ok -> %{ok: nil}
      {:ok, value} -> %{ok: plain(value)}
      {:error, error} -> failure(error)
    end
  rescue
    error in Weir.Error -> failure(error)
    error in ArgumentError -> %{error: "Mistake", detail: error.message}
  end

  defp failure(%Weir.Error{reason: reason} = error) do
    class = if reason in @classes, do: Macro.camelize("#{reason}"), else: "WeirError"

    Map.merge(
      %{error: class, detail: error.message},
      Map.take(error, [:version, :part, :namespace])
    )
  end

  defp failure(reason), do: %{error: "WeirError", detail: inspect(reason)}

  defp run("produce", %{cancel_after: ms} = args) do
    task = Task.async(fn -> run("produce", Map.delete(args, :cancel_after)) end)

    case Task.yield(task, ms) || Task.shutdown(task, :brutal_kill) do
      {:ok, result} -> result
      nil -> {:ok, %{cancelled: true}}
    end
  end

  defp run("produce_many", args) do
    tasks = for events <- args.callers, do: Task.async(fn -> Enum.map(events, &produce_one/1) end)
    say(%{item: %{started: true}})
    {:ok, Task.await_many(tasks, :infinity)}
  end

  defp run("produce", args) do
    data = args[:data] || unhex(args.hex)
    opts = opts(args, ~w(key local replicas expect attributes delay at)a)
    Weir.produce(@client, args.namespace, data, opts)
  end

  defp run("produce_batch", args) do
    events = args[:data] || Enum.map(args.hex, &unhex/1)
    Weir.produce_batch(@client, args.namespace, events, opts(args, ~w(key local expect delay)a))
  end

  defp run("consume", args) do
    own = [from: args[:start], on_gone: if(args[:gone], do: :continue, else: :fail)]

    @client
    |> Weir.stream(
      args.patterns,
      own ++ opts(args, [:follow, :from_id, :until, :limit, :last, :latest | @selections])
    )
    |> Enum.each(&say(%{item: item(&1)}))
  end

  defp run("timers", args),
    do: {:ok, Enum.map(Weir.timers(@client, args.pattern, opts(args, [:linearizable])), &row/1)}

  defp run("timer", args) do
    with {:ok, timer} <- Weir.timer(@client, args.id, opts(args, [:linearizable])),
         do: {:ok, row(timer)}
  end

  defp run("cancel_timer", args), do: Weir.cancel_timer(@client, args.id)
  defp run("state", args), do: Weir.subscription_state(@client, args.name)
  defp run("pause", args), do: Weir.change_subscription(@client, args.name, paused: args.paused)

  defp run("limit_rate", %{name: name, per_minute: jobs}),
    do:
      Weir.change_subscription(@client, name, rate: if(jobs > 0, do: "#{jobs}/60s", else: :none))

  defp run("pattern_of", args), do: {:ok, Weir.pattern_of(args.namespace)}
  defp run("increment", args), do: Weir.update(@client, args.namespace, &{:ok, [length(&1) + 1]})

  defp run("withdraw", args) do
    decide = fn events ->
      cond do
        Enum.sum(Enum.map(events, &Weir.Event.json!/1)) >= args.amount -> {:ok, [-args.amount]}
        args[:raises] -> {:error, :not_enough_money}
        true -> {:ok, []}
      end
    end

    with {:ok, %{} = produced} <-
           Weir.update(@client, args.namespace, decide, opts(args, [:key, :skip_plain])),
         do: {:ok, Map.take(produced, [:number, :repeated])}
  end

  defp run("transact", args),
    do: Weir.transact(@client, Enum.map(args.parts, &part(arguments(&1))), opts(args, [:key]))

  defp run("subscribe", args),
    do:
      Weir.create_subscription(
        @client,
        args.name,
        args.patterns,
        opts(args, [:update | @settings ++ @selections])
      )

  defp run("change", args),
    do: Weir.change_subscription(@client, args.name, opts(args, @settings))

  # The task's mailbox takes a batch that arrives during the stop.
  defp run("work", args), do: Task.await(Task.async(fn -> work(args) end), :infinity)

  defp produce_one(event) do
    case run("produce", arguments(event)) do
      {:ok, result} -> Map.take(result, [:id, :repeated, :nodes, :cancelled])
      {:error, error} -> failure(error)
    end
  end

  defp work(args) do
    Process.flag(:trap_exit, true)
    {:ok, subscription} = Weir.subscribe(@client, args.subscription, self(), opts(args, [:batch]))

    receive do
      {:subscribed, ^subscription} -> work(subscription, args, [], 0)
      {:EXIT, ^subscription, error} -> {:error, error}
    end
  end

  defp work(subscription, %{stop_after: count}, _jobs, count), do: Weir.unsubscribe(subscription)

  defp work(subscription, args, [], count) do
    receive do
      {:events, jobs} -> work(subscription, args, jobs, count)
      {:EXIT, ^subscription, error} -> {:error, error}
    after
      args[:idle] || :infinity -> Weir.unsubscribe(subscription)
    end
  end

  defp work(subscription, args, [job | jobs], count) do
    say(%{item: %{id: job.id, text: job.data, attempt: job.attempt}})
    if args[:hold], do: IO.read(:line)
    reply = args[:reply] && Weir.reply(subscription, job, String.upcase(job.data))

    result =
      cond do
        match?({:error, _}, reply) -> with :ok <- Weir.unsubscribe(subscription), do: reply
        args[:park] -> Weir.park(subscription, job, reason: "hopeless")
        job.attempt > Map.get(args, :fail, 0) -> Weir.ack(subscription, job)
        true -> Weir.nack(subscription, job, [reason: "failed"] ++ opts(args, [:delay]))
      end

    case result do
      {:error, error} when error.reason not in [:lease_lost, :no_token] -> result
      _ -> work(subscription, args, jobs, count + 1)
    end
  end

  defp part(%{events: events} = part) do
    case opts(part, [:expect, :delay, :at]) do
      [] -> {:append, part.namespace, events}
      opts -> {:append, part.namespace, events, opts}
    end
  end

  defp part(%{cancel: timer} = part), do: {:cancel, part.namespace, timer}
  defp part(%{keep: count} = part), do: {:trim, part.namespace, keep: count}
  defp part(part), do: {:check, part.namespace, part[:expect]}

  defp row(timer), do: Map.put(Map.take(timer, [:id, :namespace, :due, :cut]), :text, timer.data)

  defp item(%Weir.Removal{}), do: %{gone: true}

  defp item(%Weir.Event{data: data} = event) do
    event
    |> Map.take([:id, :namespace, :cursor, :attributes, :attempt])
    |> Map.merge(%{
      text: if(String.valid?(data), do: data),
      hex: Base.encode16(data, case: :lower)
    })
  end

  defp opts(args, keys), do: args |> Map.take(keys) |> Map.to_list()
  defp unhex(text), do: Base.decode16!(text, case: :lower)
  defp say(line), do: IO.puts(IO.iodata_to_binary(Weir.JSON.encode_to_iodata!(line)))
end
