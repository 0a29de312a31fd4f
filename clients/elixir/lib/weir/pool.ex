defmodule Weir.Pool do
  @moduledoc false
  # Counts the requests at each node, and queues the callers that find no free place. It is a part
  # of the state of `Weir.Cluster`. A place is a monitor, so a killed caller gives its place back.

  defstruct [:size, places: %{}, counts: %{}, waiters: :queue.new()]

  @type t :: %__MODULE__{}

  @spec join(t(), GenServer.from(), integer() | :infinity) :: t()
  def join(pool, from, deadline), do: %{pool | waiters: :queue.in({from, deadline}, pool.waiters)}

  @spec waiting?(t()) :: boolean()
  def waiting?(pool), do: not :queue.is_empty(pool.waiters)

  @doc "Gives the oldest waiter a place at the node, if one is free."
  @spec admit(t(), URI.t()) :: {:ok, GenServer.from(), reference(), t()} | :none
  def admit(pool, node) do
    count = Map.get(pool.counts, node, 0)

    case count < pool.size and :queue.out(pool.waiters) do
      {{:value, {{caller, _tag} = from, _deadline}}, waiters} ->
        place = Process.monitor(caller)
        places = Map.put(pool.places, place, node)
        counts = Map.put(pool.counts, node, count + 1)
        {:ok, from, place, %{pool | waiters: waiters, places: places, counts: counts}}

      _full_or_empty ->
        :none
    end
  end

  @spec release(t(), reference()) :: t()
  def release(pool, place) when is_map_key(pool.places, place) do
    Process.demonitor(place)
    {node, places} = Map.pop!(pool.places, place)
    %{pool | places: places, counts: Map.update!(pool.counts, node, &(&1 - 1))}
  end

  def release(pool, _released), do: pool

  @doc "Removes and returns the waiters whose deadline has passed."
  @spec expire(t(), integer()) :: {[GenServer.from()], t()}
  def expire(pool, now) do
    {late, others} = Enum.split_with(:queue.to_list(pool.waiters), &(elem(&1, 1) <= now))
    {Enum.map(late, &elem(&1, 0)), %{pool | waiters: :queue.from_list(others)}}
  end
end
