defmodule Weir do
  @moduledoc """
  A client for weir, a clustered event stream server. Add it to your supervision tree:

      {Weir, name: Shop.Weir, urls: ["http://localhost:3000"]}

  Any process may then pass that name to the functions of this module. Requests go to one node until
  it fails. Durations are in milliseconds.

  A failure is returned as a `Weir.Error`, which tells whether events may have been stored.
  An unknown option raises `ArgumentError`.
  """

  alias Weir.{Cluster, Codec, Committed, Config, Error, Event, Produced}
  alias Weir.{Queue, Reader, Replies, Subscription, Timer, Timers, Token, Update, Writer}

  @type client :: atom()
  @type subscription :: pid()
  @type result(value) :: {:ok, value} | {:error, Error.t()}

  @typedoc "A binary is stored as it is, `nil` as no data, and other data as JSON."
  @type event :: Weir.NewEvent.t() | term()

  @typedoc "Values are stored as text. A list repeats its key."
  @type attributes :: %{optional(String.t() | atom()) => term()} | [{String.t() | atom(), term()}]

  @type patterns :: binary() | [binary(), ...] | :all
  @type expect :: non_neg_integer() | :any | :none | :exists
  @type item :: Event.t() | Weir.Removal.t() | Weir.Mark.t()
  @type decide :: ([item()] -> {:ok, [event()]} | {:error, term()})

  @type timer_option :: {:delay, non_neg_integer()} | {:at, DateTime.t()}

  @typedoc "`:cursor` is the position up to which all events are finished."
  @type subscription_state :: %{cursor: String.t(), paused: boolean(), rate: String.t() | nil}

  @type part ::
          {:append, binary(), [event()]}
          | {:append, binary(), [event()], [{:expect, expect()} | timer_option()]}
          | {:cancel, binary(), String.t()}
          | {:check, binary(), expect()}
          | {:trim, binary(), [{:keep | :before, non_neg_integer()}]}

  @type start_option ::
          {:name, client()}
          | {:urls, [String.t()]}
          | {:token, String.t() | (() -> String.t()) | {module(), atom(), list()} | nil}
          | {:timeout | :max_connections, pos_integer()}
          | {:serializer, module() | nil}
          | {:ssl, [:ssl.tls_client_option()]}
          | {:cluster, String.t() | nil}

  @type produce_option ::
          {:attributes, attributes()}
          | {:expect, expect()}
          | {:key | :parent, String.t()}
          | {:local, boolean()}
          | {:ttl | :replicas, pos_integer()}
          | timer_option()

  @type select_option ::
          {:from, String.t() | :beginning | :end}
          | {:from_id, String.t()}
          | {:since | :until, DateTime.t() | String.t()}
          | {:from_number, pos_integer()}
          | {:attributes | :any_attributes, attributes()}
          | {:order, :arrival | :stable}

  @type read_option ::
          select_option()
          | {:follow | :latest | :linearizable | :marks, boolean()}
          | {:last | :limit, pos_integer()}
          | {:before | :parent | :wait_for, String.t()}
          | {:on_gone | :on_restore, :fail | :continue}

  @type change_option ::
          {:attempts | :ack_wait | :concurrency | :retry_delay | :retry_delay_max,
           non_neg_integer()}

  @type create_option ::
          change_option()
          | select_option()
          | {:group_key, :namespace | pos_integer() | String.t()}
          | {:queue | :checkpoint_every | :checkpoint_after, pos_integer()}
          | {:rate, String.t() | :none}
          | {:transient | :update, boolean()}

  @type subscribe_option ::
          create_option()
          | {:patterns, patterns()}
          | {:batch, 1..1_000}
          | {:per_key, 1..1_000}
          | {:time_limit, pos_integer() | :infinity}
          | {:on_gone, (Weir.Removal.t() -> term())}

  @doc "Returns the specification of a client. See `start_link/1` for the options."
  @spec child_spec([start_option()]) :: Supervisor.child_spec()
  def child_spec(opts) do
    config = Config.new!(opts)
    subscriptions = {DynamicSupervisor, name: Subscription.supervisor(config)}
    args = [[{Cluster, config}, {Token, config}, subscriptions], [strategy: :rest_for_one]]
    %{id: config.name, start: {Supervisor, :start_link, args}, type: :supervisor}
  end

  @doc """
  Starts a client, without contacting a node.

  ## Options

    * `:name` - required
    * `:urls` - required: nodes of one cluster
    * `:token` - a token, or a function or `{module, function, args}` that returns one. The
      function is called at first use, and again when a node refuses its token. It is killed
      after `:timeout`. If it fails, streams with `:follow` and subscriptions wait and call it again
    * `:timeout` - about how long a call tries the nodes; 30 seconds by default
    * `:max_connections` - the most requests at a node at once; 32 by default. Other callers wait.
      Tails, subscriptions, repeats of plain produces, and requests that wait for replicas or a
      cursor do not count
    * `:serializer` - a `Weir.Serializer` for the data of events
    * `:ssl` - options of `:ssl` for https URLs, such as `cacertfile: "ca.pem"`. By default, nodes
      are verified with the system's certificates
    * `:cluster` - the cluster's uuid. By default, the client stays with the first cluster that
      names itself
  """
  @spec start_link([start_option()]) :: Supervisor.on_start()
  def start_link(opts) do
    %{start: {module, function, args}} = child_spec(opts)
    apply(module, function, args)
  end

  @doc """
  Stores an event.

  If the answer is lost, it is sent again, and is stored once. If the node that may have a plain
  event stays out of reach for 10 seconds, the error is `:unknown_outcome`. Overlapping calls that
  have no options but `:attributes` may share a request.

  ## Options

    * `:key` - an idempotency key: a later call with it gets the first result
    * `:local` - the key needs only one node, which never stores a key that it already has. Two
      nodes may both store it, if neither has the other's event yet. Not with `:expect` or a timer
    * `:expect` - the version that the namespace must have. The event gets the next number
    * `:attributes`, `:parent`, `:ttl` - the event's attributes, parent's id and time to live
    * `:replicas` - wait until this many nodes have the event
    * `:delay`, `:at` - set a timer: the event appears after this delay, even if that is 0, or at
      this time. A timer can only expect `:any`
  """
  @spec produce(client(), binary(), event(), [produce_option()]) :: result(Produced.t())
  def produce(client, namespace, event, opts \\ []),
    do: produce_batch(client, namespace, [event], opts)

  @doc "Stores all events or none. The options are those of `produce/4`."
  @spec produce_batch(client(), binary(), [event(), ...], [produce_option()]) ::
          result(Produced.t())
  def produce_batch(client, namespace, events, opts \\ [])
      when is_binary(namespace) and is_list(events),
      do: Writer.produce(Cluster.config(client), namespace, events, opts)

  @doc """
  Stores all parts or none.

  A transaction with events is sent again until a node answers, and is stored once. `:key` extends
  that to later calls, and counts in the namespace of the first event.

  An `:append` with `:delay` or `:at` sets timers. `{:cancel, namespace, timer}` cancels one; if
  that is too late, the other parts go on.
  """
  @spec transact(client(), [part()], key: String.t()) :: result(Committed.t())
  def transact(client, parts, opts \\ []),
    do: Writer.transact(Cluster.config(client), parts, opts)

  @doc """
  Returns a lazy stream of the waiting `Weir.Timer`s whose namespace matches, by due time. It may
  raise `Weir.Error`. With `:wait_for`, it first waits until the node has all that this cursor
  covers. With `:linearizable`, it finds a timer that was just set at another node, and needs a
  majority of the nodes.
  """
  @spec timers(client(), binary() | :all, wait_for: String.t(), linearizable: boolean()) ::
          Enumerable.t()
  def timers(client, pattern, opts \\ []),
    do: Timers.stream(Cluster.config(client), pattern, opts)

  @doc "Returns the waiting timer with this id, or the error `:not_found`."
  @spec timer(client(), String.t(), wait_for: String.t(), linearizable: boolean()) ::
          result(Timer.t())
  def timer(client, id, opts \\ []) when is_binary(id),
    do: Timers.show(Cluster.config(client), id, opts)

  @doc """
  Returns `{:ok, true}` if the timer never fires, and `{:ok, false}` if it has fired or is unknown.
  After an error the timer may be cancelled. It is safe to call again.
  """
  @spec cancel_timer(client(), String.t()) :: result(boolean())
  def cancel_timer(client, id) when is_binary(id), do: Timers.cancel(Cluster.config(client), id)

  @doc """
  Appends the events that `decide` returns for the namespace's numbered events.

  If another client appends first, `decide` is called again, with those events too. For
  `{:ok, []}` the result is `{:ok, nil}`, and `{:error, reason}` is returned as it is.

  ## Options

    * `:key` - if events were stored with it before, return their result, whatever `decide` says
    * `:from_number` - leave out earlier events
    * `:on_gone` - with `:continue`, `decide` gets a `Weir.Removal` in place of removed events
    * `:skip_plain` - leave out the namespace's plain events, which otherwise are a `:conflict`
  """
  @spec update(client(), binary(), decide(),
          key: String.t(),
          from_number: pos_integer(),
          on_gone: :fail | :continue,
          skip_plain: boolean()
        ) :: {:ok, Produced.t() | nil} | {:error, term()}
  def update(client, namespace, decide, opts \\ []) when is_function(decide, 1),
    do: Update.run(Cluster.config(client), namespace, decide, opts)

  @doc """
  Returns a lazy stream of the events that match the patterns.

  If a node fails, the stream continues at another, without gaps or repeats. If it cannot, it
  raises `Weir.Error`.

  ## Options

    * `:follow` - wait for new events, and for nodes that are down
    * `:from` - start at a cursor, `:beginning` or `:end`
    * `:from_id` - begin a range of ids; it cannot continue a read
    * `:since`, `:last`, `:from_number` - start at a time, the last N events, or a number
    * `:limit`, `:before` - end after N events, or before an id
    * `:until` - end before a time, or with an id
    * `:attributes`, `:parent` - only events that have these
    * `:any_attributes` - only events that have one of the values of each key
    * `:latest` - only the last event of each namespace
    * `:order` - `:stable` is the same order on every node
    * `:wait_for` - first wait until the node has all that this cursor covers
    * `:linearizable` - first wait for all acknowledged numbered events
    * `:marks` - also emit `Weir.Mark`s
    * `:on_gone` - `:continue` emits a `Weir.Removal` for removed events, instead of raising
    * `:on_restore` - `:continue` accepts a cursor that is ahead of a restored backup
  """
  @spec stream(client(), patterns(), [read_option()]) :: Enumerable.t()
  defdelegate stream(client, patterns, opts \\ []), to: Reader

  @doc "Returns all elements of `stream/3` as a list, or its error."
  @spec read(client(), patterns(), [read_option()]) :: result([item()])
  defdelegate read(client, patterns, opts \\ []), to: Reader

  @doc ~S"""
  Returns the pattern that matches only this namespace.

      iex> Weir.pattern_of("/users/*")
      "/users/\\*"
  """
  @spec pattern_of(binary()) :: binary()
  defdelegate pattern_of(namespace), to: Codec

  @doc """
  Creates a durable subscription unless it exists. Other options than it has are a `:conflict`.

  The options are those of `weir subscriptions create`. With `update: true`, an existing
  subscription gets the given `:attempts`, `:ack_wait`, `:concurrency` and retry delays.

  `:rate` is that of `change_subscription/3`. If the subscription already has another rate, only
  `update: true` replaces it.

  `:retry_delay`, one second by default, doubles with each attempt, up to `:retry_delay_max`.
  """
  @spec create_subscription(client(), String.t(), patterns(), [create_option()]) ::
          :ok | {:error, Error.t()}
  def create_subscription(client, name, patterns, opts \\ []),
    do: Queue.create({Cluster.config(client), name}, patterns, opts)

  @doc """
  Changes options of a durable subscription. Its position, leases and attempts stay.

  While it is `:paused`, it delivers nothing. `:rate` limits the deliveries to all workers together,
  such as `"100/1s"`, and `:none` removes the limit.
  """
  @spec change_subscription(client(), String.t(), [
          change_option() | {:paused, boolean()} | {:rate, String.t() | :none}
        ]) :: :ok | {:error, Error.t()}
  def change_subscription(client, name, opts),
    do: Queue.change({Cluster.config(client), name}, opts)

  @doc "Returns the state of a durable subscription, or the error `:not_found`."
  @spec subscription_state(client(), String.t()) :: result(subscription_state())
  def subscription_state(client, name), do: Queue.state({Cluster.config(client), name})

  @doc """
  Sends the events of a durable subscription to a process, at least once. See also `Weir.Worker`.

  The subscriber gets `{:subscribed, subscription}`, and then `{:events, events}`. The next batch
  comes once **each** event has had its `ack/2` or `nack/3`. Until then, the leases are extended.

  The subscription is linked to the subscriber. It waits for nodes that are down, and exits with a
  `Weir.Error` if waiting cannot help. If the subscriber stops, its events are given back. If it
  crashes, a single event counts as failed, and several come again after their `:ack_wait`.

  ## Options

    * `:patterns` - first call `create_subscription/4` with these, and with any of its options
    * `:batch` - the most events in one message; 1 by default
    * `:per_key` - the most events of one group key among them; 1 by default. If one of them fails,
      `nack/3` the later ones too, or they overtake it
    * `:time_limit` - if the subscriber settles no event of its batch for this time, the unsettled
      ones fail. A late `ack/2` or `reply/4` gets `:lease_lost`. The next batch still waits for the
      subscriber; only `Weir.Worker` can end a handler that hangs
    * `:on_gone` - called with a `Weir.Removal` in the subscription's process, instead of logging it
  """
  @spec subscribe(client(), String.t(), pid(), [subscribe_option()]) :: result(subscription())
  def subscribe(client, name, subscriber, opts \\ []) when is_pid(subscriber),
    do: Subscription.start({Cluster.config(client), name}, subscriber, opts)

  @doc """
  Stops receiving events, and gives the unsettled ones back without counting an attempt. These
  include a batch that is still in the subscriber's mailbox. The cluster keeps the position.
  """
  @spec unsubscribe(subscription()) :: :ok
  def unsubscribe(subscription) do
    GenServer.stop(subscription)
  catch
    :exit, _already_stopped -> :ok
  end

  @doc "Marks exactly these events as done. After an error, they may be delivered again."
  @spec ack(subscription(), Event.t() | [Event.t()]) :: :ok | {:error, Error.t()}
  def ack(subscription, events), do: Subscription.settle(subscription, :ack, events, [])

  @doc "Like `ack/2`, for this event and all unsettled events before it in its batch."
  @spec ack_through(subscription(), Event.t()) :: :ok | {:error, Error.t()}
  defdelegate ack_through(subscription, event), to: Subscription

  @doc """
  Marks events as failed. They come again after `:delay`, by default the retry delay of
  `create_subscription/4`. After their last attempt, they are parked with `:reason`.
  """
  @spec nack(subscription(), Event.t() | [Event.t()], reason: term(), delay: non_neg_integer()) ::
          :ok | {:error, Error.t()}
  def nack(subscription, events, opts \\ []),
    do:
      Subscription.settle(subscription, :nack, events, Keyword.validate!(opts, [:reason, :delay]))

  @doc "Gives up hopeless events: they are parked with `:reason`, whatever attempts they have left."
  @spec park(subscription(), Event.t() | [Event.t()], reason: term()) :: :ok | {:error, Error.t()}
  def park(subscription, events, opts \\ []),
    do: Subscription.settle(subscription, :park, events, Keyword.validate!(opts, [:reason]))

  @doc """
  Stores a reply to an event of the subscription. It does not acknowledge the event.

  Its attribute `"correlation"` is the event's, or else the id that the event's producer got, which
  for a delayed event is that of its timer. If the subscription itself would get the reply, the
  error is `:bad_request`.

  ## Options

    * `:namespace` - by default the event's, followed by `/reply`
    * `:attributes` - added to the attribute `"correlation"`
    * `:error` - a text that marks the reply as a failure
    * `:once` - by default only the first reply to an event is stored, which needs a majority
  """
  @spec reply(subscription(), Event.t(), term(),
          namespace: binary(),
          attributes: attributes(),
          error: String.t(),
          once: boolean()
        ) :: result(Produced.t())
  def reply(subscription, %Event{} = event, data, opts \\ []),
    do: Replies.store(subscription, event, data, opts)
end
