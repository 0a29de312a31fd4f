defmodule Weir.Pool do
  @moduledoc false
  # Counts the requests at each node, and queues the callers that find no free place. It is a part
  # of the state of `Weir.Cluster`. A place is a monitor, so a killed caller gives its place back.

  # The requests of plain produces also take one of a node's slots.
  @slots 4

  defstruct [:size, places: %{}, counts: %{}, slots: %{}, waiters: :queue.new()]

  @type t :: %__MODULE__{}

  @spec join(t(), GenServer.from(), Weir.Cluster.kind(), integer() | :infinity) :: t()
  def join(pool, from, kind, deadline),
    do: %{pool | waiters: :queue.in({from, deadline, kind}, pool.waiters)}

  @spec place?(t(), URI.t()) :: boolean()
  def place?(pool, node), do: Map.get(pool.counts, node, 0) < pool.size

  @spec slot?(t(), URI.t()) :: boolean()
  def slot?(pool, node), do: Map.get(pool.slots, node, 0) < @slots

  @spec waiting?(t()) :: boolean()
  def waiting?(pool), do: not :queue.is_empty(pool.waiters)

  @doc "Gives the oldest waiter a place at the node, if one is free."
  @spec admit(t(), URI.t()) ::
          {:ok, GenServer.from(), Weir.Cluster.kind(), reference(), t()} | :none
  def admit(pool, node) do
    case waiting?(pool) and place?(pool, node) and :queue.out(pool.waiters) do
      {{:value, {{caller, _tag} = from, _deadline, kind}}, waiters} ->
        place = Process.monitor(caller)
        pool = %{pool | waiters: waiters, places: Map.put(pool.places, place, {node, kind})}
        {:ok, from, kind, place, count(pool, node, kind, 1)}

      _full_or_empty ->
        :none
    end
  end

  @spec release(t(), reference()) :: t()
  def release(pool, place) when is_map_key(pool.places, place) do
    Process.demonitor(place)
    {{node, kind}, places} = Map.pop!(pool.places, place)
    count(%{pool | places: places}, node, kind, -1)
  end

  def release(pool, _released), do: pool

  defp count(pool, node, kind, step) do
    add = &Map.update(&1, node, step, fn count -> count + step end)
    slots = if kind in [:slot, :shared], do: add.(pool.slots), else: pool.slots
    %{pool | counts: add.(pool.counts), slots: slots}
  end

  @doc "Removes and returns the waiters whose deadline has passed."
  @spec expire(t(), integer()) :: {[GenServer.from()], t()}
  def expire(pool, now) do
    {late, others} = Enum.split_with(:queue.to_list(pool.waiters), &(elem(&1, 1) <= now))
    {Enum.map(late, &elem(&1, 0)), %{pool | waiters: :queue.from_list(others)}}
  end
end
