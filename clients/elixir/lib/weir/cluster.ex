defmodule Weir.Cluster do
  @moduledoc false
  # The state that a client's callers share: the current node and its silence, the pool, idle
  # connections, the cluster's uuid, the last id written, and the targets and idle lanes of
  # `Weir.Tag`.
  # Requests run in the callers or in the senders of `Weir.Sharing`, so this process never waits for
  # a node.

  use GenServer

  require Logger

  alias Weir.{Config, HTTP, Pool, SharedRequest, Sharing, Tag}

  @waiters_check_ms 100
  # Well below the time after which a node closes an idle connection.
  @idle_ms_max 30_000
  # A process that is restored from a snapshot must not share a lane with its other copies.
  @lane_idle_ms_max 10_000
  @warnings_max 1_000

  @type kind :: :pooled | :streamed | :slot | :shared | :lease | :held | {:repeat, URI.t()}

  @spec start_link(Config.t()) :: GenServer.on_start()
  def start_link(config), do: GenServer.start_link(__MODULE__, config, name: config.name)

  @spec config(Weir.client()) :: Config.t()
  def config(client) do
    :ets.lookup_element(table(client), :config, 2)
  rescue
    # The client is starting, or this call exits like any other.
    ArgumentError -> GenServer.call(client, :config, :infinity)
  end

  defp table(client), do: :erlang.binary_to_atom(Atom.to_string(client) <> ".Weir.Cluster")

  @doc """
  Returns the current node, its target, the uuid and the last id if known, and any connection.

  A `:pooled` or `:streamed` request first waits for a place, which `checkin/3` releases. So does a
  `:shared` request, which also gets its `:events`. A plain produce asks for a `:slot`, and gets a
  place at once, or `:crowded`. The other kinds need no place.
  The answer to a `:held` request is late on purpose, so it does not show that a node is silent.
  A `:repeat` chooses its node, and gets no connection.
  """
  @spec checkout(Weir.client(), kind(), integer() | :infinity) :: {:ok, map()} | :full | :crowded
  def checkout(client, kind, deadline),
    do: GenServer.call(client, {:checkout, kind, deadline}, :infinity)

  @doc "Returns the node and the outcome of a shared request, and the event's index in it."
  @spec share(Weir.client(), SharedRequest.event(), integer()) ::
          {URI.t(), SharedRequest.outcome(), non_neg_integer()} | :full
  def share(client, event, deadline),
    do: GenServer.call(client, {:share, event, deadline}, :infinity)

  @doc """
  Ends the node's silence. Keeps the higher last id, because concurrent or repeated writes may name
  older events.
  """
  @spec heard(Weir.client(), URI.t(), String.t() | nil) :: :ok
  def heard(client, node, last_id \\ nil), do: GenServer.cast(client, {:heard, node, last_id})

  @doc "Keeps any connection for another request, or closes it. Releases any place."
  @spec checkin(Weir.client(), HTTP.t() | nil, reference() | nil) :: :ok
  def checkin(client, conn, place \\ nil) do
    pid = Process.whereis(client)

    keep? =
      pid && conn && HTTP.reusable?(conn) && (conn.lent? or HTTP.give_away(conn, pid) == :ok)

    if conn && !keep?, do: HTTP.close(conn)
    if keep? || place, do: GenServer.cast(pid, {:checkin, if(keep?, do: conn), place}), else: :ok
  end

  @doc "Moves on to the next node, unless another caller already has."
  @spec leave(Weir.client(), URI.t()) :: :ok
  def leave(client, node), do: GenServer.cast(client, {:leave, node})

  @spec change_node(Weir.client(), URI.t()) :: :ok
  def change_node(client, node), do: GenServer.call(client, {:change_node, node}, :infinity)

  @doc "Does nothing if another caller has learned more about the address."
  @spec change_target(Weir.client(), URI.t(), Tag.target(), Tag.target()) :: :ok
  def change_target(client, node, known, new),
    do: GenServer.cast(client, {:change_target, node, known, new})

  @doc "The idle lanes are a stack, so that a client uses few entries of a node's table."
  @spec take_lane(Weir.client()) :: Tag.lane() | nil
  def take_lane(client), do: GenServer.call(client, :take_lane, :infinity)

  @spec keep_lane(Weir.client(), Tag.lane()) :: :ok
  def keep_lane(client, lane),
    do: GenServer.cast(client, {:keep_lane, lane, System.os_time(:millisecond)})

  @spec uuid(Weir.client()) :: String.t() | nil
  def uuid(client), do: GenServer.call(client, :uuid, :infinity)

  @doc "Sets the cluster's uuid unless it is known, and returns the uuid in force."
  @spec adopt(Weir.client(), String.t()) :: String.t()
  def adopt(client, uuid), do: GenServer.call(client, {:adopt, uuid}, :infinity)

  @spec warn_once(Weir.client(), String.t()) :: :ok
  def warn_once(client, text), do: GenServer.cast(client, {:warn, text})

  @impl true
  def init(config) do
    :ets.insert(:ets.new(table(config.name), [:named_table]), {:config, config})

    {:ok,
     %{
       config: config,
       nodes: config.nodes,
       uuid: config.cluster,
       last_id: nil,
       idle: [],
       lent: %{},
       targets: %{},
       lanes: [],
       sharing: %Sharing{},
       pool: %Pool{size: config.max_connections},
       checking?: false,
       silent_since: nil,
       warned: MapSet.new()
     }}
  end

  @impl true
  def handle_call(:config, _from, state), do: {:reply, state.config, state}

  def handle_call({:checkout, kind, _deadline}, from, state) when kind in [:lease, :held],
    do: {:noreply, state |> leave_if_silent() |> hand_out(from, kind, nil)}

  def handle_call({:checkout, {:repeat, node}, _deadline}, _from, state),
    do: {:reply, {:ok, given(state, node)}, state}

  def handle_call({:checkout, kind, deadline}, from, state) do
    if kind == :slot and crowded?(state),
      do: {:reply, :crowded, state},
      else: {:noreply, admit(%{state | pool: Pool.join(state.pool, from, kind, deadline)})}
  end

  def handle_call({:share, event, deadline}, from, state),
    do: {:noreply, admit(%{state | sharing: Sharing.join(state.sharing, from, event, deadline)})}

  def handle_call({:change_node, node}, _from, state) do
    {before, rest} = Enum.split_while(state.nodes, &(&1 != node))
    {:reply, :ok, state |> change_to(rest ++ before) |> admit()}
  end

  def handle_call(:take_lane, _from, state) do
    now = System.os_time(:millisecond)

    case state.lanes do
      [{lane, since} | others] when abs(now - since) < @lane_idle_ms_max ->
        {:reply, lane, %{state | lanes: others}}

      _none_or_stale ->
        {:reply, nil, %{state | lanes: []}}
    end
  end

  def handle_call(:uuid, _from, state), do: {:reply, state.uuid, state}

  def handle_call({:adopt, found}, _from, state) do
    uuid = state.uuid || found
    {:reply, uuid, %{state | uuid: uuid}}
  end

  @impl true
  def handle_cast({:checkin, conn, place}, state) do
    {lent, others} = Map.pop(state.lent, place)
    if lent && !(conn && conn.lent?), do: HTTP.close(lent)
    state = %{state | lent: others, pool: Pool.release(state.pool, place)}
    {:noreply, state |> keep(conn) |> admit()}
  end

  def handle_cast({:heard, node, id}, state) do
    since = if node != hd(state.nodes), do: state.silent_since
    # Any id is greater than nil.
    {:noreply, %{state | silent_since: since, last_id: max(state.last_id, id)}}
  end

  def handle_cast({:leave, node}, %{nodes: [node | others]} = state),
    do: {:noreply, state |> change_to(others ++ [node]) |> admit()}

  def handle_cast({:leave, _other_node}, state), do: {:noreply, state}

  def handle_cast({:change_target, node, known, new}, state),
    do: {:noreply, update_in(state.targets[node], &if(&1 == known, do: new, else: &1))}

  def handle_cast({:keep_lane, lane, since}, state),
    do: {:noreply, %{state | lanes: [{lane, since} | state.lanes]}}

  def handle_cast({:warn, text}, %{warned: warned} = state) do
    if text not in warned, do: Logger.warning("weir: " <> text)
    warned = if MapSet.size(warned) < @warnings_max, do: warned, else: MapSet.new()
    {:noreply, %{state | warned: MapSet.put(warned, text)}}
  end

  @impl true
  def handle_info({:DOWN, monitor, :process, pid, reason}, state) do
    sharing = Sharing.down(state.sharing, monitor, pid, reason)
    handle_cast({:checkin, nil, monitor}, %{state | sharing: sharing})
  end

  def handle_info(:check_waiters, state) do
    {late, pool} = Pool.expire(state.pool, now())
    {late_sharers, sharing} = Sharing.expire(state.sharing, now())
    Enum.each(late ++ late_sharers, &GenServer.reply(&1, :full))
    {:noreply, admit(%{state | pool: pool, sharing: sharing, checking?: false})}
  end

  def handle_info(_other, state), do: {:noreply, state}

  defp keep(state, nil), do: state

  defp keep(state, conn) do
    if conn.node == hd(state.nodes) and length(state.idle) < state.config.max_connections do
      %{state | idle: [{conn, now()} | state.idle]}
    else
      HTTP.close(conn)
      state
    end
  end

  defp waiting?(state), do: Pool.waiting?(state.pool) or Sharing.waiting?(state.sharing)

  defp crowded?(%{nodes: [node | _], pool: pool} = state),
    do: waiting?(state) or not (Pool.slot?(pool, node) and Pool.place?(pool, node))

  defp admit(state) do
    state = if waiting?(state), do: leave_if_silent(state), else: state

    case Pool.admit(state.pool, hd(state.nodes)) do
      {:ok, from, kind, place, pool} ->
        %{state | pool: pool} |> hand_out(from, kind, place) |> admit()

      :none ->
        state |> gather() |> schedule_check()
    end
  end

  defp gather(state) do
    if Sharing.waiting?(state.sharing) and Pool.slot?(state.pool, hd(state.nodes)),
      do: %{state | sharing: Sharing.gather(state.sharing, state.config)},
      else: state
  end

  defp schedule_check(state) do
    if waiting?(state) and not state.checking? do
      Process.send_after(self(), :check_waiters, @waiters_check_ms)
      %{state | checking?: true}
    else
      state
    end
  end

  defp hand_out(%{nodes: [node | _]} = state, {caller, _tag} = from, kind, place) do
    {events, sharing} =
      if kind == :shared, do: Sharing.take(state.sharing, node), else: {nil, state.sharing}

    given = %{given(state, node) | place: place, events: events}

    # The caller of a slot has not waited. To ask whether it is alive would wake it needlessly.
    if events == [] or (kind != :slot and not Process.alive?(caller)) do
      GenServer.reply(from, {:ok, given})
      %{state | sharing: sharing}
    else
      {conn, idle} = take_idle(state.idle, caller, kind)
      GenServer.reply(from, {:ok, %{given | idle: conn}})
      lent = if conn && conn.lent?, do: Map.put(state.lent, place, conn), else: state.lent
      since = state.silent_since || if(kind != :held, do: now())
      %{state | idle: idle, lent: lent, sharing: sharing, silent_since: since}
    end
  end

  defp given(state, node) do
    known = %{node: node, target: state.targets[node], uuid: state.uuid, last_id: state.last_id}
    Map.merge(known, %{place: nil, events: nil, idle: nil})
  end

  # Callers that are killed early never see a timeout, so the silence counts across calls.
  defp leave_if_silent(%{nodes: [node | others], silent_since: since} = state) do
    if since && now() - since >= Config.silence(state.config) do
      Logger.warning("weir: #{node} has failed: silent for #{now() - since} ms")
      change_to(state, others ++ [node])
    else
      state
    end
  end

  defp change_to(state, nodes) do
    for {conn, _since} <- state.idle, do: HTTP.close(conn)
    %{state | nodes: nodes, idle: [], silent_since: nil}
  end

  defp take_idle([], _caller, _kind), do: {nil, []}

  # Lending saves two changes of the owner. It needs a place that lasts as long as the use, and a
  # socket that this process can close without waiting, in case the caller is killed.
  defp take_idle([{conn, since} | idle], caller, kind) do
    lend? = kind in [:pooled, :slot, :shared] and conn.transport == :gen_tcp

    if now() - since < @idle_ms_max and HTTP.quiet?(conn) and
         (lend? or HTTP.give_away(conn, caller) == :ok) do
      {%{conn | lent?: lend?}, idle}
    else
      HTTP.close(conn)
      take_idle(idle, caller, kind)
    end
  end

  defp now, do: System.monotonic_time(:millisecond)
end
