defmodule Weir.Cluster do
  @moduledoc false
  # The state that a client's callers share: the current node, idle connections to it, the cluster's
  # uuid, and the last id written. Requests run in the callers, so this process never waits for a
  # node.

  use GenServer

  require Logger

  alias Weir.{Config, HTTP}

  @idle_connections_max 16
  # Well below the time after which a node closes an idle connection.
  @idle_ms_max 30_000
  @search_pause_ms 5_000
  @warnings_max 1_000

  @spec start_link(Config.t()) :: GenServer.on_start()
  def start_link(config), do: GenServer.start_link(__MODULE__, config, name: config.name)

  @spec config(Weir.client()) :: Config.t()
  def config(client), do: GenServer.call(client, :config, :infinity)

  @doc "Returns the current node, the uuid and the last id if known, and any idle connection."
  @spec checkout(Weir.client()) :: {URI.t(), String.t() | nil, String.t() | nil, HTTP.t() | nil}
  def checkout(client), do: GenServer.call(client, :checkout, :infinity)

  @doc "Keeps the connection for another request, or closes it."
  @spec checkin(Weir.client(), HTTP.t()) :: :ok
  def checkin(client, conn) do
    pid = Process.whereis(client)

    if pid && HTTP.reusable?(conn) && HTTP.give_away(conn, pid) == :ok,
      do: GenServer.cast(pid, {:checkin, conn}),
      else: HTTP.close(conn)
  end

  @doc "Moves on to the next node, unless another caller already has."
  @spec leave(Weir.client(), URI.t()) :: :ok
  def leave(client, node), do: GenServer.cast(client, {:leave, node})

  @doc "Returns the uuid if it is known, or `:later` if a search for a better node has just failed."
  @spec begin_search(Weir.client()) :: {:ok, String.t() | nil} | :later
  def begin_search(client), do: GenServer.call(client, :begin_search, :infinity)

  @doc "Changes to the node that was found, if there is one."
  @spec end_search(Weir.client(), URI.t() | nil) :: :ok
  def end_search(client, node), do: GenServer.cast(client, {:end_search, node})

  @doc "Sets the cluster's uuid unless it is known, and returns the uuid in force."
  @spec adopt(Weir.client(), String.t()) :: String.t()
  def adopt(client, uuid), do: GenServer.call(client, {:adopt, uuid}, :infinity)

  @doc "Keeps the higher id, because concurrent or repeated writes may name older events."
  @spec raise_last_id(Weir.client(), String.t() | nil) :: :ok
  def raise_last_id(_client, nil), do: :ok
  def raise_last_id(client, id), do: GenServer.call(client, {:raise_last_id, id}, :infinity)

  @spec warn_once(Weir.client(), String.t()) :: :ok
  def warn_once(client, text), do: GenServer.cast(client, {:warn, text})

  @impl true
  def init(config),
    do:
      {:ok,
       %{
         config: config,
         nodes: config.nodes,
         uuid: config.cluster,
         last_id: nil,
         idle: [],
         next_search: now(),
         warned: MapSet.new()
       }}

  @impl true
  def handle_call(:config, _from, state), do: {:reply, state.config, state}

  def handle_call(:checkout, {caller, _tag}, state) do
    {conn, idle} = take_idle(state.idle, caller)
    {:reply, {hd(state.nodes), state.uuid, state.last_id, conn}, %{state | idle: idle}}
  end

  def handle_call(:begin_search, _from, state),
    do: {:reply, if(now() < state.next_search, do: :later, else: {:ok, state.uuid}), state}

  def handle_call({:raise_last_id, id}, _from, state),
    do: {:reply, :ok, %{state | last_id: max(state.last_id || id, id)}}

  def handle_call({:adopt, found}, _from, state) do
    uuid = state.uuid || found
    {:reply, uuid, %{state | uuid: uuid}}
  end

  @impl true
  def handle_cast({:checkin, conn}, state) do
    if conn.node == hd(state.nodes) and length(state.idle) < @idle_connections_max do
      {:noreply, %{state | idle: [{conn, now()} | state.idle]}}
    else
      HTTP.close(conn)
      {:noreply, state}
    end
  end

  def handle_cast({:leave, node}, %{nodes: [node | others]} = state) do
    for {conn, _since} <- state.idle, do: HTTP.close(conn)
    {:noreply, %{state | nodes: others ++ [node], idle: []}}
  end

  def handle_cast({:leave, _node}, state), do: {:noreply, state}

  def handle_cast({:end_search, nil}, state),
    do: {:noreply, %{state | next_search: now() + @search_pause_ms}}

  def handle_cast({:end_search, node}, state) do
    for {conn, _since} <- state.idle, do: HTTP.close(conn)
    {before, rest} = Enum.split_while(state.nodes, &(&1 != node))
    {:noreply, %{state | nodes: rest ++ before, idle: []}}
  end

  def handle_cast({:warn, text}, %{warned: warned} = state) do
    if text not in warned, do: Logger.warning("weir: " <> text)
    warned = if MapSet.size(warned) < @warnings_max, do: warned, else: MapSet.new()
    {:noreply, %{state | warned: MapSet.put(warned, text)}}
  end

  defp take_idle([], _caller), do: {nil, []}

  defp take_idle([{conn, since} | idle], caller) do
    if now() - since < @idle_ms_max and HTTP.reusable?(conn) and
         HTTP.give_away(conn, caller) == :ok do
      {conn, idle}
    else
      HTTP.close(conn)
      take_idle(idle, caller)
    end
  end

  defp now, do: System.monotonic_time(:millisecond)
end
