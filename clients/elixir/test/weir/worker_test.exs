defmodule Weir.WorkerTest do
  use ExUnit.Case, async: true

  @moduletag :node
  @client __MODULE__

  setup do
    start_supervised!({Weir, name: @client, urls: [System.fetch_env!("WEIR_TEST_URL")]})
    name = "jobs-#{System.unique_integer([:positive])}"
    {:ok, _} = Weir.produce_batch(@client, "/" <> name, ~w(a b c))
    opts = [ack_wait: 600_000, retry_delay: 0, attempts: 2, group_key: :namespace]
    :ok = Weir.create_subscription(@client, name, "/" <> name, opts)
    %{name: name}
  end

  test "a stopped worker finishes its event, and gives the others back", %{name: name} do
    test = self()

    handler = fn _event ->
      send(test, {:working, self()})
      assert_receive :ok
    end

    opts = [client: @client, subscription: name, handler: handler, batch: 3, per_key: 3]
    {:ok, worker} = Weir.Worker.start_link(opts)
    Process.flag(:trap_exit, true)
    assert_receive {:working, runner}
    ref = Process.monitor(runner)
    Process.exit(worker, :shutdown)
    # The answer shows that the worker has got the signal.
    Process.info(worker, :messages)
    send(runner, :ok)
    assert_receive {:EXIT, ^worker, :shutdown}
    assert_receive {:DOWN, ^ref, _, _, _}
    {:ok, _} = Weir.subscribe(@client, name, self())
    assert_receive {:events, [%{data: "b", attempt: 1}]}
  end

  test "a crash of a handler's task fails the event, and the worker goes on", %{name: name} do
    handler = fn event ->
      [event] |> Task.async_stream(&raise("no #{&1.data}")) |> Stream.run()
    end

    start_supervised!({Weir.Worker, client: @client, subscription: name, handler: handler})

    reading =
      Task.async(Weir, :read, [@client, "/$weir/parked/" <> name, [follow: true, limit: 3]])

    assert {:ok, parked} = Task.await(reading, 30_000)
    assert Enum.map(parked, & &1.data) == ~w(a b c)
    for event <- parked, do: assert(event.attributes["reason"] =~ "no #{event.data}")
  end

  test "a handler that traps exits does not hide a later crash", %{name: name} do
    test = self()

    handler = fn event ->
      send(test, {:working, self()})

      if event.data == "a",
        do: Process.flag(:trap_exit, true),
        else: [event] |> Task.async_stream(&raise("no #{&1.data}")) |> Stream.run()

      :ok
    end

    start_supervised!({Weir.Worker, client: @client, subscription: name, handler: handler})
    # With two attempts for "b", the fourth call comes after "b" is parked.
    for _ <- 1..4, do: assert_receive({:working, _})

    assert {:ok, [%{data: "b"}]} =
             Weir.read(@client, "/$weir/parked/" <> name, follow: true, limit: 1)
  end

  test "a handler that traps exits ends with its worker", %{name: name} do
    test = self()

    handler = fn _event ->
      Process.flag(:trap_exit, true)
      send(test, {:working, self(), Process.get(:"$callers")})
      assert_receive {:EXIT, _, :killed}
      :ok
    end

    {:ok, worker} = Weir.Worker.start_link(client: @client, subscription: name, handler: handler)
    Process.unlink(worker)
    # Ecto's sandbox and Mox find a worker's allowance through the callers.
    assert_receive {:working, runner, [^worker | _]}
    ref = Process.monitor(runner)
    Process.exit(worker, :kill)
    assert_receive {:DOWN, ^ref, _, _, _}
  end

  test "a handler parks an event at its first attempt", %{name: name} do
    handler = &{:park, "no #{&1.data}"}
    start_supervised!({Weir.Worker, client: @client, subscription: name, handler: handler})
    {:ok, parked} = Weir.read(@client, "/$weir/parked/" <> name, follow: true, limit: 3)

    assert Enum.map(parked, &{&1.attributes["reason"], &1.attributes["attempts"]}) ==
             [{"no a", "1"}, {"no b", "1"}, {"no c", "1"}]
  end

  test "each kind of failure parks the event with its reason", %{name: name} do
    handler = fn
      %{data: "a"} -> raise "broken"
      %{data: "b"} -> {:error, <<0, 255, ?x>> <> String.duplicate("é", 200)}
      %{data: "c"} -> :done
    end

    start_supervised!({Weir.Worker, client: @client, subscription: name, handler: handler})
    {:ok, parked} = Weir.read(@client, "/$weir/parked/" <> name, follow: true, limit: 3)
    reasons = Map.new(parked, &{&1.data, &1.attributes["reason"]})
    assert reasons["a"] =~ "broken"
    assert reasons["b"] == "?x" <> String.duplicate("é", 98)
    assert reasons["c"] =~ "got: :done"
  end

  for {reason, attempt} <- [normal: 1, shutdown: 1, crash: 2] do
    test "after a subscriber's exit with #{reason} comes attempt #{attempt}", %{name: name} do
      subscriber = spawn(fn -> assert_receive({:events, _}) && exit(unquote(reason)) end)
      {:ok, subscription} = Weir.subscribe(@client, name, subscriber)
      ref = Process.monitor(subscription)
      assert_receive {:DOWN, ^ref, _, _, _}
      {:ok, _} = Weir.subscribe(@client, name, self())
      assert_receive {:events, [%{data: "a", attempt: unquote(attempt)}]}
    end
  end

  test "a reply's attributes replace the default ones", %{name: name} do
    {:ok, subscription} = Weir.subscribe(@client, name, self())
    assert_receive {:events, [event]}
    {:ok, _} = Weir.reply(subscription, event, "x", attributes: [correlation: "own"])
    assert {:ok, [reply]} = Weir.read(@client, "/#{name}/reply")
    assert reply.attributes["correlation"] == "own"
  end

  test "a batch has one event of a key, unless the subscriber asks for more", %{name: name} do
    {:ok, subscription} = Weir.subscribe(@client, name, self(), batch: 3)
    assert_receive {:events, [%{data: "a"}]}
    :ok = Weir.unsubscribe(subscription)
    {:ok, _} = Weir.subscribe(@client, name, self(), batch: 3, per_key: 2)
    assert_receive {:events, [%{data: "a"}, %{data: "b"}]}
  end

  test "ack_through covers the earlier events of the batch, and no later ones", %{name: name} do
    {:ok, subscription} = Weir.subscribe(@client, name, self(), batch: 3, per_key: 3)
    assert_receive {:events, [_, b, _]}
    assert Weir.ack_through(subscription, b) == :ok
    assert Weir.ack_through(subscription, b) == :ok
    :ok = Weir.unsubscribe(subscription)
    {:ok, _} = Weir.subscribe(@client, name, self(), batch: 3, per_key: 3)
    assert_receive {:events, [%{data: "c"}]}
  end

  defmodule Terms do
    @behaviour Weir.Serializer
    def serialize(term), do: :erlang.term_to_binary(term)
    def deserialize(bytes, type: type), do: {type, :erlang.binary_to_term(bytes)}
  end

  test "a serializer converts the data of writes, reads and subscriptions", %{name: name} do
    urls = [System.fetch_env!("WEIR_TEST_URL")]
    start_supervised!({Weir, name: Terms, urls: urls, serializer: Terms})
    namespace = "/terms/" <> name
    day = ~D[2026-01-01]
    {:ok, _} = Weir.produce_batch(Terms, namespace, [day, "text", nil])
    {:ok, _} = Weir.produce(Terms, namespace, day, attributes: [type: "day"])

    {:ok, _} =
      Weir.transact(Terms, [{:append, namespace, [%Weir.NewEvent{type: "t", data: {1}}]}])

    expected = [{"Elixir.Date", day}, {nil, "text"}, nil, {"day", day}, {"t", {1}}]
    assert Enum.map(Weir.stream(Terms, namespace), &Weir.Event.decode!/1) == expected
    {:ok, _} = Weir.subscribe(Terms, name <> "-terms", self(), patterns: namespace)
    assert_receive {:events, [event]}
    assert Weir.Event.decode!(event) == hd(expected)
  end

  test "a failure may have an empty reason", %{name: name} do
    {:ok, subscription} = Weir.subscribe(@client, name, self())
    assert_receive {:events, events}
    assert Weir.nack(subscription, events, reason: "") == :ok
  end

  test "a worker exits if its subscription does not exist" do
    Process.flag(:trap_exit, true)
    {:ok, worker} = Weir.Worker.start_link(client: @client, subscription: "none", handler: & &1)
    assert_receive {:EXIT, ^worker, %Weir.Error{reason: :not_found}}
  end
end
