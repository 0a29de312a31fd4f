defmodule Weir.SharedRequest do
  @moduledoc false
  # Stores the events of several callers. If the first attempt is in doubt, the request is repeated
  # whole. After any other failure, each caller decides what follows, in `Weir.Attempts`.

  alias Weir.{Attempts, Cluster, Config, Error, Exchange, HTTP, Tag, Token, Writer}

  @counter_digits 20
  @names_max 10
  @common_fields ~w(cursor nodes repeated)

  @typedoc "`:line` is the event's JSON, with its namespace and a newline."
  @type event :: %{namespace: binary(), line: binary(), token: Token.t()}

  @type outcome :: Exchange.outcome() | :again | {:unknown, Error.t()}

  @doc "Waits for a place, and sends the events that are queued by then."
  @spec run(Config.t()) :: outcome() | nil
  def run(config) do
    with {:ok, %{events: [_ | _] = events} = given} <-
           Cluster.checkout(config.name, :shared, :infinity) do
      body = IO.iodata_to_binary(Enum.map(events, & &1.line))
      headers = [{"Content-Type", "application/x-ndjson"}]
      request = HTTP.request("POST", "/events", [], body, headers)
      attempts = Attempts.new(config, once?: true, tagged?: true, bytes: byte_size(body))

      with {:ok, status, answer} <- store(attempts, given, request, List.last(events).token),
           do: check(config, events, status, answer)
    else
      _no_events -> nil
    end
  end

  defp store(attempts, given, request, token) do
    {outcome, attempts} = Attempts.attempt(attempts, given, request, token)

    if Tag.repeat?(attempts.tag) or match?({:error, %Error{reason: :unknown_outcome}}, outcome) do
      {outcome, _attempts} = Attempts.continue(attempts, request, token, given.node, outcome)
      with {:error, error} <- outcome, do: {:unknown, error}
    else
      outcome
    end
  end

  defp check(config, events, status, answer) do
    with true <- (answer["count"] || 1) == length(events),
         <<digits::binary-size(@counter_digits), node::binary-5>> <- answer["id"],
         {counter, ""} <- Integer.parse(digits) do
      if answer["mixed"], do: Writer.warn_if_mixed(config, answer, names(events))
      {:ok, status, %{counter: counter, node: node, all: Map.take(answer, @common_fields)}}
    else
      _ -> {:lost, "the answer does not match the request"}
    end
  end

  defp names(events) do
    names = events |> Enum.map(&inspect(&1.namespace)) |> Enum.uniq() |> Enum.sort()
    {shown, others} = Enum.split(names, @names_max)
    Enum.join(if(others == [], do: shown, else: shown ++ ["another namespace"]), " or ")
  end

  @doc "Returns the answer for one event. The events of a batch have consecutive counters."
  @spec answer(map(), non_neg_integer()) :: map()
  def answer(first, index) do
    digits = Integer.to_string(first.counter + index)
    zeros = :binary.copy("0", @counter_digits - byte_size(digits))
    Map.put(first.all, "id", IO.iodata_to_binary([zeros, digits, first.node]))
  end
end
