defmodule Weir.Tag do
  @moduledoc false
  # Names a plain produce, so that the nodes recognise a repeat and store the events once.
  #
  # A tag has a lane, which one produce uses at a time, and the numbers of the first and the present
  # attempt. A repeat also names the nodes that may have the produce, and its receiver asks them.

  alias Weir.{Cluster, Config, Error, Exchange, HTTP, Token}

  @named_nodes_max 4

  # `:lane` is its name and the number of its last attempt. `:first` has the number and the times of
  # the first attempt. `:suspects` are the uuids of the attempts in doubt; `nil` means any member.
  defstruct [:lane, :first, suspects: []]

  @type t :: %__MODULE__{}
  @type lane :: {String.t(), non_neg_integer()}

  @typedoc """
  Describes who answers at an address. An `:old` node knows no tags. A node is `:changed` if another
  has answered there before.
  """
  @type target :: nil | :old | :balancer | {:first | :changed, String.t()}

  @doc "Tells whether a tagged attempt is in doubt."
  @spec repeat?(t() | nil) :: boolean()
  def repeat?(tag), do: match?(%{suspects: [_ | _]}, tag)

  @doc """
  Like `Weir.Exchange.run_at/5`, for a plain produce. After `:again`, nothing is stored, and the
  client knows more about the address.
  """
  @spec run_at(t(), map(), Config.t(), Token.t(), HTTP.request(), map()) ::
          {Exchange.outcome() | :again, t()}
  def run_at(tag, %{target: target} = given, config, token, _request, opts)
      when target == nil or (target == :old and tag.suspects != []) do
    case Exchange.run_at(given, config, token, HTTP.request("GET", "/livez"), opts) do
      # A proxy may refuse this path and still pass produces.
      {outcome, answer} when elem(outcome, 0) == :error or answer.status in 200..299 ->
        learn(given, config, answer)

        if answer.node || !repeat?(tag),
          do: {:again, tag},
          else: {{:refused, "this node is too old to recognise a repeat"}, tag}

      {{:lost, cause}, _answer} ->
        {{:refused, cause}, tag}

      {failure, _answer} ->
        {failure, tag}
    end
  end

  def run_at(tag, %{target: :old} = given, config, token, request, opts) do
    opts = %{opts | silence: opts.patience}
    {outcome, answer} = Exchange.run_at(given, config, token, request, opts)
    # It may have been upgraded.
    if answer[:node], do: learn(given, config, answer)
    {outcome, tag}
  end

  def run_at(tag, given, config, token, request, opts) do
    uuid = if given.target != :balancer, do: elem(given.target, 1)
    {name, number} = tag.lane || Cluster.take_lane(config.name) || new_lane()
    first = if repeat?(tag), do: tag.first, else: {number + 1, clocks()}
    tag = %{tag | lane: {name, number + 1}, first: first}
    opts = %{opts | silence: max(opts.silence, opts.spare)}

    case Exchange.run_at(given, config, token, stamp(tag, request, uuid), opts) do
      {{:ok, _status, _answer} = success, _} ->
        Cluster.keep_lane(config.name, tag.lane)
        {success, tag}

      {{:lost, _cause} = failure, _} ->
        {failure, %{tag | suspects: Enum.uniq([uuid | tag.suspects])}}

      {{:error, %Error{problem: %{"type" => "urn:weir:wrong_node"}}}, answer} when uuid != nil ->
        correct(given, config, answer.node)
        {:again, tag}

      {{:error, %Error{status: 501}}, %{node: nil}} when uuid != nil ->
        correct(given, config, nil)
        {:again, tag}

      {failure, _} ->
        {failure, tag}
    end
  end

  defp new_lane, do: {Base.encode16(:crypto.strong_rand_bytes(16), case: :lower), 0}

  defp learn(given, config, %{node: uuid}),
    do: change(given, config, if(uuid, do: {:first, uuid}, else: :old))

  # The first other node may be a replacement. A second, or a nameless one, shows a balancer.
  defp correct(%{target: {:first, _}} = given, config, uuid) when uuid != nil,
    do: change(given, config, {:changed, uuid})

  defp correct(given, config, _uuid), do: change(given, config, :balancer)

  defp change(given, config, target),
    do: Cluster.change_target(config.name, given.node, given.target, target)

  defp stamp(%{lane: {name, number}, first: {first, _clocks}} = tag, request, uuid) do
    headers = [{"Weir-Tag", "#{name}.#{first}.#{number}"}, {"If-Weir-Node", uuid}]
    query = if repeat?(tag), do: request.query ++ [repeat: doubt(tag)], else: request.query
    %{request | headers: headers ++ request.headers, query: query}
  end

  defp doubt(%{first: {_number, sent}, suspects: suspects}) do
    age = Enum.max(Enum.zip_with(clocks(), sent, &-/2))
    named? = length(suspects) <= @named_nodes_max and nil not in suspects
    Enum.join([age | if(named?, do: suspects, else: [])], ".")
  end

  # The monotonic clock may stop while the machine sleeps, and the wall clock may go back.
  defp clocks, do: [System.monotonic_time(:millisecond), System.os_time(:millisecond)]
end
