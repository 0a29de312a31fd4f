defmodule Weir.Attempts do
  @moduledoc false
  # The attempts at one request: decides whether it may be sent again, and for how long.

  require Logger

  alias Weir.{Cluster, Config, Error, Exchange, HTTP, Token}

  @silence_ms_max 10_000
  @pause_ms_max 1_000

  # `:doubt?` says that an attempt may have had its effect. `:denials` has the statuses with which
  # the current node has refused a token.
  defstruct [
    :config,
    :budget,
    :deadline,
    :silence,
    :once?,
    :streams?,
    count: 0,
    failures: %{},
    denials: [],
    doubt?: false
  ]

  @type t :: %__MODULE__{}

  @doc """
  Begins attempts that end after `:timeout`. The node may hold its answer back for `:wait`
  milliseconds on purpose. With `:once?`, a request is not repeated after a lost answer.
  """
  @spec new(Config.t(), keyword()) :: t()
  def new(config, opts \\ []) do
    timeout = opts[:timeout] || config.timeout
    wait = opts[:wait] || 0
    once? = opts[:once?] == true

    silence =
      if once?, do: timeout, else: min(div(min(timeout, config.timeout), 2), @silence_ms_max)

    reset(%__MODULE__{
      config: config,
      budget: add(timeout, wait),
      silence: silence + wait,
      once?: once?,
      streams?: opts[:streams?] == true
    })
  end

  @spec reset(t()) :: t()
  def reset(attempts),
    do: %{attempts | deadline: add(attempts.budget, now()), count: 0, failures: %{}}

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
    with {:ok, token} <- Token.fetch(config, refused) do
      case Exchange.run(config, token, request, attempts.silence, attempts.streams?) do
        {_node, {:ok, _status, _answer} = success} -> {success, attempts}
        {_node, {:error, error}} -> after_error(attempts, request, token, error)
        {node, failure} -> after_failure(attempts, request, node, failure)
      end
    else
      error -> {error, attempts}
    end
  end

  # A token that expires during a request gets 403, and only the repeat gets 401. Repeats do not
  # wait for events, or the fresh token could expire too and pass for a refused one.
  defp after_error(attempts, request, token, %Error{status: status} = error) do
    may_have_expired? = status == 401 or (status == 403 and not attempts.once?)

    if attempts.config.renews? and may_have_expired? and status not in attempts.denials do
      request = %{request | query: Keyword.delete(request.query, :wait)}

      run(
        %{attempts | denials: [status | attempts.denials]},
        request,
        if(status == 401, do: token)
      )
    else
      {{:error, error}, attempts}
    end
  end

  defp after_failure(attempts, request, node, {kind, _cause} = failure) do
    attempts = %{attempts | doubt?: attempts.doubt? or kind == :lost}

    case failed(attempts, node, failure) do
      {:ok, attempts} -> run(attempts, request)
      error -> {error, attempts}
    end
  end

  @doc "Moves on to the next node, after a pause if all have failed, or gives up."
  @spec failed(t(), URI.t(), {atom(), term()}) :: Weir.result(t())
  def failed(%{config: config} = attempts, node, {_kind, cause} = failure) do
    if !attempts.failures[node],
      do: Logger.warning("weir: #{node} has failed: #{describe(cause)}")

    Cluster.leave(config.name, node)
    failures = Map.put(attempts.failures, node, failure)
    left = add(attempts.deadline, -now())
    hopeless? = Enum.all?(config.nodes, &match?({:hopeless, _}, failures[&1]))

    if left <= 0 or hopeless? or (attempts.once? and attempts.doubt?) do
      causes =
        Enum.map_join(failures, "; ", fn {node, {_, why}} -> "#{node}: #{describe(why)}" end)

      {:error,
       %Error{reason: :unavailable, message: "no node has served the request (#{causes})"}}
    else
      Process.sleep(min(pause(attempts.count + 1, length(config.nodes)), left))
      {:ok, %{attempts | count: attempts.count + 1, failures: failures, denials: []}}
    end
  end

  defp pause(count, nodes) when rem(count, nodes) != 0, do: 0

  defp pause(count, nodes) do
    longest = min(25 * 2 ** min(div(count, nodes), 10), @pause_ms_max)
    Enum.random(div(longest, 2)..longest)
  end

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
