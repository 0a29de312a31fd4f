defmodule Weir.Config do
  @moduledoc false
  # The checked options of a client. Secrets are wrapped in functions, which crash reports do not
  # show, and no error quotes a value.

  @options [
    :name,
    :urls,
    :token,
    :cluster,
    :serializer,
    ssl: [],
    timeout: 30_000,
    max_connections: 32
  ]
  @silence_ms_max 10_000

  defstruct [
    :name,
    :nodes,
    :token,
    :renews?,
    :cluster,
    :ssl,
    :timeout,
    :max_connections,
    :serializer
  ]

  @type t :: %__MODULE__{}

  @spec new!(keyword()) :: t()
  def new!(opts) do
    check!(Keyword.keyword?(opts), "the options must be a keyword list")

    opts =
      case Keyword.validate(opts, @options) do
        {:ok, opts} -> opts
        {:error, keys} -> raise ArgumentError, "unknown options #{inspect(keys)}"
      end

    [name, urls, token, cluster, ssl, timeout] =
      for key <- [:name, :urls, :token, :cluster, :ssl, :timeout], do: opts[key]

    check!(name && is_atom(name), ":name must be an atom")
    check!(match?([_ | _], urls), ":urls must list at least one node")
    check!(is_integer(timeout) and timeout > 0, ":timeout must be a positive integer")

    check!(
      is_integer(opts[:max_connections]) and opts[:max_connections] > 0,
      ":max_connections must be a positive integer"
    )

    check!(is_atom(opts[:serializer]), ":serializer must be a module")
    check!(Keyword.keyword?(ssl), ":ssl must be a keyword list")

    for key <- [:cacertfile, :certfile, :keyfile],
        do: check!(!ssl[key] or File.regular?(ssl[key]), ":#{key} is not a file")

    check!(!cluster or uuid?(cluster), ":cluster must be the uuid that `weir status` shows")

    %__MODULE__{
      name: name,
      nodes: urls |> Enum.map(&node!/1) |> Enum.uniq(),
      token: token!(token),
      renews?: is_function(token) or is_tuple(token),
      cluster: cluster && String.downcase(cluster),
      ssl: fn -> ssl end,
      timeout: timeout,
      max_connections: opts[:max_connections],
      serializer: opts[:serializer]
    }
  end

  @doc "Returns for how long a node may be silent in a call with this timeout."
  @spec silence(t(), timeout()) :: non_neg_integer()
  def silence(config, timeout \\ :infinity),
    do: min(div(min(timeout, config.timeout), 2), @silence_ms_max)

  @spec token?(term()) :: boolean()
  def token?(token), do: is_binary(token) and token =~ ~r/\A\s*[!-~]+\s*\z/

  defp token!(none) when none in [nil, ""], do: nil
  defp token!(fun) when is_function(fun, 0), do: fun
  defp token!({module, name, args}), do: fn -> apply(module, name, args) end

  defp token!(token) do
    check!(
      token?(token),
      ":token must be one word of ASCII, a function, or {module, function, args}"
    )

    fn -> token end
  end

  defp node!(url) do
    case is_binary(url) and URI.new(url) do
      {:ok, %URI{userinfo: nil, query: nil, fragment: nil} = node}
      when node.scheme in ["http", "https"] and node.host not in [nil, ""] and
             node.port in 1..65_535 ->
        node

      _ ->
        raise ArgumentError, "a URL looks like \"http://localhost:3000\", with no user or query"
    end
  end

  defp uuid?(text),
    do: is_binary(text) and text =~ ~r/\A[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}\z/i

  defp check!(holds, message), do: holds || raise(ArgumentError, message)
end
