# Tests with the tag :node need an empty node at WEIR_TEST_URL.
exclude = if System.get_env("WEIR_TEST_URL"), do: [], else: [:node]
ExUnit.start(capture_log: true, assert_receive_timeout: 30_000, exclude: exclude)

defmodule FakeNode do
  @moduledoc "Sends the test `{:request, socket, head}` and `{:closed, socket}`. The test answers."

  @doc "The node answers /livez itself. It takes tags if it has a uuid."
  def start(uuid \\ nil) do
    options = [:binary, active: false, ip: :loopback, backlog: 64, buffer: 1_000_000]
    {:ok, listener} = :gen_tcp.listen(0, options)
    {:ok, port} = :inet.port(listener)
    test = self()
    spawn_link(fn -> accept(listener, test, uuid) end)
    "http://127.0.0.1:#{port}"
  end

  def answer(socket, status, json) do
    body = IO.iodata_to_binary(Weir.JSON.encode_to_iodata!(json))

    :gen_tcp.send(
      socket,
      "HTTP/1.1 #{status} X\r\nContent-Length: #{byte_size(body)}\r\n\r\n#{body}"
    )
  end

  def refuse(socket, status, type),
    do: answer(socket, status, %{type: "urn:weir:#{type}", detail: "no"})

  defp accept(listener, test, uuid) do
    with {:ok, socket} <- :gen_tcp.accept(listener) do
      spawn_link(fn -> accept(listener, test, uuid) end)
      serve(socket, test, uuid, "")
    end
  end

  defp serve(socket, test, uuid, buffer) do
    with [head, body] <- :binary.split(buffer, "\r\n\r\n"),
         true <- head <> "\r" =~ "Content-Length: #{byte_size(body)}\r" do
      if head =~ "GET /livez " do
        header = if uuid, do: "Weir-Node: #{uuid}\r\n"
        :gen_tcp.send(socket, "HTTP/1.1 200 X\r\n#{header}Content-Length: 2\r\n\r\nok")
      else
        send(test, {:request, socket, head})
      end

      serve(socket, test, uuid, "")
    else
      _incomplete ->
        case :gen_tcp.recv(socket, 0) do
          {:ok, more} -> serve(socket, test, uuid, buffer <> more)
          {:error, _} -> send(test, {:closed, socket})
        end
    end
  end
end
