defmodule WeirTest do
  use ExUnit.Case, async: true

  import FakeNode

  doctest Weir

  @client __MODULE__
  @event %{id: "1", namespace: "/a", timestamp: "2026-01-01T00:00:00Z", lease: "l1"}

  defp start_client(opts \\ []),
    do:
      start_supervised!(
        {Weir, [name: @client, urls: [FakeNode.start()], timeout: 60_000] ++ opts}
      )

  defp produce(opts \\ []), do: Task.async(Weir, :produce, [@client, "/a", "x", opts])
  defp await(task), do: Task.await(task, :infinity)

  test "a connection outlives its caller, and is used again" do
    start_client()

    [first, second] =
      for _ <- 1..2 do
        task = produce()
        assert_receive {:request, socket, _}
        answer(socket, 201, %{id: "1"})
        assert {:ok, _} = await(task)
        socket
      end

    assert first == second
  end

  test "an upload that the node does not take ends after the silence limit" do
    {:ok, listener} = :gen_tcp.listen(0, ip: :loopback, active: false)
    {:ok, port} = :inet.port(listener)
    {:ok, conn} = Weir.HTTP.connect(URI.new!("http://127.0.0.1:#{port}"), [], 60_000)
    request = Weir.HTTP.request("POST", "/events", [], :binary.copy("x", 32_000_000))
    assert Weir.HTTP.start(conn, request, 50) == {:error, :timeout}
  end

  test "a killed caller closes its connection" do
    start_client()
    task = produce()
    assert_receive {:request, socket, _}
    Task.shutdown(task, :brutal_kill)
    assert_receive {:closed, ^socket}
  end

  test "a killed caller also closes a connection that was used before" do
    start_client()
    task = produce()
    assert_receive {:request, socket, _}
    answer(socket, 201, %{id: "1"})
    assert {:ok, _} = await(task)
    task = produce()
    assert_receive {:request, ^socket, _}
    Task.shutdown(task, :brutal_kill)
    assert_receive {:closed, ^socket}
  end

  test "killed callers give their places back, and a waiter's expiry names the setting" do
    start_client(max_connections: 1)
    holder = produce()
    assert_receive {:request, _, _}
    config = Weir.Cluster.config(@client)
    assert {:error, error} = Weir.Attempts.call(config, Weir.HTTP.request("GET", "/"), timeout: 1)
    assert error.reason == :unavailable and error.message =~ ":max_connections"
    Task.shutdown(produce(), :brutal_kill)
    waiter = produce(attributes: [last: 1], key: "k")
    Task.shutdown(holder, :brutal_kill)
    assert_receive {:request, socket, "POST /events?namespace=%2Fa&attr=last" <> _}
    answer(socket, 201, %{id: "1"})
    assert {:ok, _} = await(waiter)
  end

  test "a plain produce is repeated after 429, and waits as asked" do
    start_client()
    task = produce()
    assert_receive {:request, socket, _}
    began = System.monotonic_time(:millisecond)
    :gen_tcp.send(socket, "HTTP/1.1 429 X\r\nRetry-After: 1\r\nContent-Length: 9\r\n\r\ncut")
    assert_receive {:request, socket, _}
    assert System.monotonic_time(:millisecond) - began >= 1_000
    answer(socket, 201, %{id: "1"})
    assert {:ok, _} = await(task)
  end

  test "a stream is lazy, and leaves no socket or message behind" do
    stream = Weir.stream(@client, :all, follow: true)
    start_client()
    task = Task.async(fn -> {Enum.take(stream, 1), Process.info(self(), [:links, :messages])} end)
    assert_receive {:request, socket, _}
    :gen_tcp.send(socket, ["HTTP/1.1 200 OK\r\n\r\n", Weir.Codec.lines([@event, @event])])
    assert {[%Weir.Event{id: "1"}], links: [_test], messages: []} = await(task)
  end

  test "a read by number resumes at the next number, and reports a gap once" do
    start_client()
    task = Task.async(Weir, :read, [@client, "/a", [from_number: 1, on_gone: :continue]])
    gap = %{mark: "gone", names: "/a", first_number: 2, last_number: 3}

    for {number, lines} <- [{1, [Map.put(@event, :number, 1), gap]}, {2, [gap, %{mark: "end"}]}] do
      assert_receive {:request, socket, head}
      assert head =~ "from-number=#{number}"
      :gen_tcp.send(socket, ["HTTP/1.1 200 OK\r\n\r\n", Weir.Codec.lines(lines)])
      :gen_tcp.shutdown(socket, :write)
    end

    assert {:ok, [%Weir.Event{}, %Weir.Removal{last_number: 3}]} = await(task)
  end

  test "a read can go on from a restored backup" do
    start_client()
    opts = [from: "c9", on_restore: :continue, marks: true]
    task = Task.async(Weir, :read, [@client, "/a", opts])
    assert_receive {:request, socket, _}
    answer(socket, 400, %{type: "urn:weir:other_cluster", detail: "no", restored_cursor: "c5"})
    assert_receive {:request, socket, "GET /events?from=c5&" <> _}
    :gen_tcp.send(socket, ["HTTP/1.1 200 OK\r\n\r\n", Weir.Codec.lines([%{mark: "end"}])])
    assert {:ok, [%{kind: :restored, cursor: "c5"}, %{kind: :end}]} = await(task)
  end

  test "a refusal after a lost answer is an unknown outcome" do
    start_client()
    task = produce(key: "k")
    assert_receive {:request, socket, _}
    answer(socket, 502, "a proxy's page")
    assert_receive {:request, socket, _}
    refuse(socket, 403, :denied)
    assert {:error, %{reason: :unknown_outcome, key: "k"}} = await(task)
  end

  test "concurrent callers share one new token, and give up if it is refused too" do
    calls = :atomics.new(1, [])
    start_client(token: fn -> "token-#{:atomics.add_get(calls, 1, 1)}" end)
    tasks = for n <- 1..5, do: produce(key: "#{n}")

    for token <- ["token-1", "token-2"] do
      for {:request, socket, head} <- Enum.map(tasks, fn _ -> assert_receive {:request, _, _} end) do
        assert head =~ token
        refuse(socket, 401, :no_token)
      end
    end

    for task <- tasks, do: assert({:error, %{reason: :denied}} = await(task))
    assert :atomics.get(calls, 1) == 2
  end

  test "a token function that raises or hangs fails only the call" do
    for token <- [fn -> raise "sealed" end, {Process, :sleep, [:infinity]}, fn -> "a\nb" end] do
      start_supervised!(
        {Weir, name: @client, urls: [FakeNode.start()], token: token, timeout: 20}
      )

      for _ <- 1..2, do: assert({:error, %{reason: :no_token}} = await(produce()))
      stop_supervised!(@client)
    end
  end

  test "secrets appear neither in states nor in errors" do
    supervisor = start_client(token: "secret", ssl: [password: "secret"])
    produce()
    assert_receive {:request, _, _}
    children = for {_, pid, _, _} <- Supervisor.which_children(supervisor), do: pid

    refute inspect(Enum.map([supervisor | children], &:sys.get_state/1), limit: :infinity) =~
             "secret"

    for bad <- [[tokn: "secret"], [token: "secret\nx"], [urls: ["http://a:secret@node"]]] do
      opts = Keyword.merge([name: @client, urls: ["http://node"]], bad)
      refute assert_raise(ArgumentError, fn -> Weir.child_spec(opts) end).message =~ "secret"
    end
  end

  test "the failure of a token function does not quote a token" do
    start_client(token: fn -> raise "got weir_#{String.duplicate("secret", 6)}" end)
    assert {:error, error} = await(produce())
    assert error.message =~ ~r/got TOKEN$/
  end

  test "the failure of a token function does not quote a JWT, however long" do
    jwt = "eyJhbGciOiJFUzI1NiJ9.#{String.duplicate("secret-_", 1800)}.secret"
    start_client(token: fn -> {:ok, _} = Function.identity({:token, jwt}) end)
    assert {:error, error} = await(produce())
    assert error.message =~ ~s({:token, "TOKEN")
    refute error.message =~ "secret"
  end

  test "the files of a client certificate must exist" do
    for key <- [:certfile, :keyfile] do
      opts = [name: __MODULE__, urls: ["https://localhost"], ssl: [{key, "missing.pem"}]]
      assert_raise ArgumentError, ":#{key} is not a file", fn -> Weir.start_link(opts) end
    end
  end

  test "options that are not a keyword list are not quoted" do
    for opts <- [%{token: "secret"}, [{"token", "secret"}]] do
      refute assert_raise(ArgumentError, fn -> Weir.child_spec(opts) end).message =~ "secret"
    end
  end

  test "a repeated attribute key keeps all its values" do
    start_client()
    produce(attributes: [{:tag, "a"}, {:tag, ["b"]}, {"tag", "c"}])
    assert_receive {:request, _, head}
    assert head =~ "attr=tag%3Da&attr=tag%3Db&attr=tag%3Dc"
  end

  test "the detail code does not depend on the text" do
    for {members, code} <- [
          {%{"detail" => "other words", "detail_code" => "unknown_token"}, "unknown_token"},
          {%{"detail" => "this token is not valid here: ask"}, nil}
        ] do
      problem = Map.put(members, "type", "urn:weir:invalid")
      assert Weir.Error.from_problem(problem, 400).detail_code == code
    end
  end

  test "a repeat of a failed ack_through has the same leases" do
    start_client()
    {:ok, subscription} = Weir.subscribe(@client, "s", self(), batch: 3)
    assert_receive {:request, socket, _}
    events = for lease <- ~w(l1 l22 l333), do: %{@event | lease: lease}
    answer(socket, 200, %{events: events, ack_wait_ms: 600_000})
    assert_receive {:events, [_, second, _]}
    length = "Content-Length: #{byte_size(~s({"leases":["l1","l22"]}))}"

    for _ <- 1..2 do
      task = Task.async(Weir, :ack_through, [subscription, second])
      assert_receive {:request, socket, "POST /subscriptions/s/ack" <> head}
      assert head =~ length
      refuse(socket, 400, "invalid")
      assert {:error, _} = await(task)
    end

    Process.unlink(subscription)
    Process.exit(subscription, :kill)
  end

  test "a forgotten ack is logged" do
    start_client()
    {:ok, subscription} = Weir.subscribe(@client, "s", self())
    assert_receive {:request, socket, _}

    log =
      ExUnit.CaptureLog.capture_log(fn ->
        answer(socket, 200, %{events: [@event], ack_wait_ms: 40})

        # An extension that times out is sent up to twice.
        for _ <- 1..20 do
          assert_receive {:request, socket, "POST /subscriptions/s/extend" <> _}
          answer(socket, 200, %{})
        end
      end)

    assert log =~ "still waits for the ack or nack of 1 of its events"
    Process.unlink(subscription)
    Process.exit(subscription, :kill)
  end

  test "a stop gives back the events of an answer that is on its way" do
    start_client()
    {:ok, subscription} = Weir.subscribe(@client, "s", self())
    assert_receive {:request, _, head}
    task = Task.async(Weir, :unsubscribe, [subscription])
    assert_receive {:request, socket, ^head}
    answer(socket, 200, %{events: [@event]})
    assert_receive {:request, socket, "POST /subscriptions/s/return" <> _}
    answer(socket, 200, %{})
    assert await(task) == :ok
  end

  test "a stop does not blame the node if the abandoned request overtakes its repeat" do
    url = FakeNode.start()
    start_supervised!({Weir, name: @client, urls: [url], timeout: 60_000})
    {:ok, subscription} = Weir.subscribe(@client, "s", self())
    assert_receive {:request, _, head}

    log =
      ExUnit.CaptureLog.capture_log(fn ->
        task = Task.async(Weir, :unsubscribe, [subscription])
        assert_receive {:request, socket, ^head}
        refuse(socket, 503, :busy)
        assert_receive {:request, socket, ^head}
        answer(socket, 200, %{events: []})
        assert await(task) == :ok
      end)

    refute log =~ url
  end
end
