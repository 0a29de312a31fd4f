defmodule Weir.SharingTest do
  use ExUnit.Case, async: true

  import FakeNode

  @client __MODULE__

  # Four produces take the slots.
  setup do
    start_supervised!({Weir, name: @client, urls: [FakeNode.start()], timeout: 60_000})

    slots =
      for _ <- 1..4 do
        produce()
        assert_receive {:request, socket, "POST /events?" <> _}
        socket
      end

    %{slot: hd(slots)}
  end

  defp produce(opts \\ []) do
    Task.async(fn ->
      result = Weir.produce(@client, "/a", "x", opts)
      assert Process.info(self(), :messages) == {:messages, []}
      result
    end)
  end

  defp queue(count) do
    for n <- 1..count do
      task = produce()
      queued? = fn _ -> :queue.len(:sys.get_state(@client).sharing.queue) == n end
      assert Enum.any?(1..5_000_000, queued?)
      task
    end
  end

  defp shared_request(slot) do
    answer(slot, 201, %{id: "1"})
    assert_receive {:request, socket, "POST /events " <> _}
    socket
  end

  defp id(counter), do: String.pad_leading("#{counter}00007", 25, "0")
  defp await(task), do: Task.await(task, :infinity)

  test "killed callers are left out of a request, and do not shift its ids", %{slot: slot} do
    [early, late | others] = queue(4)
    Task.shutdown(early, :brutal_kill)
    socket = shared_request(slot)
    Task.shutdown(late, :brutal_kill)
    answer(socket, 201, %{id: id(98), count: 3, cursor: "c"})

    for {task, counter} <- Enum.zip(others, [99, 100]) do
      assert await(task) ==
               {:ok, %Weir.Produced{id: id(counter), count: 1, cursor: "c", repeated: false}}
    end
  end

  test "a request ends with its last caller", %{slot: slot} do
    tasks = queue(3)
    socket = shared_request(slot)
    Enum.each(tasks, &Task.shutdown(&1, :brutal_kill))
    assert_receive {:closed, ^socket}
  end

  test "a killed sender is an unknown outcome", %{slot: slot} do
    tasks = queue(2)
    shared_request(slot)
    for {sender, _} <- :sys.get_state(@client).sharing.requests, do: Process.exit(sender, :kill)
    for task <- tasks, do: assert({:error, %{reason: :unknown_outcome}} = await(task))
  end

  test "an answer with another count is an unknown outcome", %{slot: slot} do
    tasks = queue(2)
    answer(shared_request(slot), 201, %{id: id(1), count: 3})
    for task <- tasks, do: assert({:error, %{reason: :unknown_outcome}} = await(task))
  end

  test "a warning of mixed events names the namespaces", %{slot: slot} do
    tasks = queue(2)

    log =
      ExUnit.CaptureLog.capture_log(fn ->
        answer(shared_request(slot), 201, %{id: id(1), count: 2, mixed: true})
        for task <- tasks, do: assert({:ok, _} = await(task))
        :sys.get_state(@client)
      end)

    assert log =~ ~s(plain events were stored in "/a", which)
  end

  test "a caller whose time passes in the queue has stored nothing" do
    config = %{Weir.Cluster.config(@client) | timeout: 1}
    assert {:error, %{reason: :unavailable}} = Weir.Writer.produce(config, "/a", ["x"], [])
    refute Weir.Sharing.waiting?(:sys.get_state(@client).sharing)
  end

  test "produces with options, or with keys that JSON cannot hold, go alone" do
    for opts <- [[key: "k"], [ttl: 5], [parent: id(1)], [attributes: %{<<255>> => 1}]] do
      task = produce(opts)
      assert_receive {:request, socket, "POST /events?" <> _}
      answer(socket, 201, %{id: "1"})
      assert {:ok, _} = await(task)
    end
  end
end
