defmodule Weir.JobsTest do
  # The log is shared, so no other test may run meanwhile.
  use ExUnit.Case, async: false

  @moduletag :node
  @client __MODULE__
  @hour 3_600_000
  @late "the job has exceeded its time limit of 500ms"

  setup do
    start_supervised!({Weir, name: @client, urls: [System.fetch_env!("WEIR_TEST_URL")]})
    name = "job-#{System.unique_integer([:positive])}"
    %{name: name, namespace: "/" <> name}
  end

  defp warnings(client \\ @client, fun) do
    log =
      ExUnit.CaptureLog.capture_log(fn ->
        fun.()
        # The client logs in its own process.
        :sys.get_state(client)
      end)

    for [_, text] <- Regex.scan(~r/weir: (.*)/, log), do: text
  end

  defp first_event(namespace) do
    reading = Task.async(Weir, :read, [@client, namespace, [follow: true, limit: 1]])
    {:ok, [event]} = Task.await(reading, 30_000)
    event
  end

  defp start_worker(name, opts) do
    own = [client: @client, subscription: name, patterns: "/" <> name, ack_wait: @hour]
    start_supervised!({Weir.Worker, own ++ opts})
  end

  test "each warning of a node about a write is logged once" do
    start_supervised!({Weir, name: Warned, urls: [FakeNode.start()]})

    write = fn function, args, text ->
      task = Task.async(Weir, function, [Warned | args])
      assert_receive {:request, socket, _}
      head = "HTTP/1.1 201 X\r\nWeir-Warning: #{text}\r\nContent-Length: 10\r\n\r\n"
      :gen_tcp.send(socket, head <> ~s({"id":"1"}))
      assert {:ok, _} = Task.await(task, :infinity)
    end

    writes = fn ->
      for _ <- 1..2 do
        write.(:produce, ["/a", "x", [delay: 1]], "Due at 10:00Z")
        write.(:transact, [[{:append, "/a", ["x"]}]], "Check the clock")
      end
    end

    assert warnings(Warned, writes) == ["Due at 10:00Z", "Check the clock"]
  end

  test "only a repeated timer that is cancelled warns" do
    start_supervised!({Weir, name: Warned, urls: [FakeNode.start()]})

    repeat = fn function, args, answer ->
      task = Task.async(Weir, function, [Warned | args])
      assert_receive {:request, socket, _}
      FakeNode.answer(socket, 200, Map.merge(%{id: "1", repeated: true}, answer))
      Task.await(task, :infinity)
    end

    writes = fn ->
      assert {:ok, %{cancelled: true}} =
               repeat.(:produce, ["/a", "x", [delay: 1]], %{timer: "t1", cancelled: true})

      timer = {:append, "/a", ["x"], delay: 1}
      results = [%{cancelled: true}, %{timer: nil}, %{timer: "t2", cancelled: true}]

      assert {:ok, %{parts: [_, %{timer: nil}, %{timer: "t2", cancelled: true}]}} =
               repeat.(:transact, [[{:cancel, "/a", "t0"}, timer, timer]], %{parts: results})
    end

    assert [first, second] = warnings(Warned, writes)
    assert first =~ "t1" and second =~ "t2"
  end

  test "the key of a cancelled timer is a conflict", %{namespace: namespace} do
    set = fn -> Weir.produce(@client, namespace, "x", delay: @hour, key: "k") end
    {:ok, %{timer: timer, cancelled: false}} = set.()
    assert warnings(fn -> {:ok, %{cancelled: false}} = set.() end) == []
    assert warnings(fn -> Weir.transact(@client, [{:cancel, namespace, timer}]) end) == []
    assert {:error, %Weir.Error{reason: :conflict}} = set.()
  end

  test "a repeated transaction names its timer, and warns if that is cancelled", context do
    parts = [{:append, context.namespace, ["x"]}, {:append, "/later", ["y"], delay: @hour}]
    commit = fn -> Weir.transact(@client, parts, key: "k") end
    {:ok, %{parts: [_, %{timer: timer}]}} = commit.()
    assert warnings(fn -> {:ok, %{parts: [_, %{timer: ^timer}]}} = commit.() end) == []
    {:ok, true} = Weir.cancel_timer(@client, timer)
    assert [warning] = warnings(fn -> {:ok, %{parts: [_, %{cancelled: true}]}} = commit.() end)
    assert warning =~ timer
  end

  test "a time without a zone is refused", %{name: name, namespace: namespace} do
    zones = for zone <- ["Z", "-05:00", "+01:00"], do: "2026-01-31T10:00:00" <> zone

    for since <- [DateTime.utc_now(), "10m", "now", "@1700000000", "2026-01-31 UTC" | zones] do
      assert {:ok, _} = Weir.read(@client, namespace, since: since, until: "1042.1")
    end

    for time <- ["today", "10:00", "2026-01-31", " 2026-01-31 10:00", "2026-01-31T10:00:00"],
        call <- [
          fn -> Weir.read(@client, namespace, since: time) end,
          fn -> Weir.read(@client, namespace, until: time) end,
          fn -> Weir.create_subscription(@client, name, namespace, since: time) end
        ] do
      assert_raise ArgumentError, ~r/needs a time zone/, call
    end
  end

  test "a subscription is created with a rate", %{name: name, namespace: namespace} do
    {:ok, _} = Weir.subscribe(@client, name, self(), patterns: namespace, rate: "5/1h")
    create = fn rate -> :ok = Weir.create_subscription(@client, name, namespace, rate: rate) end
    assert warnings(fn -> Enum.each([nil, "5/h", "5/59m60s"], create) end) == []
    assert [_] = warnings(fn -> create.("7/1h") end)
    for bad <- [5, "0/1s", "5/0s", "5"], do: assert_raise(ArgumentError, fn -> create.(bad) end)
    assert {:ok, %{rate: "5/1h"}} = Weir.subscription_state(@client, name)
    :ok = Weir.create_subscription(@client, name, namespace, rate: "7/1h", update: true)
    assert {:ok, %{rate: "7/1h"}} = Weir.subscription_state(@client, name)
    :ok = Weir.create_subscription(@client, name, namespace, rate: :none, update: true)
    assert {:ok, %{rate: nil}} = Weir.subscription_state(@client, name)
  end

  test "a handler replies with the error before it parks", %{name: name, namespace: namespace} do
    start_worker(name, handler: fn _ -> {:park, "bad address", reply: true} end)
    {:ok, _} = Weir.produce(@client, namespace, "x")
    assert first_event("/$weir/parked/" <> name).attributes["reason"] == "bad address"
    {:ok, [reply]} = Weir.read(@client, namespace <> "/reply")
    assert reply.attributes["error"] == "bad address"
  end

  test "a handler that hangs is killed, and its event is retried and parked", %{name: name} do
    test = self()

    handler = fn event ->
      Process.flag(:trap_exit, true)
      send(test, {event.data, event.attempt, self()})
      if event.data == "hang", do: receive(do: (:never -> :ok)), else: :ok
    end

    {:ok, _} = Weir.produce_batch(@client, "/" <> name, ~w(hang next))
    start_worker(name, handler: handler, time_limit: 500, attempts: 2, retry_delay: 0)
    assert first_event("/$weir/parked/" <> name).attributes["reason"] == @late

    for attempt <- 1..2 do
      assert_receive {"hang", ^attempt, runner}
      refute Process.alive?(runner)
    end

    assert_receive {"next", 1, _}
  end

  test "a subscriber's late event fails, and its late result is ignored", %{name: name} do
    opts = [patterns: "/" <> name, time_limit: 500, attempts: 1, ack_wait: @hour]
    {:ok, subscription} = Weir.subscribe(@client, name, self(), opts)
    {:ok, _} = Weir.produce_batch(@client, "/" <> name, ~w(late next))
    assert_receive {:events, [event]}
    assert first_event("/$weir/parked/" <> name).attributes["reason"] == @late
    refute_received {:events, _}
    assert {:error, %{reason: :lease_lost}} = Weir.reply(subscription, event, "x")
    assert {:error, %{reason: :lease_lost, message: @late}} = Weir.ack(subscription, event)
    assert_receive {:events, [%{data: "next"}]}
    assert Weir.read(@client, "/#{name}/reply") == {:ok, []}
  end

  test "a time limit must be above 0", %{name: name} do
    opts = [client: @client, subscription: name, handler: & &1, time_limit: 0]
    assert_raise ArgumentError, ~r/:time_limit/, fn -> Weir.Worker.start_link(opts) end
    subscribe = fn -> Weir.subscribe(@client, name, self(), time_limit: 0) end
    assert_raise ArgumentError, ~r/:time_limit/, subscribe
  end
end
