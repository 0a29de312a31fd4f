# Tests with the tag :node need an empty node at WEIR_TEST_URL.
exclude = if System.get_env("WEIR_TEST_URL"), do: [], else: [:node]
ExUnit.start(capture_log: true, assert_receive_timeout: 30_000, exclude: exclude)

defmodule FakeNode do
  @moduledoc "Sends the test `{:request, socket, head}` and `{:closed, socket}`. The test answers."

  def start do
    options = [:binary, active: false, ip: :loopback, backlog: 64, buffer: 1_000_000]
    {:ok, listener} = :gen_tcp.listen(0, options)
    {:ok, port} = :inet.port(listener)
    test = self()
    spawn_link(fn -> accept(listener, test) end)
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

  defp accept(listener, test) do
    with {:ok, socket} <- :gen_tcp.accept(listener) do
      spawn_link(fn -> accept(listener, test) end)
      serve(socket, test, "")
    end
  end

  defp serve(socket, test, buffer) do
    with [head, body] <- :binary.split(buffer, "\r\n\r\n"),
         true <- head <> "\r" =~ "Content-Length: #{byte_size(body)}\r" do
      send(test, {:request, socket, head})
      serve(socket, test, "")
    else
      _incomplete ->
        case :gen_tcp.recv(socket, 0) do
          {:ok, more} -> serve(socket, test, buffer <> more)
          {:error, _} -> send(test, {:closed, socket})
        end
    end
  end
end
