defmodule Weir.Exchange do
  @moduledoc false
  # One request at one node, provided that the node belongs to the client's cluster.
  #
  # A node names its cluster in each answer, and refuses a request that names another.
  #
  # Each write also names the client's last id there, so that any node keeps their order. A read of
  # events or timers names it too, so that any node first waits for the client's writes.

  alias Weir.{Cluster, Codec, Config, Error, HTTP, Token}

  # After these errors nothing is stored, and another node or a later attempt may succeed.
  @refusals for type <- ~w(no_leader shutting_down not_member disk_full slow out_of_reach),
                do: "urn:weir:" <> type
  @bad_certificate ~w(bad_certificate certificate_expired handshake_failure unknown_ca)a

  @typedoc """
  An `:error` is final. After `:lost`, the request may have had its effect. After `:refused` or
  `:busy` it has not, nor after `:hopeless`, which will not pass with time. `:throttled` is a
  refusal with the status 429, and has the pause that the answer asks for.
  """
  @type outcome ::
          {:ok, pos_integer(), map() | HTTP.t()}
          | {:error, Error.t()}
          | {:lost | :refused | :busy | :hopeless, term()}
          | {:throttled, non_neg_integer()}

  @doc """
  Uses and returns a checkout. `opts` has the limits `:connect` and `:silence`. With `:streams?`,
  success has the connection instead of the JSON, and the caller reads on.

  The second result has the `:status` of a whole answer, and the uuid of its `:node` or `nil`.
  """
  @spec run_at(map(), Config.t(), Token.t(), HTTP.request(), map()) :: {outcome(), map()}
  def run_at(given, config, token, request, opts) do
    call = opts |> Map.merge(given) |> Map.merge(%{config: config, token: token})
    on_connection(call, call.idle, request)
  catch
    kind, reason ->
      Cluster.checkin(config.name, nil, given.place)
      :erlang.raise(kind, reason, __STACKTRACE__)
  else
    {:answered, conn, body} ->
      Cluster.checkin(config.name, conn, given.place)
      {outcome(conn, Codec.decode(body)), %{status: conn.status, node: conn.headers["weir-node"]}}

    outcome ->
      Cluster.checkin(config.name, nil, given.place)
      {outcome, %{}}
  end

  defp on_connection(call, nil, request) do
    case HTTP.connect(call.node, call.config.ssl.(), call.connect[call.node.scheme]) do
      {:ok, conn} ->
        on_connection(call, conn, request)

      {:error, {:tls_alert, {alert, _}} = cause} when alert in @bad_certificate ->
        {:hopeless, cause}

      {:error, {:options, _may_be_secret}} ->
        {:hopeless, "the :ssl options are invalid"}

      {:error, cause} ->
        {:refused, cause}
    end
  end

  defp on_connection(call, conn, request) do
    case perform(call, conn, request) do
      {:streaming, conn} ->
        {:ok, conn.status, conn}

      {:answered, _conn, _body} = answered ->
        answered

      failure ->
        HTTP.close(conn)
        failure
    end
  end

  defp perform(call, conn, request) do
    last_id = if follows_writes?(request), do: call.last_id
    own = [{"If-Weir-Cluster", call.uuid}, {"Weir-Last-Id", last_id}, Token.header(call.token)]
    headers = own ++ request.headers
    heard = fn -> Cluster.heard(call.config.name, call.node) end

    with {:ok, conn} <- HTTP.start(conn, %{request | headers: headers}, call.silence, heard),
         found = if(request.path != "/livez", do: conn.headers["weir-cluster"]),
         checked = check_head(call, conn.status, found),
         newest = if(checked == :ok, do: conn.headers["weir-last-id"]),
         :ok <- Cluster.heard(call.config.name, call.node, newest),
         :ok <- checked,
         {:ok, body, conn} <- read_body(call, conn) do
      # The client has its own words for the warning about a read.
      warning = request.method == "POST" && conn.headers["weir-warning"]
      if warning, do: Cluster.warn_once(call.config.name, warning)
      {:answered, conn, body}
    else
      {:error, cause} -> {:lost, cause}
      {:unsent, cause} -> {:refused, cause}
      other -> other
    end
  end

  defp follows_writes?(%{method: "GET", path: path}),
    do: String.starts_with?(path, ["/events", "/timers"])

  defp follows_writes?(request), do: request.method == "POST"

  defp read_body(%{streams?: true}, %{status: 200} = conn), do: {:streaming, conn}

  defp read_body(_call, %{status: 429} = conn) do
    case Integer.parse(conn.headers["retry-after"] || "") do
      {seconds, ""} when seconds > 0 -> {:throttled, seconds * 1_000}
      _ -> {:throttled, 0}
    end
  end

  defp read_body(call, conn), do: HTTP.read_all(conn, call.silence)

  # A node that refuses the token may be foreign, so its cluster is not adopted. /livez checks
  # no token.
  defp check_head(_call, status, found) when found in [nil, "none"] or status in [401, 403, 421],
    do: :ok

  defp check_head(call, _status, found) do
    uuid = call.uuid || Cluster.adopt(call.config.name, found)
    if found == uuid, do: :ok, else: {:lost, foreign(found, uuid)}
  end

  defp foreign(found, uuid),
    do: "this node belongs to cluster #{found}, not to #{uuid}; check the addresses"

  defp outcome(%{status: status}, {:ok, answer}) when status < 300, do: {:ok, status, answer}
  defp outcome(%{status: status}, {:error, cause}) when status < 300, do: {:lost, cause}
  defp outcome(conn, {:error, _not_json}), do: outcome(conn, {:ok, %{}})

  defp outcome(%{status: status}, {:ok, problem}) do
    error = Error.from_problem(problem, status)

    cond do
      problem["type"] == "urn:weir:wrong_cluster" -> {:hopeless, error.message}
      problem["type"] == "urn:weir:busy" -> {:busy, error.message}
      problem["type"] == "urn:weir:unsettled" -> {:error, %{error | reason: :unknown_outcome}}
      problem["type"] in @refusals -> {:refused, error.message}
      status < 500 or status == 501 -> {:error, error}
      true -> {:lost, error.message}
    end
  end
end
