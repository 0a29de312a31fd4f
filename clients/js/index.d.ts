// The public interface of weir-client. All durations are milliseconds.

/** Text and bytes are stored as they are, and any other value as JSON. */
export type Data = string | ArrayBuffer | ArrayBufferView | number | boolean | object | null;
/** Uint8Array<ArrayBuffer>, which Blob and fetch take, spelled so that TypeScript 4 reads it. */
export type Bytes = ReturnType<Uint8Array["slice"]>;
export type Attributes = Record<string, string | number | boolean | readonly string[]>;
/** The attributes of a new event. One whose value is null or undefined is left out. */
export type NewAttributes = Record<string, Attributes[string] | null | undefined>;
/** A version, or: no check, version 0, a version above 0. */
export type Expect = number | "any" | "none" | "exists";
/** A function must return the same bytes each time, as `() => createReadStream(path)` does. */
export type BlobContent = string | Uint8Array | Blob | (() => AsyncIterable<Uint8Array>);

export interface Abortable {
  signal?: AbortSignal;
}

/** The contents of files, as for `tls.connect` of Node.js. All but `pfx` are PEM. */
export interface TlsOptions {
  /** The authorities that the client trusts, instead of those of Node.js. */
  ca?: string | Uint8Array | readonly (string | Uint8Array)[];
  /** The certificate with which the client logs in, followed by its intermediates. */
  cert?: string | Uint8Array;
  key?: string | Uint8Array;
  /** The certificate and the key as PKCS #12, instead of `cert` and `key`. */
  pfx?: Uint8Array;
  /** Decrypts `key` or `pfx`. */
  passphrase?: string;
}

export interface WeirOptions {
  /**
   * A function is called at the first request, and again when a node refuses its token. If it fails
   * or takes longer than `timeout`, the call throws a WeirError with that `cause`. Calls that try
   * for ever log that, and call it again, even if its last promise is still pending.
   */
  token?: string | (() => string | PromiseLike<string>);
  /**
   * For https URLs, in Node.js only. The client then does not call `fetch`. If the program has set
   * a global dispatcher such as a proxy, calls throw a TypeError: configure that one instead.
   */
  tls?: TlsOptions;
  /** The time for which a call tries the nodes. Default: 30,000. */
  timeout?: number;
  /** The uuid of the only cluster whose nodes it uses. Default: that of the first answer. */
  cluster?: string;
  /** The most calls under way at one node, besides tails and workers. Default: 32. */
  maxConnections?: number;
  /** Called before each new attempt, with the failure and the node's URL. */
  onRetry?: (error: WeirError, url: string) => void;
}

export interface EventOptions {
  attributes?: NewAttributes;
  /** The id of the event that caused this event. */
  parent?: string;
  /** The event is removed after this time. */
  ttl?: number;
}

export interface NewEventOptions extends EventOptions {
  namespace?: string;
  /** Stored as the attribute `type`. */
  type?: string;
}

/** One of these makes a timer of each event. A timer can only expect "any". */
export interface TimerOptions {
  /** The event appears after this time. A delay of 0 is a timer too. */
  delay?: number;
  /** The event appears at this time, or at once if that has passed. */
  at?: Date;
}

export interface AppendOptions extends TimerOptions {
  expect?: Expect;
}

export interface ProduceOptions extends EventOptions, TimerOptions, Abortable {
  /** Gives the events numbers, and stores them only if the namespace is at this version. */
  expect?: Expect;
  /** Produces with the same key and namespace are stored once. `true` makes a random key. */
  key?: string | true;
  /**
   * With `key`: needs only one node, which never stores a key that it already has. Two nodes that
   * are cut off from each other may both store it. Not with `expect` or a timer.
   */
  local?: boolean;
  /** Waits until this many nodes have the events. Not for a produce that needs a majority. */
  replicas?: number;
}

export interface Produced {
  /** The id of the first event. */
  id: string;
  /** A read with this cursor as `waitFor` sees the events, on any node. */
  cursor: string;
  count: number;
  /** With `expect`, the number of the first event. */
  number?: number;
  /** An earlier attempt, or an earlier call with this key, has stored the events. */
  repeated: boolean;
  /** How many nodes have the events so far, unless the produce needed a majority. */
  nodes?: number;
  /** With `delay` or `at`, the id of the first timer, and unless it is `repeated`, its time. */
  timer?: string;
  due?: Date;
  /** The key belongs to a timer that was cancelled, so no event will appear. */
  cancelled?: boolean;
  /** Plain events went to a numbered namespace, where loads then fail. */
  mixed?: boolean;
  /** The events are stored, but something may be wrong. */
  remark?: string;
}

export interface TransactOptions extends Abortable {
  /** Transactions with the same key are stored once. It counts in the first event's namespace. */
  key?: string;
}

export interface PartResult {
  /** The id and the number of the part's first event. */
  id: string | undefined;
  number: number | undefined;
  count: number;
  /** The namespace's version after the part, unless the part is plain. */
  version: number | undefined;
  /** The number of events that a trim has removed. */
  removed: number;
  /** With `delay` or `at`, the id of the part's first timer, and its time. */
  timer?: string;
  due?: Date;
  /**
   * Of a Cancel: true if the timer never fires, and false if it has fired or is unknown. Of timers
   * in a repeat: true if the timer was cancelled since.
   */
  cancelled?: boolean;
}

export interface Committed {
  /** The id and the number of the transaction's first event. */
  id: string | undefined;
  number: number | undefined;
  /** A read with this cursor as `waitFor` sees the events, on any node. */
  cursor: string;
  /** An earlier attempt, or an earlier call with this key, has stored it. */
  repeated: boolean;
  /** In a repeat, they tell only of timers, and are missing if it has none. */
  parts: PartResult[];
  /** Plain events went to a numbered namespace, where loads then fail. */
  mixed?: boolean;
  /** The transaction is stored, but something may be wrong. */
  remark?: string;
}

/** A notice of removed or lost events, with the keys of the HTTP interface. */
export interface GoneNotice {
  names: string;
  up_to?: string;
  partial?: boolean;
  lost?: boolean;
  others?: boolean;
  /** The node cannot tell whether this reader has lost an event. */
  maybe?: boolean;
  /** The missing numbers of a read by number, as far as the node knows them. */
  first_number?: number | null;
  last_number?: number;
}

export interface ReadOptions extends Abortable {
  /** First waits until the node has all events that this cursor covers. */
  waitFor?: string;
  /** First waits until the node has all acknowledged numbered events. Needs a majority. */
  linearizable?: boolean;
}

export interface Selection {
  /** Only events with all these attributes. A list demands all its values. */
  attributes?: Attributes;
  /** Only events that have one of the values of each key, such as `{ type: ["a", "b"] }`. */
  anyAttributes?: Attributes;
}

export interface ConsumeOptions extends ReadOptions, Selection {
  /** A cursor, "beginning" (default) or "end". */
  start?: string;
  /** Begins a range of ids. It cannot continue a read, because it misses events that come late. */
  fromId?: string;
  /** Starts at this time, such as a Date or "10m". */
  since?: Date | string;
  /** Starts this many events before the end. */
  last?: number;
  /** Reads only the numbered events of one namespace, from this number on. */
  fromNumber?: number;
  /** Starts with the last event of each namespace. */
  latest?: boolean;
  limit?: number;
  /** Ends before this time, or with the event that has this id. */
  until?: Date | string;
  /** Ends before the event that has this id. With `last`, this pages backward. */
  before?: string;
  /** Goes on with new events, and tries the nodes for ever. */
  follow?: boolean;
  /** Reads only the children of this event. */
  parent?: string;
  /** "stable" is the same order for every reader on every node. */
  order?: "arrival" | "stable";
  /** Lets the read go on after removed events. Without it, they throw Gone. */
  onGone?: (notice: GoneNotice) => void;
  /** If the cursor is ahead of a restored backup: throw BadRequest (default), or warn and go on. */
  onRestore?: "fail" | "continue";
  /** With `follow`, called once, after the events that were already there. */
  onCaughtUp?: () => void;
}

/** Returns the events to append, if any. It may be called again, and must change nothing. */
export type Decide<State> = (state: State) => (Data | NewEvent)[] | Promise<(Data | NewEvent)[]>;

export interface LoadOptions extends Abortable {
  /** Leaves out the plain events of the namespace, which otherwise are a `Conflict`. */
  skipPlain?: boolean;
}

export interface DecideOptions extends LoadOptions {
  /** If events were stored with this key before, their result counts, whatever `decide` says. */
  key?: string;
}

export interface UpdateOptions extends DecideOptions, Pick<ConsumeOptions, "onGone"> {
  fromNumber?: number;
}

export interface Snapshots<State> {
  /** The snapshots of the namespace /a/7 go to FOLDER/NAME/a/7. */
  folder: string;
  /** Change it whenever the same events give another state. */
  revision: number | string;
  /** A load that has applied this many events stores a snapshot. Default: 100. */
  every?: number;
  /** Convert a state that does not consist of JSON's own types to such a value, and back. */
  encode?: (state: State) => unknown;
  decode?: (value: any) => State;
}

export interface AggregateOptions<State> {
  /** Makes the state of an empty namespace. */
  initial: () => State;
  /** Returns the state after the event. */
  apply: (state: State, event: WeirEvent) => State;
  snapshots?: Snapshots<State>;
  /** Snapshots need it. It keeps them from other kinds of aggregate on the same namespaces. */
  name?: string;
}

export interface Loaded<State> {
  state: State;
  /** The number of the last event, or 0. */
  version: number;
}

/** Returns the results of an event. It may be called again, and must have no side effects. */
export type Handler = (event: WeirEvent) => readonly Part[] | Promise<readonly Part[]>;

export interface ProcessOptions extends Pick<ConsumeOptions, "fromId" | "onGone" | "onRestore"> {
  /** Where the first run begins: a cursor, "beginning" (default) or "end". */
  start?: string;
  /** Ends when no event has come for this time. Without it, the nodes are tried for ever. */
  idle?: number;
  /** Ends the processor, without an error. */
  signal?: AbortSignal;
}

export interface RequestOptions extends Abortable {
  attributes?: NewAttributes;
  key?: string | true;
  /** The namespace of the reply. Default: NAMESPACE/reply. */
  replyIn?: string;
  /** The time to wait for the reply, once the request is stored. Default: 5,000. */
  timeout?: number;
}

export interface SubscribeOptions extends SubscriptionSettings, Selection, Abortable {
  start?: string;
  fromId?: string;
  since?: Date | string;
  order?: "arrival" | "stable";
  /** Events with the same key go to one worker at a time, such as "namespace". */
  groupKey?: string;
  /** As in `setSubscription`, such as "100/1s". Only `update` replaces another rate. */
  rate?: string;
  /** Changes the given settings if the subscription exists. Other differences still conflict. */
  update?: boolean;
}

/** The options of a subscription that can be changed in place. */
export interface SubscriptionSettings {
  /** An event is parked after this many failures. */
  attempts?: number;
  /** The length of a lease. The jobs of a dead worker come again after this time. */
  ackWait?: number;
  /** The most workers that may hold events at once. */
  concurrency?: number;
  /**
   * A failed job comes again after this time, doubled for each earlier attempt. Default: 1,000.
   * With 0, it comes again at once.
   */
  retryDelay?: number;
  /** The doubling ends at this delay. Default: 300,000, or `retryDelay` if that is longer. */
  retryDelayMax?: number;
}

export interface SubscriptionChange extends SubscriptionSettings, Abortable {
  /** While it is true, nothing is delivered. The workers stay connected. */
  paused?: boolean;
  /** Limits the deliveries to all workers together, such as "100/1s". "none" removes the limit. */
  rate?: string;
}

export interface EraseOptions extends Abortable {
  /** Also takes all namespaces below this one. Not with `before`. */
  tree?: boolean;
  /** An id or a time. Later events stay. */
  before?: string | Date;
  /** Waits until the bytes have left the node's files. */
  now?: boolean;
}

export interface Erased {
  events: number;
  bytes: number;
  /** There were more than these. */
  atLeast: boolean;
  timers?: number;
  /** These members still serve the events. */
  unreached: number[];
}

export interface WorkOptions {
  /** The most jobs to fetch at once. Default: 1. */
  batch?: number;
  /** Ends the loop if no job comes for this time. */
  idle?: number;
  /**
   * Ends the loop after the current job, without an error. Jobs without `ack` or `nack` then go
   * back, and that does not count as an attempt.
   */
  signal?: AbortSignal;
  /**
   * A failed job comes again after this time, doubled for each earlier attempt, plus up to a
   * quarter at random. Default: 1,000. If neither this nor `retryDelayMax` is given, the
   * subscription's delays apply instead.
   */
  retryDelay?: number;
  /** The doubling ends at this delay. Default: 300,000. */
  retryDelayMax?: number;
  /**
   * A job that takes longer has failed: its `signal` aborts, and its `ack`, `nack`, `park` and
   * `reply` throw LeaseLost. The rest of its batch goes back, and `handle` takes the next job.
   */
  timeLimit?: number;
  /** Called if events were removed before any worker got them. Default: console.warn. */
  onGone?: (notice: GoneNotice) => void;
}

export interface HandleOptions extends WorkOptions {
  /** The most jobs that run at once. Default: 1. */
  concurrency?: number;
  /** Called if a job fails or cannot be acknowledged. Default: console.error. */
  onError?: (error: unknown, job: Job) => void;
}

export interface ReplyOptions extends Abortable {
  /** Makes the reply a failure, with this reason. */
  error?: string;
  /** Default: the job's namespace, followed by /reply. */
  namespace?: string;
  attributes?: NewAttributes;
  /** With `false`, one node is enough instead of a majority, and each reply is stored. */
  once?: boolean;
}

/** A duration from now, a time, or "never". */
export type Expiry = number | Date | "never";

/** Each list has namespaces and whole subtrees, such as "/orders/7" and "/orders/**". */
export interface RightsOptions extends Abortable {
  produce?: string | readonly string[];
  /** It may read these, but not use durable subscriptions. */
  read?: string | readonly string[];
  consume?: string | readonly string[];
  trim?: string | readonly string[];
  /** Each right is one namespace, even if it has `*` in it. */
  literal?: boolean;
  monitor?: boolean;
  /** It may derive tokens. Only a token that was added with this right can have it. */
  delegate?: boolean;
  admin?: boolean;
  /** The token may stand in a URL. It must expire, and either produce or read. */
  url?: boolean;
}

export interface Token {
  name: string;
  produce: string[];
  read?: string[];
  consume: string[];
  trim: string[];
  monitor: boolean;
  delegate: boolean;
  admin: boolean;
  url: boolean;
  expires: Date | undefined;
}

/** A stored change. Unless it is `everywhere`, `text` names the members that still lack it. */
export interface Change {
  everywhere: boolean;
  text: string;
}

export interface NewToken extends Change {
  /** The secret, which no call shows again. */
  token: string;
}

/** The limits of `weir retention set`. */
export interface PolicyOptions extends Abortable {
  age?: number;
  events?: number;
  bytes?: number;
  last?: number;
  doneBy?: string | readonly string[];
  keep?: number;
  keepAfterDone?: number;
}

export interface Policy {
  pattern: string;
  ageMs: number | undefined;
  events: number | undefined;
  bytes: number | undefined;
  last: number | undefined;
  doneBy?: string[];
  keepMs?: number;
  keepAfterDoneMs?: number;
  /** Why `doneBy` removes nothing now. */
  obstacle?: string;
  /** It has the rule from before format 5, and misses names such as /files/.env. */
  skipsLeadingDots?: boolean;
  /** It has that rule, and may match names in /.links. */
  reachesLinks?: boolean;
}

/** The events that a policy would remove now. With `atLeast`, counting has stopped early. */
export interface PolicyPreview {
  events: number;
  bytes: number;
  atLeast: boolean;
  text: string;
}

export interface Namespace {
  namespace: string;
  events: number;
  bytes: number;
  first: { id: string; timestamp: Date };
  last: { id: string; timestamp: Date };
  version?: number;
  /** The counts are upper bounds. */
  atMost?: boolean;
}

/** Give one of these options. */
export interface ResetOptions extends Abortable {
  /** A cursor, "beginning" or "end". */
  start?: string;
  fromId?: string;
  since?: Date | string;
  fromNumber?: number;
}

/** A number is undefined if the node cannot tell it. Lists have no `lagEvents`. */
export interface Subscription {
  name: string;
  generation: string;
  patterns: string[];
  names: string[];
  attributes: { key: string; value?: string; valueBase64?: string }[];
  anyAttributes?: Subscription["attributes"];
  notBefore: Date | undefined;
  order: "arrival" | "stable";
  groupKey: string;
  concurrency: number;
  attempts: number;
  ackWaitMs: number;
  retryDelayMs?: number;
  retryDelayMaxMs?: number;
  paused?: boolean;
  rate?: string;
  checkpointEvery: number;
  checkpointAfterMs: number;
  queue: number;
  transient: boolean;
  cursor: string;
  lagEvents: number | undefined;
  lagMs: number | undefined;
  voidCreations: number;
  voidLast: string | undefined;
  coordinator: number | undefined;
  consumers: number | undefined;
  inFlight: number | undefined;
  waiting: number | undefined;
  delayed: number | undefined;
  delivered: number | undefined;
  redelivered: number | undefined;
  acknowledged: number | undefined;
  parked: number | undefined;
  atOpenLimit: boolean;
  skipsLeadingDots?: boolean;
  attached?: Record<string, string | number>[];
  gone?: Record<string, unknown>;
  /** After a reset that has skipped unfinished events. A policy may remove `removed` of them. */
  skipped?: { events: number; removed: number; atLeast: boolean; text: string };
}

export interface BlobOptions extends Abortable {
  onProgress?: (bytes: number, size: number) => void;
}

export interface WeirEvent {
  readonly id: string;
  readonly namespace: string;
  readonly timestamp: Date;
  readonly parent: string | undefined;
  /** A value is a list if the event has its key more than once. */
  readonly attributes: Record<string, string | string[]>;
  /** The attribute `type`, if the event has it once. */
  readonly type: string | undefined;
  readonly number: number | undefined;
  /** In `consume`, the `start` that continues after this event. */
  readonly cursor: string | undefined;
  readonly data: Bytes;
  /** The data as UTF-8. Invalid bytes become U+FFFD. */
  readonly text: string;
  json<T = any>(): T;
}

/** A waiting timer, with the event that it will store. */
export interface Timer extends Omit<WeirEvent, "timestamp" | "number" | "cursor"> {
  readonly due: Date;
  /** The event will get a number. */
  readonly numbered: boolean;
  readonly ttl: number | undefined;
  /** The data is incomplete. A list has at most 1 KiB of it. */
  readonly cut: boolean;
}

export interface Job extends WeirEvent {
  /** 1 for the first delivery. */
  readonly attempt: number;
  /** Aborts with LeaseLost if the lease could not be kept, or `timeLimit` has passed. */
  readonly signal: AbortSignal;
  /** Reports the job as done. Throws LeaseLost if it will be delivered again. */
  ack(): Promise<void>;
  /** Reports the job as failed. It comes again after `delay`; by default, see `retryDelay`. */
  nack(options?: { reason?: string; delay?: number }): Promise<void>;
  /** Gives up a hopeless job: it is parked at once, whatever attempts it has left. */
  park(options?: { reason?: string }): Promise<void>;
  /**
   * Stores one reply, even if the job is delivered twice. It does not acknowledge the job. Its
   * attribute `correlation` is that of the job, or else the id that the job's producer got.
   * Throws BadRequest if the job's own subscription would get the reply.
   */
  reply(data?: Data, options?: ReplyOptions): Promise<Produced>;
}

/** A read that continues on any node. It begins with the loop, and can be iterated once. */
export interface Reader extends AsyncIterable<WeirEvent> {
  /** The `start` that continues after everything that the reader has handed out. */
  readonly cursor: string | undefined;
  /** Whether `onRestore` has moved its start back to the end of a backup. */
  readonly wasAhead: boolean;
  /** Yields the events in arrays, as they arrive. */
  batches(): AsyncGenerator<WeirEvent[], void>;
  toArray(): Promise<WeirEvent[]>;
}

/** An event of a batch that has its own namespace or options. */
export class NewEvent {
  constructor(data?: Data, options?: NewEventOptions);
  readonly data: Data | undefined;
  readonly options: NewEventOptions;
}

/** Events for a namespace, as a part of a transaction. With `expect`, they get numbers. */
export class Append {
  constructor(namespace: string, events: Iterable<Data | NewEvent>, options?: AppendOptions);
  readonly namespace: string;
  readonly events: readonly (Data | NewEvent)[];
  readonly expect: Expect | undefined;
  readonly delay: number | undefined;
  readonly at: Date | undefined;
}

/** A condition: the transaction is stored only if the namespace is at this version. */
export class Check {
  constructor(namespace: string, options: { expect: Expect });
  readonly namespace: string;
  readonly expect: Expect;
}

/** Removes a namespace's numbered events: all but the last `keep`, or those below `before`. */
export class Trim {
  constructor(namespace: string, options: { keep: number } | { before: number });
  readonly namespace: string;
  readonly keep: number | undefined;
  readonly before: number | undefined;
}

/** Cancels the namespace's timer with this id. If that is too late, the other parts go on. */
export class Cancel {
  constructor(namespace: string, timer: string);
  readonly namespace: string;
  readonly timer: string;
}

export type Part = Append | Check | Trim | Cancel;

/** A state that is computed from the numbered events of a namespace. */
export class Aggregate<State> {
  constructor(options: AggregateOptions<State>);
  readonly initial: () => State;
  readonly apply: (state: State, event: WeirEvent) => State;
  readonly name: string | undefined;
  readonly snapshots: Snapshots<State> | undefined;
}

/** Each name is one namespace, whatever a visitor's id has put into it. */
export interface DeriveOptions {
  produce?: string | readonly string[];
  read?: string | readonly string[];
  /** The same as `read`, because a derived token cannot use durable subscriptions. */
  consume?: string | readonly string[];
  trim?: string | readonly string[];
  /** These three take subtrees, which end in two stars. */
  produceSubtree?: string | readonly string[];
  readSubtree?: string | readonly string[];
  trimSubtree?: string | readonly string[];
  /** Allows names that look like patterns: they end as a subtree does, or have a backslash. */
  literal?: boolean;
  /** In milliseconds, at most 7 days. The default is 10 minutes. */
  lifetime?: number;
}

/**
 * Returns a short-lived token for HTTP, signed by `maker`, a token with the right `--delegate`. No
 * node is asked: nodes refuse the token when it is used, if the maker lacks one of its rights.
 */
export function deriveToken(maker: string, options: DeriveOptions): Promise<string>;

/** Returns the pattern that matches only this namespace. */
export function patternOf(namespace: string): string;

export class Weir {
  /** Takes the URLs of the nodes of one cluster. It connects when it is first used. */
  constructor(urls: string | readonly string[], options?: WeirOptions);

  /** Resolves when the event is on disk. If the answer is lost, it repeats and stores it once. */
  produce(namespace: string, data?: Data, options?: ProduceOptions): Promise<Produced>;
  /** Stores all events or none: at least 1, and at most 65,536 or 16 MiB. */
  produceBatch(
    namespace: string,
    events: Iterable<Data | NewEvent>,
    options?: ProduceOptions,
  ): Promise<Produced>;
  /**
   * Stores all parts or none. It is sent again until a node answers, and is stored once. An error
   * that concerns one part has its index in `part`.
   */
  transact(parts: readonly Part[], options?: TransactOptions): Promise<Committed>;
  /** Yields by due time the waiting timers whose namespace matches the pattern, or all. */
  timers(pattern?: string, options?: ReadOptions): AsyncGenerator<Timer, void>;
  /** Throws NotFound if no timer with this id is waiting. */
  timer(id: string, options?: ReadOptions): Promise<Timer>;
  /**
   * Resolves to true if the timer never fires, and to false if it has fired or is unknown. After an
   * error the timer may be cancelled. It is safe to call again.
   */
  cancelTimer(id: string, options?: Abortable): Promise<boolean>;
  /**
   * Appends the events that `decide` returns for the namespace's numbered events. If another
   * writer was faster, it calls `decide` again. Resolves to undefined if there is nothing to store.
   * If one of the numbers was removed, it throws Gone, unless `onGone` takes the notice: then
   * `decide` gets the remaining events.
   */
  update(
    namespace: string,
    decide: Decide<WeirEvent[]>,
    options?: UpdateOptions,
  ): Promise<Produced | undefined>;
  /**
   * Resolves to the current state of the namespace's numbered events. It throws Gone if events are
   * missing that no snapshot covers. It stores a snapshot if one is due.
   */
  load<State>(
    namespace: string,
    aggregate: Aggregate<State>,
    options?: LoadOptions,
  ): Promise<Loaded<State>>;
  /** Loads the aggregate, and appends the events that `decide` returns. Otherwise like `update`. */
  execute<State>(
    namespace: string,
    aggregate: Aggregate<State>,
    decide: Decide<State>,
    options?: DecideOptions,
  ): Promise<Produced | undefined>;
  /**
   * Stores the parts that `handler` returns for each matching event, exactly once. `position` is a
   * namespace in which only this processor and its copies record their progress.
   */
  process(
    position: string,
    patterns: string | readonly string[],
    handler: Handler,
    options?: ProcessOptions,
  ): Promise<void>;

  /**
   * Reads the events of the namespaces that match the glob patterns. In a pattern, `*`, `?`, `[`
   * and `\` are special: to read a name, pass `patternOf(name)`.
   */
  consume(patterns: string | readonly string[], options?: ConsumeOptions): Reader;
  /** Throws NotFound if the node does not have the event. */
  get(id: string, options?: ReadOptions): Promise<WeirEvent>;
  /** Resolves to the namespace's last event, or to undefined if it has no events. */
  last(namespace: string, options?: ReadOptions): Promise<WeirEvent | undefined>;
  /** Produces an event and resolves to its reply. Throws ErrorReply or NoReply. */
  request(namespace: string, data?: Data, options?: RequestOptions): Promise<WeirEvent>;

  /** Creates a durable subscription. Throws Conflict if it exists with other options. */
  subscribe(
    name: string,
    patterns: string | readonly string[],
    options?: SubscribeOptions,
  ): Promise<void>;
  /** Deletes a durable subscription, if it exists. */
  unsubscribe(name: string, options?: Abortable): Promise<void>;
  /**
   * Gives parked events back to this subscription only, and resolves to their number. `ids` names
   * parked events or their originals; without it, all are meant. It needs an administrator.
   */
  retry(name: string, ids?: readonly string[], options?: Abortable): Promise<number>;
  /** Drops parked events for good. Otherwise like `retry`. */
  discard(name: string, ids?: readonly string[], options?: Abortable): Promise<number>;
  /**
   * Yields the jobs of a subscription, and extends their leases. A job that is unsettled when the
   * loop moves on has failed.
   */
  work(name: string, options?: WorkOptions): AsyncGenerator<Job, void>;
  /** Runs `handler` for each job: if it returns, the job is done; if it throws, it has failed. */
  handle(name: string, handler: (job: Job) => unknown, options?: HandleOptions): Promise<void>;

  /** Yields in byte order the namespaces that match, or all that the token may read. */
  namespaces(
    pattern?: string,
    options?: Abortable & { after?: string },
  ): AsyncGenerator<Namespace, void>;
  /** Yields the durable subscriptions that the token may use. */
  subscriptions(options?: Abortable): AsyncGenerator<Subscription, void>;
  /** Resolves to a durable subscription with its lag and its consumers. Throws NotFound. */
  subscription(name: string, options?: Abortable): Promise<Subscription>;
  /** Changes the given options. The position, the leases and the jobs' attempts stay. */
  setSubscription(name: string, options: SubscriptionChange): Promise<Subscription>;
  /** Moves a durable subscription to a new start. */
  resetSubscription(name: string, options: ResetOptions): Promise<Subscription>;
  /** Yields the tokens by name; with `expired`, also those that have expired. */
  tokens(options?: Abortable & { expired?: boolean }): AsyncGenerator<Token, void>;
  /** Makes a token, which by default never expires. Throws Conflict if the name is taken. */
  addToken(name: string, options: RightsOptions & { expires?: Expiry }): Promise<NewToken>;
  /** Replaces all rights of a token, also for the clients that use it now. */
  setTokenRights(name: string, options: RightsOptions): Promise<Change>;
  setTokenExpiry(name: string, expires: Expiry, options?: Abortable): Promise<Change>;
  /** Makes a token useless for good. Throws NotFound. */
  removeToken(name: string, options?: Abortable): Promise<Change>;
  /** Resolves to all retention policies, or to those that match the namespace. */
  policies(namespace?: string, options?: Abortable): Promise<Policy[]>;
  /** Replaces the pattern's policy. All nodes then remove the events beyond it, for good. */
  setPolicy(pattern: string, options: PolicyOptions): Promise<Change>;
  /** Counts the events that `setPolicy` would remove now, and changes nothing. */
  previewPolicy(pattern: string, options: PolicyOptions): Promise<PolicyPreview>;
  /** Deletes the policy of exactly this pattern. Throws NotFound. */
  deletePolicy(pattern: string, options?: Abortable): Promise<Change>;
  /** Removes the events of this namespace, or its tree, for good. It needs an administrator. */
  erase(namespace: string, options?: EraseOptions): Promise<Erased>;

  /** Stores the content unless it is there, and resolves to its name, "sha256-...". */
  putBlob(content: BlobContent, options?: BlobOptions & { type?: string }): Promise<string>;
  /** Yields the content in pieces. Throws BadBlob instead of the last piece if it is wrong. */
  getBlob(name: string, options?: BlobOptions): AsyncGenerator<Bytes, void>;
}

export class WeirError extends Error {
  constructor(message: string, details?: object);
  /** The HTTP status, if a node has sent one. */
  readonly status: number | undefined;
  /** The node's name for the error, such as "invalid_glob". */
  readonly type: string | undefined;
  /** Tells apart some cases of one type, such as "unknown_token". */
  readonly detailCode: string | undefined;
  /** The index of the part of a transaction that is at fault, from 0. */
  readonly part: number | undefined;
  /** The namespace of that part, after a conflict. */
  readonly namespace: string | undefined;
}
export class BadRequest extends WeirError {
  /** Where a read can go on that began ahead of the backup that was restored. */
  readonly restoredCursor: string | undefined;
}
export class Denied extends WeirError {}
export class NotFound extends WeirError {}
/** Events were removed before they were read. */
export class Gone extends WeirError {
  /** The node cannot tell whether this reader has lost an event. */
  readonly maybe: boolean;
  /** The first missing number, after a read by number. */
  readonly firstNumber: number | undefined;
  /** The first number after the gap. Numbers before the gap may remain too. */
  readonly firstRemainingNumber: number | undefined;
}
export class Conflict extends WeirError {}
export class VersionConflict extends Conflict {
  /** The namespace's actual version. */
  readonly version: number;
  readonly expectation: "too_low" | "too_high";
}
export class LeaseLost extends Conflict {}
/** No node could serve the call in time. A produce has stored nothing. */
export class Unavailable extends WeirError {}
/** The events may have been stored. */
export class UnknownOutcome extends WeirError {
  /** If the produce had a key, repeat it with this key; with `local`, at the same node. */
  readonly key: string | undefined;
}
/** The events are stored, but on fewer nodes than `replicas`. */
export class NotReplicated extends WeirError {
  readonly produced: Produced;
}
export class NoReply extends WeirError {
  /** The id of the request, which a worker may still answer. */
  readonly id: string;
}
export class ErrorReply extends WeirError {
  readonly reply: WeirEvent;
}
/** A blob is incomplete or damaged, or its content changed during `putBlob`. */
export class BadBlob extends WeirError {}
/** If the handler of `handle` throws it, the job is parked at once, with its message. */
export class Park extends Error {}

export interface NodeOptions {
  /** The data directory. Without it, the data is temporary, and a random token protects it. */
  directory?: string;
  /** The keys of weir.yaml, such as `{ max_memory_mb: 64 }`. */
  settings?: Record<string, unknown>;
  /** Turns access on, which a directory remembers. */
  adminToken?: string;
  /** The path of weir-server. The default is that of the package weir-bin, or else PATH's. */
  program?: string;
}

/** The client of a child process. Further clients need its `url` and `token`. */
export interface LocalNode extends Weir {
  readonly url: string;
  readonly token: string | undefined;
  readonly pid: number;
  /** Stops the node and waits for its end. Rejects with a WeirError if the node has failed. */
  stop(): Promise<void>;
}

/**
 * Runs a node on a free loopback port, until `stop` or the end of this process. Rejects with a
 * WeirError that has the server's message if it does not start. Only for Node.js.
 */
export function startNode(options?: NodeOptions): Promise<LocalNode>;
