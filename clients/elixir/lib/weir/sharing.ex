defmodule Weir.Sharing do
  @moduledoc false
  # Queues the plain produces that find no free slot, and answers them when their shared request
  # has ended. It is a part of the state of `Weir.Cluster`.
  #
  # Each request has a process of its own, the sender, because any caller may be killed. The sender
  # exits with the outcome, so each caller gets exactly one answer, even after a crash.

  alias Weir.{Config, SharedRequest}

  @events_max 1_000
  @bytes_max 1024 * 1024

  # `:gatherer` is the sender that still waits for its place. `:requests` has the callers of each
  # other sender, and a monitor of one caller that was alive.
  defstruct [:gatherer, queue: :queue.new(), requests: %{}]

  @type t :: %__MODULE__{}

  @spec join(t(), GenServer.from(), SharedRequest.event(), integer()) :: t()
  def join(sharing, from, event, deadline),
    do: %{sharing | queue: :queue.in({from, event, deadline}, sharing.queue)}

  @spec waiting?(t()) :: boolean()
  def waiting?(sharing), do: not :queue.is_empty(sharing.queue)

  @doc "Starts a sender for the queue, unless it has one."
  @spec gather(t(), Config.t()) :: t()
  def gather(%{gatherer: nil} = sharing, config) do
    {sender, _monitor} = spawn_monitor(fn -> exit({:outcome, SharedRequest.run(config)}) end)
    %{sharing | gatherer: sender}
  end

  def gather(sharing, _config), do: sharing

  @doc "Gives the gatherer the oldest events whose callers are alive."
  @spec take(t(), URI.t()) :: {[SharedRequest.event()], t()}
  def take(sharing, node) do
    {taken, queue} = split(sharing.queue, [], @events_max, @bytes_max)
    {callers, events} = Enum.unzip(taken)
    request = %{node: node, callers: callers, monitor: monitor_one(callers)}
    requests = Map.put(sharing.requests, sharing.gatherer, request)
    {events, %{sharing | gatherer: nil, queue: queue, requests: requests}}
  end

  defp split(queue, taken, count, bytes) do
    case :queue.out(queue) do
      {{:value, {from, event, _deadline}}, rest}
      when count > 0 and (byte_size(event.line) <= bytes or taken == []) ->
        if alive?(from),
          do: split(rest, [{from, event} | taken], count - 1, bytes - byte_size(event.line)),
          else: split(rest, taken, count, bytes)

      _full_or_empty ->
        {Enum.reverse(taken), queue}
    end
  end

  @doc "Handles the end of a monitored process. A request ends with the last of its callers."
  @spec down(t(), reference(), pid(), term()) :: t()
  def down(%{gatherer: pid} = sharing, _monitor, pid, _reason), do: %{sharing | gatherer: nil}

  def down(sharing, _monitor, pid, reason) when is_map_key(sharing.requests, pid) do
    {request, requests} = Map.pop!(sharing.requests, pid)
    if request.monitor, do: Process.demonitor(request.monitor)

    outcome =
      case reason do
        {:outcome, outcome} -> outcome
        _crash -> {:lost, "the process that sent the request has crashed"}
      end

    Enum.with_index(request.callers, &GenServer.reply(&1, {request.node, outcome, &2}))
    %{sharing | requests: requests}
  end

  def down(sharing, monitor, _pid, _reason) do
    for {sender, %{monitor: ^monitor} = request} <- sharing.requests, reduce: sharing do
      sharing ->
        next = monitor_one(request.callers)
        if next == nil, do: Process.exit(sender, :kill)
        put_in(sharing.requests[sender].monitor, next)
    end
  end

  @doc "Removes and returns the queued callers that are dead, or whose deadline has passed."
  @spec expire(t(), integer()) :: {[GenServer.from()], t()}
  def expire(sharing, now) do
    late? = fn {from, _event, deadline} -> deadline <= now or not alive?(from) end
    {late, others} = Enum.split_with(:queue.to_list(sharing.queue), late?)
    {Enum.map(late, &elem(&1, 0)), %{sharing | queue: :queue.from_list(others)}}
  end

  defp monitor_one(callers) do
    with {pid, _tag} <- Enum.find(callers, &alive?/1), do: Process.monitor(pid)
  end

  defp alive?({pid, _tag}), do: Process.alive?(pid)
end
