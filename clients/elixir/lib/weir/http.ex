defmodule Weir.HTTP do
  @moduledoc false
  # HTTP/1.1 on a passive socket, which sends no messages and closes when its process exits.
  # `:httpc` would not do: it repeats some requests by itself, which could store events twice.

  @piece_bytes 65_536
  # Until then, the system's buffers may be all that takes an upload.
  @progress_after_ms 1_000
  @head_bytes_max 65_536
  @body_bytes_max 512 * 1024 * 1024
  @socket_options [mode: :binary, active: false, nodelay: true, buffer: 65_536, linger: {true, 0}]

  # `:erlang.decode_packet/3` capitalises each name, and makes atoms of the standard ones.
  @needed_headers Map.new(
                    ~w(Connection Content-Length Retry-After Transfer-Encoding)a ++
                      ~w(Weir-Cluster Weir-Last-Id Weir-Node Weir-Warning),
                    &{&1, String.downcase("#{&1}")}
                  )

  # `:body` says which part of the answer comes next.
  # A connection that is `:lent?` belongs to `Weir.Cluster`, although a caller uses it.
  defstruct [
    :node,
    :transport,
    :socket,
    :status,
    :send_timeout,
    headers: %{},
    buffer: "",
    body: :done,
    keep_alive?: false,
    lent?: false
  ]

  @type t :: %__MODULE__{}
  @type failure :: {:error, term()}

  @typedoc "In `:query`, a list repeats a parameter, and `nil` and `false` leave it out."
  @type request :: %{
          method: String.t(),
          path: String.t(),
          query: keyword(),
          headers: [{String.t(), String.t() | nil}],
          body: iodata()
        }

  @spec request(String.t(), String.t(), keyword(), iodata(), list()) :: request()
  def request(method, path, query \\ [], body \\ "", headers \\ []),
    do: %{method: method, path: path, query: query, body: body, headers: headers}

  @spec escape(String.Chars.t()) :: String.t()
  def escape(value), do: URI.encode(to_string(value), &URI.char_unreserved?/1)

  @spec connect(URI.t(), keyword(), timeout()) :: {:ok, t()} | failure()
  def connect(node, ssl, timeout) do
    name = String.to_charlist(node.host)

    host =
      case :inet.parse_address(name) do
        {:ok, address} -> address
        {:error, _} -> name
      end

    {transport, options} =
      if node.scheme == "https", do: {:ssl, Weir.TLS.options(ssl, host)}, else: {:gen_tcp, []}

    options = @socket_options ++ options
    open = &transport.connect(host, node.port, &1 ++ options, timeout)
    result = with {:error, :nxdomain} <- open.([]), do: open.([:inet6])

    with {:ok, socket} <- result,
         do: {:ok, %__MODULE__{node: node, transport: transport, socket: socket}}
  end

  @spec close(t()) :: :ok
  def close(conn) do
    conn.transport.close(conn.socket)
    :ok
  end

  @doc "Tells whether the last answer was read to its end, and allows another request."
  @spec reusable?(t()) :: boolean()
  def reusable?(conn), do: match?(%{body: :done, buffer: "", keep_alive?: true}, conn)

  @doc "Tells whether the node has neither sent anything nor closed since the last answer."
  @spec quiet?(t()) :: boolean()
  def quiet?(conn), do: recv(conn, 0) == {:error, :timeout}

  @spec give_away(t(), pid()) :: :ok | failure()
  def give_away(conn, pid), do: conn.transport.controlling_process(conn.socket, pid)

  @doc """
  Sends a request, and reads the head of the answer. `timeout` limits each silence. `on_progress`
  is called while a long upload advances. After `:unsent`, the node has not got the request.
  """
  @spec start(t(), request(), non_neg_integer(), (() -> term())) ::
          {:ok, t()} | failure() | {:unsent, term()}
  def start(conn, request, timeout, on_progress \\ fn -> :ok end) do
    body = IO.iodata_to_binary(request.body)
    {first, rest} = split_piece(body)
    if conn.send_timeout != timeout, do: limit_sending(conn, timeout)
    conn = %{conn | send_timeout: timeout}

    case conn.transport.send(conn.socket, [encode(conn.node, request), first]) do
      :ok ->
        conn |> upload(rest, now() + @progress_after_ms, on_progress) |> answer(conn, timeout)

      # `:ssl` may also report an error after it has written.
      {:error, cause} when cause != :timeout and conn.transport == :gen_tcp ->
        {:unsent, cause}

      failure ->
        answer(failure, conn, timeout)
    end
  end

  defp limit_sending(%{transport: :ssl} = conn, ms),
    do: :ssl.setopts(conn.socket, send_timeout: ms)

  defp limit_sending(%{transport: :gen_tcp} = conn, ms),
    do: :inet.setopts(conn.socket, send_timeout: ms)

  defp limit_sending(_conn, _ms), do: :ok

  defp upload(_conn, "", _proven_at, _on_progress), do: :ok

  defp upload(conn, body, proven_at, on_progress) do
    {piece, rest} = split_piece(body)

    with :ok <- conn.transport.send(conn.socket, piece) do
      if now() > proven_at, do: on_progress.()
      upload(conn, rest, proven_at, on_progress)
    end
  end

  defp split_piece(body), do: :erlang.split_binary(body, min(byte_size(body), @piece_bytes))

  defp answer(:ok, conn, timeout), do: read_head(conn, timeout)

  # A node that refuses a large body may answer before it has all of it.
  defp answer({:error, cause}, conn, timeout) do
    with {:ok, conn} <- read_head(conn, if(cause == :timeout, do: 0, else: timeout)),
         do: {:ok, %{conn | keep_alive?: false}}
  end

  defp now, do: System.monotonic_time(:millisecond)

  defp encode(node, request) do
    host = if node.host =~ ":", do: "[#{node.host}]", else: node.host

    own = [
      {"Host", "#{host}:#{node.port}"},
      {"Content-Length", "#{IO.iodata_length(request.body)}"}
    ]

    headers = for {name, value} <- own ++ request.headers, value, do: [name, ": ", value, "\r\n"]

    parameters =
      for {name, values} <- request.query, value <- List.wrap(values), value != false do
        [String.replace(Atom.to_string(name), "_", "-"), ?=, escape(value)]
      end

    query = if parameters == [], do: [], else: [?? | Enum.intersperse(parameters, ?&)]
    target = [String.trim_trailing(node.path || "", "/"), request.path, query]
    [request.method, " ", target, " HTTP/1.1\r\n", headers, "\r\n"]
  end

  defp read_head(conn, timeout) do
    with {:ok, head, conn} <- read_until(conn, "\r\n\r\n", timeout) do
      case :erlang.decode_packet(:http_bin, head <> "\r\n\r\n", []) do
        {:ok, {:http_response, _version, status, _}, _lines} when status < 200 ->
          read_head(conn, timeout)

        {:ok, {:http_response, version, status, _}, lines} ->
          headers = parse_headers(lines, %{})
          keep_alive? = version == {1, 1} and not ((headers["connection"] || "") =~ "close")

          {:ok,
           %{
             conn
             | status: status,
               headers: headers,
               body: framing(status, headers),
               keep_alive?: keep_alive?
           }}

        _ ->
          {:error, "the answer is not HTTP"}
      end
    end
  end

  defp parse_headers(lines, headers) do
    case :erlang.decode_packet(:httph_bin, lines, []) do
      {:ok, {:http_header, _, name, _, value}, rest} when is_map_key(@needed_headers, name) ->
        value = String.trim(value)
        value = if is_atom(name), do: String.downcase(value, :ascii), else: value
        parse_headers(rest, Map.put(headers, @needed_headers[name], value))

      {:ok, _other, rest} ->
        parse_headers(rest, headers)

      _end ->
        headers
    end
  end

  defp framing(204, _headers), do: :done
  defp framing(_status, %{"transfer-encoding" => "chunked"}), do: :chunk_size

  defp framing(_status, headers) do
    case Integer.parse(headers["content-length"] || "") do
      {size, ""} when size >= 0 -> {:bytes, size, :done}
      _ -> :until_close
    end
  end

  @doc "Returns the next bytes of the body."
  @spec read(t(), timeout()) :: {:ok, binary(), t()} | {:done, t()} | failure()
  def read(%{body: :done} = conn, _timeout), do: {:done, conn}
  def read(%{body: {:bytes, 0, next}} = conn, timeout), do: read(%{conn | body: next}, timeout)

  def read(%{buffer: ""} = conn, timeout) do
    case recv(conn, timeout) do
      {:ok, bytes} -> read(%{conn | buffer: bytes}, timeout)
      {:error, :closed} when conn.body == :until_close -> {:done, conn}
      failure -> failure
    end
  end

  def read(%{body: :until_close} = conn, _timeout), do: {:ok, conn.buffer, %{conn | buffer: ""}}

  def read(%{body: {:bytes, left, next}} = conn, _timeout) do
    {piece, rest} = :erlang.split_binary(conn.buffer, min(left, byte_size(conn.buffer)))
    {:ok, piece, %{conn | buffer: rest, body: {:bytes, left - byte_size(piece), next}}}
  end

  def read(conn, timeout) do
    with {:ok, line, conn} <- read_until(conn, "\r\n", timeout) do
      case {conn.body, line, Integer.parse(line, 16)} do
        {:chunk_size, _, {0, _}} ->
          read(%{conn | body: :trailer}, timeout)

        {:chunk_size, _, {size, _}} when size > 0 ->
          read(%{conn | body: {:bytes, size, :chunk_end}}, timeout)

        {:chunk_end, "", _} ->
          read(%{conn | body: :chunk_size}, timeout)

        {:trailer, "", _} ->
          {:done, %{conn | body: :done}}

        {:trailer, _, _} ->
          read(conn, timeout)

        _ ->
          {:error, "the answer has a malformed chunk"}
      end
    end
  end

  @spec read_all(t(), timeout(), binary()) :: {:ok, binary(), t()} | failure()
  def read_all(conn, timeout, body \\ "") do
    with {:ok, piece, conn} <- read(conn, timeout),
         {:ok, body} <- append(body, piece) do
      read_all(conn, timeout, body)
    else
      {:done, conn} -> {:ok, body, conn}
      failure -> failure
    end
  end

  @doc "Joins pieces of an answer, up to a size that even the largest escaped event stays below."
  @spec append(binary(), binary()) :: {:ok, binary()} | failure()
  def append(text, _piece) when byte_size(text) > @body_bytes_max,
    do: {:error, "the answer is too large"}

  def append(text, piece), do: {:ok, text <> piece}

  defp read_until(conn, ending, timeout) do
    case :binary.split(conn.buffer, ending) do
      [text, rest] ->
        {:ok, text, %{conn | buffer: rest}}

      [text] when byte_size(text) > @head_bytes_max ->
        {:error, "the answer is not HTTP"}

      [text] ->
        with {:ok, more} <- recv(conn, timeout),
             do: read_until(%{conn | buffer: text <> more}, ending, timeout)
    end
  end

  defp recv(conn, timeout), do: conn.transport.recv(conn.socket, 0, timeout)
end
