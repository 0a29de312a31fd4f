defmodule Weir.Timers do
  @moduledoc false
  # Lists, shows and cancels timers. All these requests are safe to repeat.

  alias Weir.{Attempts, Codec, Config, HTTP, Timer}

  @page_timers 1_000
  @options [:wait_for, :linearizable]

  @spec stream(Config.t(), binary() | :all, keyword()) :: Enumerable.t()
  def stream(config, pattern, opts) do
    query = [namespace: Codec.patterns(pattern), limit: @page_timers]
    query = query ++ Keyword.validate!(opts, @options)
    [] |> Stream.unfold(&page(config, query, &1)) |> Stream.concat()
  end

  defp page(_config, _query, :done), do: nil

  defp page(config, query, place) do
    case Attempts.call(config, HTTP.request("GET", "/timers", place ++ query)) do
      {:ok, %{"timers" => timers, "next" => next}} ->
        {Enum.map(timers, &Codec.timer/1), if(next, do: [from: next], else: :done)}

      {:error, error} ->
        raise error
    end
  end

  @spec show(Config.t(), String.t(), keyword()) :: Weir.result(Timer.t())
  def show(config, id, opts) do
    request = HTTP.request("GET", path(id), Keyword.validate!(opts, @options))
    with {:ok, fields} <- Attempts.call(config, request), do: {:ok, Codec.timer(fields)}
  end

  @spec cancel(Config.t(), String.t()) :: Weir.result(boolean())
  def cancel(config, id) do
    with {:ok, answer} <- Attempts.call(config, HTTP.request("DELETE", path(id))),
         do: {:ok, Map.fetch!(answer, "cancelled")}
  end

  defp path(id), do: "/timers/" <> HTTP.escape(id)
end
