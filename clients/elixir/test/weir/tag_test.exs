defmodule Weir.TagTest do
  # The shared scenarios have most tests of the repeats.
  use ExUnit.Case, async: true

  import FakeNode

  @client __MODULE__

  defp produce, do: Task.async(Weir, :produce, [@client, "/a", "x"])
  defp await(task), do: Task.await(task, :infinity)

  defp lane_of_next_produce do
    task = produce()
    assert_receive {:request, socket, head}
    answer(socket, 201, %{id: "1"})
    assert {:ok, _} = await(task)
    hd(Regex.run(~r/Weir-Tag: [0-9a-f]{32}/, head))
  end

  test "a repeat does not lead other calls back to a lost node" do
    urls = [FakeNode.start("lost"), FakeNode.start("other")]
    start_supervised!({Weir, name: @client, urls: urls, max_connections: 1})
    first = produce()
    assert_receive {:request, socket, _}
    :gen_tcp.shutdown(socket, :write)
    assert_receive {:request, socket, head}
    assert head =~ ~r/repeat=\d+\.lost .*\.1\.2\r.*If-Weir-Node: lost/s
    :gen_tcp.shutdown(socket, :write)
    assert_receive {:request, socket, head}
    assert head =~ ~r/repeat=\d+\.lost .*If-Weir-Node: other/s
    refuse(socket, 520, "out_of_reach")
    assert_receive {:request, repeat, head}
    assert head =~ ~r/repeat=\d+\.lost .*\.1\.4\r.*If-Weir-Node: lost/s

    later = produce()
    assert_receive {:request, socket, head}
    assert head =~ "If-Weir-Node: other"
    answer(socket, 201, %{id: "2"})
    assert {:ok, %{id: "2"}} = await(later)
    answer(repeat, 201, %{id: "1", repeated: true, nodes: 2})
    assert {:ok, %{repeated: true, nodes: 2}} = await(first)
  end

  test "a lane ends when it is idle, or the clock goes back" do
    start_supervised!({Weir, name: @client, urls: [FakeNode.start("node")]})

    for jump <- [-10_000, 20_000] do
      lane = lane_of_next_produce()
      assert lane_of_next_produce() == lane

      :sys.replace_state(@client, fn %{lanes: [{idle, since}]} = state ->
        %{state | lanes: [{idle, since + jump}]}
      end)

      assert lane_of_next_produce() != lane
    end
  end
end
