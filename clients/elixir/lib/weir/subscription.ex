defmodule Weir.Subscription do
  @moduledoc false
  # Sends a subscriber one batch at a time, and extends its leases until all are settled.
  # Fetching and extending run in tasks, so that this process can stop while the nodes are down.

  use GenServer, restart: :temporary, shutdown: 10_000

  require Logger

  alias Weir.{Codec, Config, Error, Event, Queue, Search}

  @wait_ms 20_000
  @stop_ms 4_000
  @extensions_before_warning 8

  # `:fetch` and `:extend` are tasks, `:request` is the id of the unanswered fetch, and `:held` has
  # the leases that the subscriber has not settled, including those that are `:lost`. `:batch` has
  # the leases of the last batch, and `:unacked` those of a failed `ack_through`.
  # `:watched` has the leases for which the time limit runs, and `:late` those that it has failed.
  defstruct [
    :queue,
    :subscriber,
    :opts,
    :fetch,
    :request,
    :extend,
    :timer,
    :ack_wait,
    :reach,
    :search,
    :watchdog,
    batch: [],
    held: [],
    lost: [],
    unacked: [],
    watched: [],
    late: [],
    extensions: 0,
    subscribed?: false
  ]

  @spec supervisor(Config.t()) :: atom()
  def supervisor(config), do: Module.concat(config.name, __MODULE__)

  @spec start(Queue.t(), pid(), keyword()) :: Weir.result(pid())
  def start({config, _name} = queue, subscriber, opts) do
    {own, definition} = Keyword.split(opts, [:batch, :per_key, :on_gone, :time_limit])
    own = Map.merge(%{batch: 1, per_key: nil, on_gone: nil}, Map.new(own))
    own = Map.put(own, :time_limit, Codec.time_limit(own[:time_limit]))
    if own.batch not in 1..1_000, do: raise(ArgumentError, ":batch must be 1 to 1000")

    if own.per_key && own.per_key not in 1..1_000,
      do: raise(ArgumentError, ":per_key must be 1 to 1000")

    if own.on_gone && not is_function(own.on_gone, 1),
      do: raise(ArgumentError, ":on_gone must be a function")

    with :ok <- create(queue, Keyword.pop(definition, :patterns)) do
      state = %__MODULE__{queue: queue, subscriber: subscriber, opts: own}
      DynamicSupervisor.start_child(supervisor(config), {__MODULE__, state})
    end
  end

  defp create(_queue, {nil, []}), do: :ok

  defp create(_queue, {nil, opts}),
    do: raise(ArgumentError, "#{inspect(Keyword.keys(opts))} are unknown, or need :patterns")

  defp create(queue, {patterns, opts}), do: Queue.create(queue, patterns, opts)

  @spec start_link(%__MODULE__{}) :: GenServer.on_start()
  def start_link(state), do: GenServer.start_link(__MODULE__, state)

  @doc "Returns the queue, unless the event's time limit has passed."
  @spec begin_reply(pid(), Event.t()) :: {:ok, Queue.t()} | {:error, Error.t()}
  def begin_reply(subscription, event),
    do: GenServer.call(subscription, {:begin_reply, event.lease}, :infinity)

  @doc "Lets go of the event if its lease is lost, and tells whether it was."
  @spec drop_lost(pid(), Event.t()) :: boolean()
  def drop_lost(subscription, event),
    do: GenServer.call(subscription, {:drop_lost, event.lease}, :infinity)

  @spec settle(pid(), :ack | :nack | :park, Event.t() | [Event.t()], keyword()) ::
          :ok | {:error, Error.t()}
  def settle(subscription, verb, events, opts) do
    leases = Enum.map(List.wrap(events), fn %Event{lease: lease} when lease != nil -> lease end)
    {queue, timely, late} = GenServer.call(subscription, {:begin_settle, verb, leases}, :infinity)
    result = Queue.settle(queue, verb, timely, opts)
    # After a failure, the leases end by themselves.
    GenServer.cast(subscription, {:release, leases})
    with :ok <- result, do: late
  end

  @spec ack_through(pid(), Event.t()) :: :ok | {:error, Error.t()}
  def ack_through(subscription, %Event{lease: lease}) when lease != nil do
    leases = GenServer.call(subscription, {:through, lease}, :infinity)

    with {:error, _} = error <-
           settle(subscription, :ack, Enum.map(leases, &%Event{lease: &1}), []) do
      GenServer.cast(subscription, {:unacked, leases})
      error
    end
  end

  @impl true
  def init(state) do
    Process.flag(:trap_exit, true)
    Process.link(state.subscriber)
    {:ok, fetch(state)}
  end

  @impl true
  def handle_call({:begin_reply, lease}, _from, state) do
    answer = if lease in state.late, do: late_error(state), else: {:ok, state.queue}
    {:reply, answer, state}
  end

  def handle_call({:begin_settle, verb, leases}, _from, state) do
    {late, leases} = Enum.split_with(leases, &(&1 in state.late))
    result = if verb == :ack and late != [], do: late_error(state), else: :ok
    {:reply, {state.queue, leases, result}, watch(state, state.watched -- leases)}
  end

  def handle_call({:through, lease}, _from, state) do
    order = if lease in state.unacked, do: state.unacked, else: state.batch
    open = MapSet.new(state.held ++ state.unacked)

    case Enum.split_while(order, &(&1 != lease)) do
      # An event of an earlier batch says nothing about this batch.
      {_all, []} -> {:reply, [lease], state}
      {earlier, _rest} -> {:reply, Enum.filter(earlier ++ [lease], &(&1 in open)), state}
    end
  end

  def handle_call({:drop_lost, lease}, _from, state) do
    if lease in state.lost,
      do: {:reply, true, release(state, [lease])},
      else: {:reply, false, state}
  end

  @impl true
  def handle_cast({:release, leases}, state),
    do: {:noreply, release(%{state | unacked: state.unacked -- leases}, leases)}

  def handle_cast({:unacked, leases}, state), do: {:noreply, %{state | unacked: leases}}

  @impl true
  def handle_info({ref, result}, state) when ref == state.fetch.ref,
    do: fetched(%{state | fetch: nil}, result)

  def handle_info({ref, result}, state) when ref == state.extend.ref do
    case result do
      {:error, %Error{problem: %{"failed" => failed}}} ->
        {:noreply, schedule(%{state | lost: Enum.map(failed, & &1["lease"]) ++ state.lost})}

      {:error, error} ->
        warn(state, "could not extend its leases: #{error.message}")
        {:noreply, schedule(state)}

      :ok ->
        {:noreply, schedule(state)}
    end
  end

  def handle_info({:timeout, timer, :extend}, %{timer: timer} = state) do
    # A forgotten ack would otherwise stall the subscriber in silence.
    if state.extensions == @extensions_before_warning,
      do: warn(state, "still waits for the ack or nack of #{length(state.held)} of its events")

    args = [state.queue, :extend, state.held -- state.lost, [timeout: div(state.ack_wait, 2)]]

    {:noreply,
     %{state | extend: Task.async(Queue, :settle, args), extensions: state.extensions + 1}}
  end

  # The events stay held, because more batches for a hung subscriber would only fail too.
  def handle_info({:timeout, watchdog, :time_limit}, %{watchdog: watchdog} = state) do
    reason = Queue.late_reason(state.opts.time_limit)
    warn(state, "fails #{length(state.watched)} of its events: #{reason}")

    Task.start(fn -> settle_briefly(state, :nack, state.watched -- state.lost, reason: reason) end)

    {:noreply, %{state | late: state.watched, lost: state.watched ++ state.lost, watched: []}}
  end

  def handle_info({:EXIT, pid, reason}, %{subscriber: pid} = state),
    do: {:stop, :normal, after_exit(state, reason)}

  def handle_info({:EXIT, task, reason}, state) when is_pid(task) and reason != :normal,
    do: {:stop, reason, state}

  def handle_info(_late, state), do: {:noreply, state}

  @impl true
  def terminate(reason, state) do
    if reason == :normal, do: Process.unlink(state.subscriber)
    if state.extend, do: Task.shutdown(state.extend, :brutal_kill)
    settle_briefly(state, :return, (state.held -- state.late) ++ cancel_fetch(state), [])
  end

  # If this fails, the leases end by themselves.
  defp settle_briefly(state, verb, leases, opts) do
    with {:error, error} <- Queue.settle(state.queue, verb, leases, [timeout: @stop_ms] ++ opts),
         do: warn(state, "could not #{verb} its events: #{error.message}")
  end

  defp watch(%{opts: %{time_limit: :infinity}} = state, _leases), do: state
  defp watch(%{watched: leases} = state, leases), do: state

  defp watch(state, leases) do
    if state.watchdog, do: Process.cancel_timer(state.watchdog)

    watchdog =
      if leases != [], do: :erlang.start_timer(state.opts.time_limit, self(), :time_limit)

    %{state | watched: leases, watchdog: watchdog}
  end

  defp late_error(state),
    do: {:error, %Error{reason: :lease_lost, message: Queue.late_reason(state.opts.time_limit)}}

  defp release(state, leases), do: fetch(%{state | held: state.held -- leases, extensions: 0})

  defp fetch(%{held: [], fetch: nil, queue: {config, name}} = state) do
    if state.timer, do: Process.cancel_timer(state.timer)
    id = state.request || Codec.random_key()
    # Only now, because the better node may lack the last events.
    {_changed?, search} = Search.change_node(state.search, config, state.reach, Queue.path(name))
    wait = if state.subscribed?, do: Search.limit_wait(search, @wait_ms)
    opts = [timeout: :infinity, wait: wait, per_key: state.opts.per_key]
    task = Task.async(Queue, :next, [state.queue, id, state.opts.batch, opts])

    %{
      state
      | fetch: task,
        request: id,
        search: search,
        extend: nil,
        timer: nil,
        lost: [],
        late: []
    }
  end

  defp fetch(state), do: state

  defp fetched(%{queue: {config, _name}} = state, {:ok, answer}) do
    events = Enum.map(answer["events"], &Codec.event(&1, config.serializer))
    if not state.subscribed?, do: send(state.subscriber, {:subscribed, self()})
    tell_gone(state, answer["gone"])
    held = Enum.map(events, & &1.lease)
    state = %{state | subscribed?: true, request: nil, held: held, batch: held}
    state = %{state | reach: answer["reach"]}

    if events == [] do
      {:noreply, fetch(state)}
    else
      send(state.subscriber, {:events, events})
      {:noreply, %{state | ack_wait: answer["ack_wait_ms"]} |> schedule() |> watch(held)}
    end
  end

  defp fetched(state, {:error, error}), do: {:stop, error, state}

  defp schedule(state),
    do: %{
      state
      | extend: nil,
        timer: :erlang.start_timer(div(state.ack_wait, 4), self(), :extend)
    }

  defp after_exit(state, reason) when reason in [:normal, :shutdown], do: state
  defp after_exit(state, {:shutdown, _}), do: state

  # The culprit in a batch is unknown. When its leases end, the node delivers each event alone.
  defp after_exit(state, _crash) do
    if match?([_], state.held),
      do: settle_briefly(state, :nack, state.held, reason: "the subscriber has crashed")

    %{state | held: []}
  end

  defp cancel_fetch(%{fetch: nil}), do: []

  # An answer may be on its way. Only a repeat of the request reveals its leases.
  defp cancel_fetch(state) do
    Task.shutdown(state.fetch, :brutal_kill)
    opts = [timeout: @stop_ms, lease?: true, replaces?: true]

    case Queue.next(state.queue, state.request, state.opts.batch, opts) do
      {:ok, answer} ->
        tell_gone(state, answer["gone"])
        Enum.map(answer["events"], & &1["lease"])

      {:error, error} ->
        warn(state, "could not look for events to give back: #{error.message}")
        []
    end
  end

  defp tell_gone(_state, nil), do: :ok

  defp tell_gone(%{opts: %{on_gone: nil}} = state, notice) do
    %{maybe: maybe, names: names} = Codec.removal(notice)

    warn(
      state,
      "#{if maybe, do: "may have", else: "has"} missed removed events of #{inspect(names)}"
    )
  end

  defp tell_gone(state, notice), do: state.opts.on_gone.(Codec.removal(notice))

  defp warn(%{queue: {_config, name}}, text),
    do: Logger.warning("weir: the subscription #{inspect(name)} #{text}")
end
