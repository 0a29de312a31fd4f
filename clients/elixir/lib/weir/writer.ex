defmodule Weir.Writer do
  @moduledoc false
  # Stores events and transactions. Only a key or a tag lets a write be sent twice.

  alias Weir.{Attempts, Cluster, Codec, Committed, Config, Error, HTTP, NewEvent}
  alias Weir.{Produced, Serializer}

  @replicas_wait_ms 5_000
  @shared_bytes_max 65_536
  @unreachable_version 2 ** 53 - 1

  @doc "Stores events. `more` has parameters that are not options of the public functions."
  @spec produce(Config.t(), binary(), [Weir.event()], keyword(), keyword()) ::
          Weir.result(Produced.t())
  def produce(config, namespace, events, opts, more \\ []) do
    opts = Keyword.validate!(opts, ~w(attributes parent expect key local ttl replicas delay at)a)
    schedule = Codec.schedule(opts)
    # Without a key, a second attempt would conflict with the first, or set a second timer.
    key = opts[:key] || if(opts[:expect] || schedule != [], do: Codec.random_key())

    query = [
      namespace: namespace,
      attr: Codec.attr(opts[:attributes]),
      ttl: Codec.duration(opts[:ttl])
    ]

    query = query ++ schedule ++ Keyword.take(opts, [:parent, :expect, :replicas, :local]) ++ more
    events = Enum.map(events, &Serializer.prepare(&1, config.serializer, opts[:attributes]))
    request = produce_request(query, events, opts[:attributes], key)
    wait = opts[:replicas] && @replicas_wait_ms

    share =
      if plain?(events, opts) and byte_size(request.body) <= @shared_bytes_max,
        do: fn -> shared_event(namespace, hd(events), opts[:attributes]) end

    how = [wait: wait, share: share, tagged?: key == nil or opts[:local] == true]

    with {:ok, status, answer} <- write(config, request, key, how) do
      if answer["mixed"], do: warn_if_mixed(config, answer, inspect(namespace))
      warn_if_cancelled(config, answer)

      if status == 202,
        do: {:error, not_replicated(answer, opts[:replicas])},
        else: {:ok, produced(answer)}
    end
  end

  defp plain?([%NewEvent{parent: parent}], _opts) when parent != nil, do: false
  defp plain?([_], opts), do: Enum.all?(opts, fn {key, value} -> key == :attributes or !value end)
  defp plain?(_events, _opts), do: false

  defp shared_event(namespace, event, attributes) do
    event = if attributes && !is_struct(event, NewEvent), do: %NewEvent{data: event}, else: event
    object = Map.put_new(Codec.new_event(event, attributes), :namespace, Codec.name(namespace))

    # JSON cannot hold other keys, but a query can.
    if Enum.all?(Map.keys(object[:attributes] || %{}), &String.valid?/1),
      do: %{
        namespace: if(is_binary(object.namespace), do: object.namespace, else: namespace),
        line: Codec.line(object)
      }
  end

  # Bytes as the whole body need no escapes, which could take a large event over the limit.
  defp produce_request(query, [data], _attributes, key) when is_binary(data),
    do: HTTP.request("POST", "/events", query, data, [key_header(key)])

  defp produce_request(query, events, attributes, key),
    do: request("/events", query, Stream.map(events, &Codec.new_event(&1, attributes)), key)

  @doc """
  Returns the result of the produce that had this key, or `nil`. The leader checks the key before
  the version, so this request is a repeat or is refused.
  """
  @spec find_key(Config.t(), binary(), String.t() | nil) :: Weir.result(Produced.t() | nil)
  def find_key(_config, _namespace, nil), do: {:ok, nil}

  def find_key(config, namespace, key) do
    query = [namespace: namespace, expect: @unreachable_version]

    case Attempts.call(config, request("/events", query, [%{data: ""}], key)) do
      {:ok, answer} -> {:ok, produced(answer)}
      {:error, error} when error.reason in [:conflict, :version_conflict] -> {:ok, nil}
      error -> error
    end
  end

  @spec transact(Config.t(), [Weir.part()], keyword()) :: Weir.result(Committed.t())
  def transact(config, parts, opts) do
    parts = Enum.map(parts, &(&1 |> serialize(config.serializer) |> part()))
    appends? = Enum.any?(parts, &match?(%{events: [_ | _]}, &1))
    # Trims alone cannot have a key. A second attempt could remove the caller's later events.
    key = Keyword.validate!(opts, [:key])[:key] || if(appends?, do: Codec.random_key())
    request = request("/transactions", [], parts, key)

    result =
      if appends? or Enum.any?(parts, & &1[:trim]),
        do: write(config, request, key, []),
        else: config |> Attempts.new() |> Attempts.run(request) |> elem(0)

    with {:ok, _status, answer} <- result do
      warn_if_mixed(config, answer, "a namespace of a transaction")

      for {part, result} <- Enum.zip(parts, answer["parts"] || []),
          part[:delay] || part[:at],
          do: warn_if_cancelled(config, result)

      {:ok, committed(answer)}
    end
  end

  defp serialize(part, serializer) when elem(part, 0) == :append and is_list(elem(part, 2)),
    do: put_elem(part, 2, Enum.map(elem(part, 2), &Serializer.prepare(&1, serializer, nil)))

  defp serialize(part, _serializer), do: part

  defp part({:append, namespace, events}) when is_list(events),
    do: %{namespace: Codec.name(namespace), events: Enum.map(events, &Codec.new_event(&1, nil))}

  defp part({:append, namespace, events, opts} = given) when is_list(opts) do
    opts = Keyword.validate!(opts, [:expect, :delay, :at])
    if {:expect, nil} in opts, do: refuse_part(given)
    members = Keyword.take(opts, [:expect]) ++ Codec.schedule(opts)
    Enum.into(members, part({:append, namespace, events}))
  end

  defp part({:cancel, namespace, timer}) when is_binary(timer),
    do: %{namespace: Codec.name(namespace), cancel: timer}

  defp part({:check, namespace, version}) when version != nil,
    do: %{namespace: Codec.name(namespace), expect: version}

  defp part({:trim, namespace, [{bound, count}]}) when bound in [:keep, :before],
    do: %{namespace: Codec.name(namespace), trim: %{bound => count}}

  defp part(other), do: refuse_part(other)

  defp refuse_part(other),
    do: raise(ArgumentError, "expected a Weir.part(), got: #{inspect(other)}")

  defp request(path, query, objects, key) do
    headers = [{"Content-Type", "application/x-ndjson"}, key_header(key)]
    HTTP.request("POST", path, query, Codec.lines(objects), headers)
  end

  defp key_header(nil), do: {"Idempotency-Key", nil}

  defp key_header(key) do
    if not is_binary(key) or key =~ ~r/[\x00-\x1f\x7f]/,
      do: raise(ArgumentError, ":key must be a string without control characters")

    {"Idempotency-Key", ~s("#{String.replace(key, ["\"", "\\"], &("\\" <> &1))}")}
  end

  defp write(config, request, key, opts) do
    opts = [once?: key == nil or opts[:tagged?], bytes: IO.iodata_length(request.body)] ++ opts

    case config |> Attempts.new(opts) |> Attempts.run(request) do
      # The version is already too high for an earlier attempt that is still on its way.
      {{:error, %Error{problem: %{"expectation" => "too_low"}}} = conflict, _attempts} ->
        conflict

      {{:error, error}, %Attempts{doubt?: true} = attempts} ->
        message = doubt(request.path, key, attempts) <> ": " <> error.message
        {:error, %Error{reason: :unknown_outcome, key: key, message: message}}

      {result, _attempts} ->
        result
    end
  end

  defp doubt("/transactions", nil, _),
    do: "the trim may have had its effect, or may still have it"

  defp doubt(_path, nil, _), do: "the events may have been stored (a :key makes a retry safe)"

  defp doubt(_path, key, %{tag: nil}),
    do: "the events may have been stored (try again with key: #{inspect(key)})"

  defp doubt(_path, key, %{suspect: node}) do
    "the events may have been stored (try again with key: #{inspect(key)} and local: true " <>
      "at #{node}, because another node may store them again)"
  end

  @spec warn_if_mixed(Config.t(), map(), String.t()) :: :ok | nil
  def warn_if_mixed(config, answer, place) do
    if answer["mixed"] do
      text = "plain events were stored in #{place}, which has numbered events. "
      Cluster.warn_once(config.name, text <> "Weir.update/4 fails there: pass expect: :any")
    end
  end

  defp warn_if_cancelled(config, result) do
    if result["cancelled"] do
      text = "no timer was set, because the key belongs to the cancelled timer #{result["timer"]}"
      Cluster.warn_once(config.name, text <> ": give a new timer a new key")
    end
  end

  defp not_replicated(answer, replicas) do
    message = "the events are stored, but so far on #{answer["nodes"]} of #{replicas} nodes"
    %Error{reason: :not_replicated, status: 202, message: message, produced: produced(answer)}
  end

  defp produced(%{"id" => id} = answer) do
    %Produced{
      id: id,
      cursor: answer["cursor"],
      count: answer["count"] || 1,
      number: answer["number"],
      repeated: answer["repeated"] == true,
      nodes: answer["nodes"],
      timer: answer["timer"],
      due: Codec.parse_time(answer["due"]),
      cancelled: answer["cancelled"] == true
    }
  end

  defp committed(%{"id" => id} = answer) do
    parts =
      for part <- answer["parts"] || [] do
        %{
          id: part["id"],
          count: part["count"],
          number: part["number"],
          version: part["version"],
          removed: part["removed"] || 0,
          timer: part["timer"],
          due: Codec.parse_time(part["due"]),
          cancelled: part["cancelled"]
        }
      end

    %Committed{
      id: id,
      cursor: answer["cursor"],
      number: answer["number"],
      repeated: answer["repeated"],
      parts: parts
    }
  end
end
