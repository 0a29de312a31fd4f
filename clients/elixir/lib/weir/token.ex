defmodule Weir.Token do
  @moduledoc false
  # Holds a client's token. The token function runs in a task, once for all callers that wait.

  use GenServer

  alias Weir.{Config, Error}

  @timeouts_max 16

  @typedoc "The reference tells equal tokens apart, and the function keeps the text out of logs."
  @type t :: {reference(), (() -> String.t())} | nil

  @spec start_link(Config.t()) :: GenServer.on_start()
  def start_link(config), do: GenServer.start_link(__MODULE__, config, name: name(config))

  @doc "Returns the current token, or a new one if the current one is `refused`."
  @spec fetch(Config.t(), t(), timeout()) :: {:ok, t()} | {:error, Error.t()}
  def fetch(%Config{token: nil}, _refused, _timeout), do: {:ok, nil}

  def fetch(config, refused, timeout) do
    GenServer.call(
      name(config),
      {:fetch, refused},
      if(config.renews?, do: timeout, else: :infinity)
    )
  catch
    :exit, {:timeout, _call} -> failure("has timed out")
  end

  @doc "Removes the function's own message, which may contain a secret, from an error for the log."
  @spec without_cause(Error.t()) :: Error.t()
  def without_cause(%Error{reason: :no_token} = error),
    do: %{error | message: hd(String.split(error.message, ":"))}

  def without_cause(error), do: error

  @spec header(t()) :: {String.t(), String.t() | nil}
  def header(nil), do: {"Authorization", nil}
  def header({_ref, text}), do: {"Authorization", "Bearer " <> text.()}

  defp name(config), do: Module.concat(config.name, __MODULE__)

  @impl true
  def init(config) do
    Process.flag(:trap_exit, true)
    {:ok, %{config: config, token: nil, task: nil, limit: config.timeout, waiting: []}}
  end

  @impl true
  def handle_call({:fetch, refused}, _from, state) when state.token not in [nil, refused],
    do: {:reply, {:ok, state.token}, state}

  def handle_call({:fetch, _refused}, from, state) do
    task = state.task || start_task(state)
    {:noreply, %{state | token: nil, task: task, waiting: [from | state.waiting]}}
  end

  @impl true
  def handle_info({ref, {:ok, token}}, state) when ref == state.task.ref,
    do: answer(%{state | token: token}, {:ok, token})

  # The function may just be slow, so its next run gets more time.
  def handle_info({ref, :timeout}, state) when ref == state.task.ref do
    limit = min(2 * state.limit, @timeouts_max * state.config.timeout)
    answer(%{state | limit: limit}, failure("has timed out"))
  end

  def handle_info({ref, failure}, state) when ref == state.task.ref, do: answer(state, failure)

  def handle_info({:DOWN, ref, _, _, _}, state) when ref == state.task.ref,
    do: answer(state, failure("was killed"))

  def handle_info(_late, state), do: {:noreply, state}

  defp start_task(%{config: config, limit: limit}) do
    task = Task.async(fn -> run(config.token) end)
    Process.send_after(self(), {task.ref, :timeout}, limit)
    task
  end

  defp run(fun) do
    text = fun.()

    if Config.token?(text),
      do: {:ok, {make_ref(), fn -> String.trim(text) end}},
      else: failure("must return the token as a string")
  catch
    kind, reason ->
      # A failed match may quote a token.
      banner = Exception.format_banner(kind, reason)
      failure("has failed: " <> String.replace(banner, secrets(), "TOKEN"))
  end

  # A JWT begins with the base64 of a JSON object. `inspect` may have cut off its end.
  defp secrets, do: ~r/weir_[^\s"]{20,}|e[wy][\w-]{17,}\.[\w.-]+/

  defp answer(state, result) do
    Task.shutdown(state.task, :brutal_kill)
    Enum.each(state.waiting, &GenServer.reply(&1, result))
    {:noreply, %{state | task: nil, waiting: []}}
  end

  defp failure(text),
    do: {:error, %Error{reason: :no_token, message: "the token function " <> text}}
end
