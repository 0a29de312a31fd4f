defmodule Weir.Search do
  @moduledoc false
  # A reader's search for a better node, which runs beside its reading. Each address has its own
  # probe, so a silent one delays neither the reader nor the others.
  #
  # A stream runs in the caller's process, so the probes are not linked, and send no messages.
  # `:found` holds the position of the better node, from 1.

  alias Weir.{Cluster, Config, HTTP, Token}

  @probe_ms_min 2_000
  @pause_ms 5_000
  @poll_ms 1_000

  defstruct [:found, :next_round, probes: %{}]

  @typedoc "It is `nil` while there is no search."
  @type t :: %__MODULE__{} | nil

  @doc """
  Changes to a node that was found to reach more members, and knows the subscription whose path is
  `needed`; or else searches on. `reach` is from the node's last answer, if it is cut off.
  """
  @spec change_node(t(), Config.t(), non_neg_integer() | nil, String.t() | nil) ::
          {boolean(), t()}
  def change_node(search, %{nodes: [_, _ | _]} = config, reach, needed) when is_integer(reach) do
    search = search || %__MODULE__{found: :atomics.new(1, []), next_round: now()}
    position = :atomics.get(search.found, 1)

    cond do
      position > 0 ->
        Cluster.change_node(config.name, Enum.at(config.nodes, position - 1))
        {true, stop(search)}

      now() >= search.next_round ->
        {false, begin_round(search, config, reach, needed)}

      true ->
        {false, search}
    end
  end

  def change_node(search, _config, _reach, _needed), do: {false, stop(search)}

  @doc "Shortens a worker's poll during a search, because it changes nodes only between polls."
  @spec limit_wait(t(), pos_integer()) :: pos_integer()
  def limit_wait(search, ms), do: if(search, do: min(ms, @poll_ms), else: ms)

  @spec stop(t()) :: nil
  def stop(search) do
    if search, do: Enum.each(Map.values(search.probes), &Process.exit(&1, :kill))
    nil
  end

  defp begin_round(%{found: found} = search, config, reach, needed) do
    running = Map.filter(search.probes, fn {_position, pid} -> Process.alive?(pid) end)

    probes =
      for {node, position} <- Enum.with_index(config.nodes, 1), into: %{} do
        probe = fn ->
          if better?(config, node, reach, needed),
            do: :atomics.compare_exchange(found, 1, 0, position)
        end

        {position, running[position] || spawn_until_exit(probe)}
      end

    %{search | probes: probes, next_round: now() + @pause_ms}
  end

  # The new process ends with the caller at the latest.
  defp spawn_until_exit(fun) do
    {caller, pid} = {self(), spawn(fun)}

    spawn(fn ->
      Enum.each([caller, pid], &Process.monitor/1)
      receive do: (_down -> Process.exit(pid, :kill))
    end)

    pid
  end

  defp better?(config, node, reach, needed) do
    ms = max(@probe_ms_min, Config.silence(config))
    headers = [{"If-Weir-Cluster", Cluster.uuid(config.name)}]
    ready = HTTP.request("GET", "/readyz", [read: true, reach: reach + 1], "", headers)
    probe(config, node, ready, ms) == :ok and probe_subscription(config, node, needed, ms) == :ok
  end

  defp probe_subscription(_config, _node, nil, _ms), do: :ok

  defp probe_subscription(config, node, path, ms) do
    with {:ok, token} <- Token.fetch(config, nil, ms),
         do: probe(config, node, HTTP.request("GET", path, [], "", [Token.header(token)]), ms)
  end

  defp probe(config, node, request, ms) do
    with {:ok, conn} <- HTTP.connect(node, config.ssl.(), ms) do
      answer = HTTP.start(conn, request, ms)
      HTTP.close(conn)
      with {:ok, %{status: 200}} <- answer, do: :ok
    end
  end

  defp now, do: System.monotonic_time(:millisecond)
end
