defmodule Weir.Reader do
  @moduledoc false
  # A read that continues from its cursor, or from its next number, when an answer is cut off.
  # It takes bytes from the socket only on demand, so a slow consumer slows the node down.

  alias Weir.{Attempts, Cluster, Codec, Error, HTTP, Mark, Search}

  @parameters ~w(follow from last from_number latest before parent
                 order wait_for linearizable)a
  @options ~w(from_id since until limit attributes any_attributes)a ++
             [marks: false, on_gone: :fail, on_restore: :fail, on_plain: :warn]
  @marks %{"caught-up" => :caught_up, "heartbeat" => :heartbeat, "end" => :end}
  @filters [:latest, :attributes, :any_attributes, :parent]
  @starts [:from, :since, :last]

  # `:told` has the numbers of the last notice. `:behind?` says that a read has resumed by number,
  # so that its marks may lie before the events that it has already emitted.
  defstruct [
    :query,
    :opts,
    :attempts,
    :heartbeat,
    :conn,
    :left,
    :cursor,
    :counts?,
    :next_number,
    :search,
    lines: [],
    partial: "",
    told: [],
    advanced?: false,
    behind?: false,
    done?: false
  ]

  @spec stream(Weir.client(), Weir.patterns(), keyword()) :: Enumerable.t()
  def stream(client, patterns, opts) do
    opts = opts |> Keyword.validate!(@parameters ++ @options) |> Codec.start()

    for key <- [:on_gone, :on_restore], opts[key] not in [:fail, :continue] do
      raise ArgumentError, "#{inspect(key)} must be :fail or :continue"
    end

    query = [
      namespace: Codec.patterns(patterns),
      since: Codec.time(opts[:since]),
      until: Codec.time(opts[:until]),
      attr: Codec.conditions(opts[:attributes]),
      attr_any: Codec.attr_any(opts[:any_attributes]),
      on_gone: opts[:on_gone] == :continue && :continue,
      cursors: true
    ]

    query = query ++ Keyword.take(opts, @parameters)
    Stream.resource(fn -> new(Cluster.config(client), query, opts) end, &next/1, &disconnect/1)
  end

  @spec read(Weir.client(), Weir.patterns(), keyword()) :: Weir.result([Weir.item()])
  def read(client, patterns, opts) do
    {:ok, client |> stream(patterns, opts) |> Enum.to_list()}
  rescue
    error in Error -> {:error, error}
  end

  defp new(config, query, opts) do
    Enum.each(Codec.contradictions(opts[:attributes]), &Cluster.warn_once(config.name, &1))
    attempts = Attempts.new(config, streams?: true, timeout: opts[:follow] && :infinity)
    # Heartbeats tell a quiet node from a dead one.
    heartbeat = if opts[:follow], do: max(div(attempts.silence, 4), 100)
    # A number tells a node exactly what was read, so it is the better place to resume from.
    counts? = opts[:from_number] && !Enum.any?(@filters, &opts[&1])
    # A resumed read of the last events must not go on to newer ones.
    limits = Enum.filter([opts[:limit], !opts[:follow] && opts[:last]], & &1)

    %__MODULE__{
      query: [heartbeat: Codec.duration(heartbeat)] ++ query,
      opts: Map.new(opts),
      attempts: attempts,
      heartbeat: heartbeat || 0,
      left: Enum.min(limits, fn -> nil end),
      counts?: counts?,
      next_number: if(counts? && !Enum.any?(@starts, &opts[&1]), do: opts[:from_number])
    }
  end

  defp next(%{done?: true} = reader), do: {:halt, reader}
  defp next(%{conn: nil, left: 0} = reader), do: {:halt, reader}
  defp next(%{conn: nil} = reader), do: connect(reader)

  defp next(%{lines: [line | lines]} = reader) do
    # Without the copy, an event that the caller keeps would hold on to the whole buffer.
    case Codec.decode(:binary.copy(line)) do
      {:ok, fields} -> take(%{reader | lines: lines}, fields)
      {:error, cause} -> resume(reader, cause)
    end
  end

  defp next(reader) do
    with {:ok, piece, conn} <- HTTP.read(reader.conn, reader.attempts.silence + reader.heartbeat),
         :ok <- Cluster.heard(reader.attempts.config.name, conn.node),
         [first | others] = :binary.split(piece, "\n", [:global]),
         {:ok, first} <- HTTP.append(reader.partial, first) do
      {partial, lines} = List.pop_at([first | others], -1)
      {[], %{reader | conn: conn, lines: lines, partial: partial}}
    else
      {:done, _conn} -> resume(reader, "the answer ended without its last line")
      {:error, cause} -> resume(reader, cause)
    end
  end

  defp connect(reader) do
    behind? = reader.next_number not in [nil, reader.query[:from_number]]
    # Only the end of an answer tells of plain events, so a resumed history passes all again.
    from = if behind? and is_exception(reader.opts.on_plain), do: [from: "@"], else: []
    request = HTTP.request("GET", "/events", [limit: reader.left] ++ from ++ query(reader))

    case Attempts.run(reader.attempts, request) do
      {{:ok, _status, %HTTP{} = conn}, attempts} ->
        {[], %{reader | conn: conn, attempts: attempts, behind?: behind?}}

      {{:error, %Error{problem: %{"restored_cursor" => cursor}} = error}, _attempts} ->
        restore(reader, cursor, error)

      {{:error, error}, _attempts} ->
        raise error
    end
  end

  defp query(%{next_number: nil, cursor: nil} = reader), do: reader.query

  defp query(%{next_number: nil} = reader),
    do: [from: reader.cursor] ++ Keyword.drop(reader.query, @starts)

  defp query(reader),
    do: [from_number: reader.next_number] ++ Keyword.drop(reader.query, [:from_number | @starts])

  defp restore(%{opts: %{on_restore: :continue}} = reader, cursor, _error)
       when cursor != reader.cursor do
    warn(reader, "is ahead of a restored backup, and may have seen events that are lost")
    emit_mark(%{reader | cursor: cursor}, :restored)
  end

  defp restore(_reader, _cursor, error),
    do: raise(%{error | message: error.message <> "; on_restore: :continue goes on from there"})

  defp take(_reader, %{"mark" => "error", "type" => "urn:weir:gone"} = problem),
    do: raise(Error.from_problem(problem, 410))

  defp take(reader, %{"mark" => "error", "detail" => detail}), do: resume(reader, detail)

  defp take(reader, %{"mark" => "gone"} = mark),
    do: reader |> advance(mark) |> emit_removal(Codec.removal(mark))

  defp take(reader, %{"mark" => kind} = mark) do
    if mark["mixed"], do: note_plain(reader, reader.opts.on_plain)

    %{reader | done?: kind == "end"}
    |> advance(mark)
    |> leave_if_cut_off(mark)
    |> emit_mark(@marks[kind])
  end

  defp take(reader, fields) do
    event = Codec.event(fields, reader.attempts.config.serializer)
    next_number = if reader.counts?, do: event.number + 1
    reader = %{reader | left: reader.left && reader.left - 1, next_number: next_number}
    {[event], advance(%{reader | behind?: false, advanced?: true}, fields)}
  end

  # Only `Weir.Update` sets `:on_plain`.
  defp note_plain(reader, :warn),
    do: warn(reader, "has skipped plain events, which have no numbers")

  defp note_plain(_reader, :skip), do: :ok
  defp note_plain(_reader, %Error{} = error), do: raise(error)

  defp leave_if_cut_off(reader, %{"mark" => "heartbeat"} = mark) do
    case Search.change_node(reader.search, reader.attempts.config, mark["reach"], nil) do
      {true, _search} -> close(reader)
      {false, search} -> %{reader | search: search}
    end
  end

  defp leave_if_cut_off(reader, _mark), do: reader

  defp close(reader) do
    HTTP.close(reader.conn)
    %{reader | conn: nil, lines: [], partial: "", search: Search.stop(reader.search)}
  end

  defp advance(%{behind?: false} = reader, %{"cursor" => cursor}) when cursor != reader.cursor,
    do: %{reader | cursor: cursor, advanced?: true}

  defp advance(reader, _fields), do: reader

  defp emit_mark(reader, kind) when reader.opts.marks and kind != nil,
    do: {[%Mark{kind: kind, cursor: reader.cursor}], reader}

  defp emit_mark(reader, _kind), do: {[], reader}

  defp emit_removal(reader, %{last_number: nil} = removal), do: {[removal], reader}

  # A resumed read may meet the same gap again.
  defp emit_removal(reader, %{first_number: first, last_number: last} = removal) do
    if (first || last) in reader.told and last in reader.told,
      do: {[], reader},
      else: {[removal], %{reader | told: (first || 1)..last//1}}
  end

  defp resume(%{left: 0} = reader, _cause), do: {:halt, reader}

  defp resume(reader, cause) do
    closed = close(reader)
    attempts = if reader.advanced?, do: Attempts.reset(reader.attempts), else: reader.attempts

    case Attempts.failed(attempts, reader.conn.node, {:lost, cause}) do
      {:ok, attempts} -> {[], %{closed | attempts: attempts, advanced?: false}}
      {:error, error} -> raise error
    end
  end

  defp disconnect(%{conn: nil}), do: :ok

  defp disconnect(reader) do
    Search.stop(reader.search)

    case reader.done? and HTTP.read(reader.conn, 0) do
      {:done, conn} -> Cluster.checkin(reader.attempts.config.name, conn)
      _ -> HTTP.close(reader.conn)
    end
  end

  defp warn(reader, text) do
    patterns = inspect(reader.query[:namespace] || :all)
    Cluster.warn_once(reader.attempts.config.name, "a read of #{patterns} #{text}")
  end
end
