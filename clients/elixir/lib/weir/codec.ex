defmodule Weir.Codec do
  @moduledoc false
  # Converts between the package's values and those of the HTTP interface.

  alias Weir.{Event, NewEvent, Removal, Timer}

  @units [{"d", 86_400_000}, {"h", 3_600_000}, {"m", 60_000}, {"s", 1_000}, {"ms", 1}]

  @spec encode(term()) :: iodata()
  def encode(term), do: Weir.JSON.library().encode_to_iodata!(term)

  @spec decode(binary()) :: {:ok, map()} | {:error, String.t()}
  def decode(text) do
    {:ok, %{} = Weir.JSON.library().decode!(text)}
  rescue
    missing in UndefinedFunctionError -> reraise missing, __STACKTRACE__
    _ -> {:error, "the answer is not a JSON object"}
  end

  @spec lines(Enumerable.t()) :: binary()
  def lines(objects), do: for(object <- objects, into: "", do: line(object))

  @spec line(map()) :: binary()
  def line(object), do: IO.iodata_to_binary([encode(object), ?\n])

  @spec duration(non_neg_integer() | nil) :: String.t() | nil
  def duration(nil), do: nil
  def duration(ms) when is_integer(ms) and ms >= 0, do: "#{ms}ms"
  def duration(other), do: raise(ArgumentError, "expected milliseconds, got: #{inspect(other)}")

  @spec time(DateTime.t() | String.t() | nil) :: String.t() | nil
  def time(%DateTime{} = time),
    do:
      time
      |> DateTime.to_unix(:millisecond)
      |> DateTime.from_unix!(:millisecond)
      |> DateTime.to_iso8601()

  def time(nil), do: nil

  # A node reads a day's name, a clock or a date in its own zone.
  def time(text) when is_binary(text) do
    if String.trim(text) =~ ~r/^(today|yesterday|\d+:[\d:]+|\d+-\d+-\d+([T\s]+[\d:]+)?)$/ do
      raise ArgumentError,
            "#{inspect(text)} needs a time zone, because the node's may not be yours: " <>
              "write it like 2030-01-31T10:00:00Z, or pass a DateTime"
    end

    text
  end

  @doc "Checks the option `:from`, and turns `:from_id` into that parameter."
  @spec start(keyword()) :: keyword()
  def start(opts) do
    {id, opts} = Keyword.pop(opts, :from_id)

    cond do
      opts[:from] && id ->
        raise ArgumentError, ":from and :from_id both say where to start: pass one of them"

      to_string(opts[:from]) =~ ~r/^\d/ ->
        raise ArgumentError,
              ":from does not take an id, which would miss events that arrive late: " <>
                "continue from an event's cursor, or pass :from_id for a range of ids"

      true ->
        if id, do: Keyword.put(opts, :from, id), else: opts
    end
  end

  @doc "Writes a rate as a node does, so that the two can be compared."
  @spec rate(String.t() | :none) :: String.t()
  def rate(none) when none in [:none, "none"], do: "none"

  def rate(given) do
    with true <- is_binary(given),
         [_, jobs, period] <- Regex.run(~r"^0*([1-9]\d*)/((?:\d*(?:ms|[smhd]))+)$", given),
         ms when ms > 0 <- Enum.sum(Enum.map(Regex.scan(~r/(\d*)(ms|.)/, period), &term_ms/1)) do
      {unit, size} = Enum.find(@units, fn {_unit, size} -> rem(ms, size) == 0 end)
      "#{jobs}/#{div(ms, size)}#{unit}"
    else
      _ -> raise ArgumentError, ~s(:rate must be like "100/1s", or :none, got: #{inspect(given)})
    end
  end

  defp term_ms([term, "", unit]), do: term_ms([term, "1", unit])
  defp term_ms([_, count, unit]), do: String.to_integer(count) * Map.new(@units)[unit]

  @doc "Checks the option `:time_limit`."
  @spec time_limit(term()) :: timeout()
  def time_limit(none) when none in [nil, :infinity], do: :infinity
  def time_limit(ms) when ms in 1..0xFFFFFFFF, do: ms

  def time_limit(_other),
    do: raise(ArgumentError, ":time_limit must be milliseconds, above 0 and up to 49 days")

  @doc "Returns what makes timers of events. It rounds a time up, so that no timer fires early."
  @spec schedule(keyword()) :: keyword()
  def schedule(opts) do
    for {key, value} <- opts, key in [:delay, :at], value != nil do
      {key, if(key == :delay, do: duration(value), else: due(value))}
    end
  end

  defp due(%DateTime{} = time), do: time(DateTime.add(time, 999, :microsecond))
  defp due(other), do: raise(ArgumentError, "expected a DateTime, got: #{inspect(other)}")

  @spec parse_time(String.t() | nil) :: DateTime.t() | nil
  def parse_time(nil), do: nil

  # The form that nodes use. The general parser is slower.
  def parse_time(
        <<year::binary-4, ?-, month::binary-2, ?-, day::binary-2, ?T, hour::binary-2, ?:,
          minute::binary-2, ?:, second::binary-2, ?., ms::binary-3, ?Z>>
      ) do
    %DateTime{
      year: String.to_integer(year),
      month: String.to_integer(month),
      day: String.to_integer(day),
      hour: String.to_integer(hour),
      minute: String.to_integer(minute),
      second: String.to_integer(second),
      microsecond: {String.to_integer(ms) * 1_000, 3},
      time_zone: "Etc/UTC",
      zone_abbr: "UTC",
      utc_offset: 0,
      std_offset: 0
    }
  end

  def parse_time(text) do
    {:ok, time, _offset} = DateTime.from_iso8601(text)
    time
  end

  @spec random_key() :: String.t()
  def random_key, do: Base.encode16(:crypto.strong_rand_bytes(16), case: :lower)

  @doc "Refuses an empty list, which a node would take for all events."
  @spec patterns(Weir.patterns()) :: [binary()] | nil
  def patterns(:all), do: nil
  def patterns(pattern) when is_binary(pattern), do: [pattern]
  def patterns([first | _] = patterns) when is_binary(first), do: patterns
  def patterns(_other), do: raise(ArgumentError, "pass patterns, or :all for all events")

  @spec pattern_of(binary()) :: binary()
  def pattern_of(namespace), do: String.replace(namespace, ["*", "?", "[", "\\"], &("\\" <> &1))

  @doc "Returns the values of the parameter `attr`."
  @spec attr(Weir.attributes() | nil) :: [binary()]
  def attr(attributes) do
    for {key, values} <- attributes(attributes), value <- values do
      if key =~ "=", do: raise(ArgumentError, "the attribute key #{inspect(key)} contains \"=\"")
      key <> "=" <> value
    end
  end

  @doc "Returns the values of the parameter `attr` that select events."
  @spec conditions(Weir.attributes() | nil) :: [binary()]
  def conditions(attributes) do
    # Without the condition, the node would deliver all events.
    for {key, value} <- attributes || [], nil in List.flatten([value]) do
      raise ArgumentError, "nil cannot select events: give #{inspect(key)} a value, or omit it"
    end

    attr(attributes)
  end

  @doc "Returns the values of the parameter `attr-any`."
  @spec attr_any(Weir.attributes() | nil) :: [binary()]
  def attr_any(attributes) do
    # The node would not hear of such a condition, and deliver all events.
    for {key, []} <- attributes(attributes),
        do: raise(ArgumentError, ":any_attributes needs at least one value for #{inspect(key)}")

    conditions(attributes)
  end

  @doc "Returns a warning for each key of which a selection demands several values at once."
  @spec contradictions(Weir.attributes() | nil) :: [String.t()]
  def contradictions(attributes) do
    for {key, values} <- attributes(attributes), length(Enum.uniq(values)) > 1 do
      "an event must have all the given values of the attribute #{key}: " <>
        "for any of them, use :any_attributes"
    end
  end

  @doc "Returns the JSON object of a new event, whose request has the attributes `shared`."
  @spec new_event(Weir.event(), Weir.attributes() | nil) :: map()
  def new_event(%NewEvent{} = event, shared) do
    all = Map.merge(attributes(shared), attributes(event.attributes))
    all = if event.type, do: Map.put(all, "type", [to_string(event.type)]), else: all

    %{
      namespace: event.namespace && name(event.namespace),
      parent: event.parent,
      ttl_ms: event.ttl
    }
    |> Map.reject(fn {_key, value} -> is_nil(value) end)
    |> Map.put(
      :attributes,
      Map.new(all, fn {key, values} -> {key, Enum.map(values, &name/1)} end)
    )
    |> Map.merge(new_event(event.data, nil))
  end

  def new_event(term, _shared) do
    data = data(term)
    if utf8?(data), do: %{data: data}, else: %{data_base64: Base.encode64(data)}
  end

  @spec data(term()) :: binary()
  def data(nil), do: ""
  def data(binary) when is_binary(binary), do: binary
  def data(term), do: IO.iodata_to_binary(encode(term))

  @doc "Returns all values of each key, which a keyword list may repeat. `nil` is absent."
  @spec attributes(Weir.attributes() | nil) :: %{String.t() => [binary()]}
  def attributes(pairs) do
    (pairs || [])
    |> Enum.group_by(fn {key, _} -> to_string(key) end, fn {_, value} -> value end)
    |> Map.new(fn {key, all} -> {key, values(all)} end)
  end

  defp values(nil), do: []
  defp values(list) when is_list(list), do: Enum.flat_map(list, &values/1)

  defp values(value),
    do: [if(String.Chars.impl_for(value), do: to_string(value), else: data(value))]

  @doc "Wraps bytes that JSON cannot hold. `bytes/1` is the reverse."
  @spec name(binary()) :: String.t() | map()
  def name(bytes) when is_binary(bytes),
    do: if(utf8?(bytes), do: bytes, else: %{base64: Base.encode64(bytes)})

  defp utf8?(bytes), do: is_binary(:unicode.characters_to_binary(bytes))

  @spec bytes(String.t() | map() | list() | nil) :: binary() | [binary()] | nil
  def bytes(%{"base64" => text}), do: Base.decode64!(text)
  def bytes(list) when is_list(list), do: Enum.map(list, &bytes/1)
  def bytes(text), do: text

  @spec event(map(), module() | nil) :: Event.t()
  def event(fields, serializer) do
    attributes = stored_attributes(fields)

    %Event{
      id: fields["id"],
      namespace: bytes(fields["namespace"]),
      timestamp: parse_time(fields["timestamp"]),
      number: fields["number"],
      parent: fields["parent"],
      type: if(is_binary(attributes["type"]), do: attributes["type"]),
      cursor: fields["cursor"],
      attempt: fields["attempt"],
      lease: fields["lease"],
      correlation: bytes(fields["correlation"]),
      serializer: serializer,
      attributes: attributes,
      data: stored_data(fields)
    }
  end

  @spec timer(map()) :: Timer.t()
  def timer(fields) do
    %Timer{
      id: fields["id"],
      namespace: bytes(fields["namespace"]),
      due: parse_time(fields["due"]),
      numbered: fields["numbered"],
      ttl: fields["ttl_ms"],
      parent: fields["parent"],
      cut: fields["cut"] == true,
      attributes: stored_attributes(fields),
      data: stored_data(fields)
    }
  end

  defp stored_attributes(fields),
    do: Map.new(fields["attributes"] || [], fn {key, value} -> {key, bytes(value)} end)

  defp stored_data(fields), do: fields["data"] || Base.decode64!(fields["data_base64"] || "")

  @spec removal(map()) :: Removal.t()
  def removal(notice) do
    %Removal{
      names: bytes(notice["names"]),
      lost: notice["lost"] == true,
      maybe: notice["maybe"] == true,
      first_number: notice["first_number"],
      last_number: notice["last_number"]
    }
  end
end
