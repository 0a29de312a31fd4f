defmodule Weir.Attempts do
  @moduledoc false
  # The attempts at one request: decides whether it may be sent again, and for how long.

  require Logger

  alias Weir.{Cluster, Config, Error, Exchange, HTTP, SharedRequest, Tag, Token}

  @first_connect_ms_max 3_000
  @retry_after_ms_max 10_000
  @pause_ms_max 1_000
  @settle_ms 10_000
  @repeat_ms_min 1_000
  # After these statuses, a further repeat would be refused too.
  @lasting_statuses [400, 401, 403, 413, 501]
  @upload_bytes_per_ms 16
  @token_failures_per_warning 10

  # `:doubt?` says that an attempt may have had its effect. `:denials` has the statuses with which
  # the current node has refused a token. `:timeouts` counts the timeouts in a row.
  # `:quiet?` says that another caller logs the failure of this attempt. `:next` is the node of the
  # next repeat, and `:suspect` that of the first attempt in doubt.
  defstruct [
    :config,
    :budget,
    :deadline,
    :first_silence,
    :silence,
    :wait,
    :upload_ms,
    :lease?,
    :once?,
    :streams?,
    :share,
    :replaces?,
    :quiet?,
    :tag,
    :next,
    :suspect,
    count: 0,
    timeouts: 0,
    retry_after: 0,
    token_failures: 0,
    failures: %{},
    denials: [],
    doubt?: false
  ]

  @type t :: %__MODULE__{}

  @doc """
  Begins attempts that end after `:timeout`. The node may hold its answer back for `:wait`
  milliseconds on purpose. With `:once?`, a request is not repeated after a lost answer,
  unless it is `:tagged?`.
  `:bytes` is the size of its body. With `:lease?`, it needs no place in the pool, and outlasts
  failures of the token function. With `:replaces?`, an abandoned request has the same name.
  `:share` is a function that returns the event for a shared request, or `nil`.
  """
  @spec new(Config.t(), keyword()) :: t()
  def new(config, opts \\ []) do
    timeout = opts[:timeout] || config.timeout
    wait = opts[:wait] || 0
    silence = Config.silence(config, timeout)
    # The end of an upload waits unseen in the system's buffers, so it gets time by its size.
    upload_ms = min(div(opts[:bytes] || 0, @upload_bytes_per_ms), silence)

    reset(%__MODULE__{
      config: config,
      budget: add(timeout, wait + upload_ms),
      upload_ms: upload_ms,
      first_silence: silence,
      wait: wait,
      lease?: opts[:lease?] == true,
      once?: opts[:once?] == true,
      streams?: opts[:streams?] == true,
      replaces?: opts[:replaces?] == true,
      tag: if(opts[:tagged?], do: %Tag{}),
      share: opts[:share]
    })
  end

  @spec reset(t()) :: t()
  def reset(attempts) do
    %{
      attempts
      | deadline: add(attempts.budget, now()),
        silence: attempts.first_silence,
        count: 0,
        timeouts: 0,
        token_failures: 0,
        failures: %{}
    }
  end

  @doc "Sends a request that is safe to repeat, and returns its JSON."
  @spec call(Config.t(), HTTP.request(), keyword()) :: Weir.result(map())
  def call(config, request, opts \\ []) do
    case run(new(config, opts), request) do
      {{:ok, _status, answer}, _attempts} -> {:ok, answer}
      {error, _attempts} -> error
    end
  end

  @spec run(t(), HTTP.request(), Token.t()) ::
          {{:ok, pos_integer(), map() | HTTP.t()} | {:error, Error.t()}, t()}
  def run(%{config: config} = attempts, request, refused \\ nil) do
    patient? = attempts.lease? or attempts.budget == :infinity

    case Token.fetch(
           config,
           refused,
           if(patient?, do: max(left(attempts), 1), else: config.timeout)
         ) do
      {:ok, token} -> exchange(attempts, request, token)
      {:error, error} when patient? -> after_token_failure(attempts, request, error)
      error -> {error, attempts}
    end
  end

  defp exchange(%{config: config} = attempts, request, token) do
    case Cluster.checkout(config.name, kind(attempts, request), attempts.deadline) do
      {:ok, given} ->
        {outcome, attempts} = attempt(attempts, given, request, token)
        continue(attempts, request, token, given.node, outcome)

      :crowded ->
        share(attempts, request, token, attempts.share.())

      :full ->
        full(attempts, "all #{config.max_connections} connections were busy")
    end
  end

  @doc "Makes one attempt with a checkout."
  @spec attempt(t(), map(), HTTP.request(), Token.t()) :: {Exchange.outcome() | :again, t()}
  def attempt(%{tag: nil} = attempts, given, request, token) do
    limits = limits(attempts)
    limits = if attempts.once?, do: %{limits | silence: limits.patience}, else: limits
    {outcome, _answer} = Exchange.run_at(given, attempts.config, token, request, limits)
    {outcome, attempts}
  end

  def attempt(%{config: config, deadline: deadline} = attempts, given, request, token) do
    {outcome, tag} = Tag.run_at(attempts.tag, given, config, token, request, limits(attempts))
    deadline = if Tag.repeat?(tag), do: min(deadline, now() + @settle_ms), else: deadline
    {outcome, %{attempts | tag: tag, deadline: deadline}}
  end

  @doc "Goes on after an attempt at this node, and returns like `run/3`."
  @spec continue(t(), HTTP.request(), Token.t(), URI.t(), Exchange.outcome() | :again) ::
          {Exchange.outcome(), t()}
  def continue(attempts, request, token, node, outcome) do
    case outcome do
      {:ok, _status, _answer} -> {outcome, attempts}
      :again -> exchange(attempts, request, token)
      {:error, %Error{reason: :unknown_outcome}} -> {outcome, note_doubt(attempts, node)}
      {:error, error} -> after_error(%{attempts | share: nil}, request, token, node, error)
      failure -> after_failure(attempts, request, node, failure)
    end
  end

  defp note_doubt(attempts, node),
    do: %{attempts | doubt?: true, suspect: attempts.suspect || node}

  defp share(attempts, request, token, nil),
    do: exchange(%{attempts | share: nil}, request, token)

  defp share(%{config: config} = attempts, request, token, event) do
    case Cluster.share(config.name, Map.put(event, :token, token), attempts.deadline) do
      {_node, {:ok, status, first}, index} ->
        {{:ok, status, SharedRequest.answer(first, index)}, attempts}

      {_node, {:unknown, error}, _index} ->
        {{:error, error}, %{attempts | doubt?: true}}

      {_node, :again, _index} ->
        run(attempts, request)

      # Nothing is stored, perhaps because of another caller's event.
      {_node, {:error, _error}, _index} ->
        run(%{attempts | share: nil}, request)

      {node, failure, index} ->
        after_failure(%{attempts | quiet?: index > 0}, request, node, failure)

      :full ->
        full(attempts, "earlier requests had no answer for the whole :timeout")
    end
  end

  defp full(attempts, cause),
    do: {unavailable(attempts.failures, [cause <> ": see :max_connections"]), attempts}

  defp kind(attempts, request) do
    cond do
      # A repeat in the pool would hold up other calls.
      Tag.repeat?(attempts.tag) -> {:repeat, attempts.next}
      attempts.wait > 0 or attempts.budget == :infinity or request.query[:wait_for] -> :held
      attempts.lease? -> :lease
      attempts.streams? -> :streamed
      attempts.share -> :slot
      true -> :pooled
    end
  end

  defp limits(%{config: config, silence: silence} = attempts) do
    # A repeat gets only its share of the time, so that silent nodes leave some for the others.
    most =
      if Tag.repeat?(attempts.tag),
        do: max(div(left(attempts), length(config.nodes)), @repeat_ms_min),
        else: silence

    silence = min(silence, most)

    # Only in the first round may another node be the faster choice. `:ssl` has one time limit for
    # connecting and for its handshake.
    hurry? = length(config.nodes) > max(attempts.count, 1)
    plain = if hurry?, do: min(silence, @first_connect_ms_max), else: silence

    %{
      connect: %{"http" => plain, "https" => silence},
      silence: silence + attempts.wait + attempts.upload_ms,
      # Without a second attempt, there is nothing to save time for.
      patience: attempts.budget,
      # A slow node gets the time that the repeats do not need.
      spare: add(left(attempts), -@settle_ms),
      streams?: attempts.streams?
    }
  end

  defp after_token_failure(%{token_failures: count} = attempts, request, error) do
    error = Token.without_cause(error)

    if left(attempts) > 0 do
      if rem(count, @token_failures_per_warning) == 0,
        do: Logger.warning("weir: #{error.message}, and is called again")

      Process.sleep(min(backoff(count + 1), max(left(attempts), 0)))
      run(%{attempts | token_failures: count + 1}, request)
    else
      {{:error, error}, attempts}
    end
  end

  # A token that expires during a request gets 403, and only the repeat gets 401. Repeats do not
  # wait for events, or the fresh token could expire too and pass for a refused one.
  defp after_error(attempts, request, token, node, %Error{status: status} = error) do
    may_have_expired? = status == 401 or (status == 403 and repeatable?(attempts))

    cond do
      attempts.config.renews? and may_have_expired? and status not in attempts.denials ->
        request = %{request | query: Keyword.delete(request.query, :wait)}
        attempts = %{attempts | denials: [status | attempts.denials]}
        run(attempts, request, if(status == 401, do: token))

      # The refusal of a repeat says nothing about the earlier attempts.
      Tag.repeat?(attempts.tag) and status not in @lasting_statuses ->
        after_failure(attempts, request, node, {:refused, error.message})

      true ->
        {{:error, error}, attempts}
    end
  end

  defp repeatable?(attempts), do: not attempts.once? or Tag.repeat?(attempts.tag)

  # The abandoned request has another connection, so the node may read it last. The node then
  # takes it for the repeat, and refuses this request.
  defp after_failure(%{replaces?: true} = attempts, request, _node, {:busy, _cause}),
    do: run(%{attempts | replaces?: false}, request)

  defp after_failure(attempts, request, node, {kind, _cause} = failure) do
    share = if kind in [:busy, :throttled], do: attempts.share
    attempts = if kind == :lost, do: note_doubt(attempts, node), else: attempts

    case failed(%{attempts | share: share}, node, failure) do
      {:ok, attempts} -> run(%{attempts | quiet?: false}, request)
      error -> {error, attempts}
    end
  end

  @doc "Moves on to the next node, after a pause if all have failed, or gives up."
  @spec failed(t(), URI.t(), {atom(), term()}) :: Weir.result(t())
  def failed(attempts, node, {:throttled, ms}) do
    retry_after = max(attempts.retry_after, min(ms, @retry_after_ms_max))
    failure = {:refused, "HTTP status 429, too many requests"}
    failed(%{attempts | retry_after: retry_after}, node, failure)
  end

  def failed(%{config: config} = attempts, node, {_kind, cause} = failure) do
    if attempts.failures[node] != failure and !attempts.quiet?,
      do: Logger.warning("weir: #{node} has failed: #{describe(cause)}")

    # Repeats take their own turns, or they would lead other calls back to the failed node.
    if !attempts.next, do: Cluster.leave(config.name, node)
    failures = Map.put(attempts.failures, node, failure)
    hopeless? = Enum.all?(config.nodes, &match?({:hopeless, _}, failures[&1]))

    if left(attempts) <= 0 or hopeless? or (attempts.doubt? and not repeatable?(attempts)) do
      unavailable(failures, [])
    else
      attempts = %{attempts | count: attempts.count + 1, failures: failures, denials: []}
      next = if Tag.repeat?(attempts.tag), do: repeat_at(attempts, node, cause)
      {:ok, %{attempts | next: next} |> count_timeout(cause) |> pause()}
    end
  end

  # The first repeat stays unless the node is silent, because it needs no other node there.
  defp repeat_at(%{next: nil}, node, cause) when cause != :timeout, do: node

  defp repeat_at(%{config: %{nodes: nodes}}, node, _cause),
    do: Enum.at(nodes, Enum.find_index(nodes, &(&1 == node)) + 1, hd(nodes))

  defp unavailable(failures, others) do
    causes = for {node, {_, why}} <- failures, do: "#{node}: #{describe(why)}"
    message = "no node has served the request (#{Enum.join(others ++ causes, "; ")})"
    {:error, %Error{reason: :unavailable, message: message}}
  end

  # If all nodes time out, the network may just be slow.
  defp count_timeout(%{config: config} = attempts, :timeout) do
    if attempts.timeouts + 1 == length(config.nodes),
      do: %{attempts | timeouts: 0, silence: min(2 * attempts.silence, config.timeout)},
      else: %{attempts | timeouts: attempts.timeouts + 1}
  end

  defp count_timeout(attempts, _cause), do: %{attempts | timeouts: 0}

  defp pause(attempts) when rem(attempts.count, length(attempts.config.nodes)) != 0, do: attempts

  defp pause(attempts) do
    ms = max(backoff(div(attempts.count, length(attempts.config.nodes))), attempts.retry_after)
    Process.sleep(min(ms, max(left(attempts), 0)))
    %{attempts | retry_after: 0}
  end

  defp backoff(round) do
    longest = min(25 * 2 ** min(round, 10), @pause_ms_max)
    Enum.random(div(longest, 2)..longest)
  end

  defp left(attempts), do: add(attempts.deadline, -now())

  defp describe(text) when is_binary(text), do: text
  defp describe(:timeout), do: "timed out"
  defp describe(:closed), do: "the connection ended before the answer was complete"

  defp describe({:tls_alert, {_, text}}),
    do: "#{String.replace(to_string(text), "\n", "")}; check the certificate and :ssl"

  defp describe(reason), do: to_string(:ssl.format_error(reason))

  defp add(:infinity, _ms), do: :infinity
  defp add(time, ms), do: time + ms

  defp now, do: System.monotonic_time(:millisecond)
end
