package weir.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;

/** A listening socket, at which a test plays the node step by step. */
final class FakeNode implements AutoCloseable {
  private static final int WAIT_MILLIS = 60_000;

  private final ServerSocket listener = new ServerSocket(0, 8, InetAddress.getByName("127.0.0.1"));

  /** Without it, the node takes no tags. */
  String uuid;

  /** A request, with its head and body as text. */
  record Call(Socket socket, String text) {
    /** Begins an answer. Single quotes stand for double quotes. */
    Call begin(int status, String body, String... headers) throws IOException {
      String head = "HTTP/1.1 " + status + " X\r\n";
      for (String header : headers) {
        head += header + "\r\n";
      }
      head += "Weir-Cluster: a\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
      return write(head + "%x\r\n%s\r\n".formatted(body.length(), body.replace('\'', '"')));
    }

    void answer(int status, String body, String... headers) throws IOException {
      begin(status, body, headers).write("0\r\n\r\n").socket.close();
    }

    void expectClosed() throws IOException {
      try (socket) {
        assertEquals(-1, socket.getInputStream().read());
      }
    }

    /** Waits for another request on this connection. */
    Call expectNext(String... parts) throws IOException {
      return readRequest(socket).require(parts);
    }

    private Call require(String... parts) {
      for (String part : parts) {
        assertTrue(text.contains(part), part + " is not in " + text);
      }
      return this;
    }

    Call write(String bytes) throws IOException {
      socket.getOutputStream().write(bytes.getBytes(UTF_8));
      return this;
    }
  }

  FakeNode() throws IOException {
    listener.setSoTimeout(WAIT_MILLIS);
  }

  InetSocketAddress address() {
    return (InetSocketAddress) listener.getLocalSocketAddress();
  }

  WeirClientBuilder client() {
    return WeirClient.builder(url());
  }

  String url() {
    return "http://127.0.0.1:" + listener.getLocalPort();
  }

  /** Waits for the next request but /livez, which must contain all these texts. */
  Call expect(String... parts) throws IOException {
    Call call = readRequest(listener.accept());
    while (call.text.startsWith("GET /livez ")) {
      call.answer(200, "ok", uuid == null ? new String[0] : new String[] {"Weir-Node: " + uuid});
      call = readRequest(listener.accept());
    }
    return call.require(parts);
  }

  private static Call readRequest(Socket socket) throws IOException {
    socket.setSoTimeout(WAIT_MILLIS);
    var in = new BufferedReader(new InputStreamReader(socket.getInputStream(), UTF_8));
    var text = new StringBuilder();
    int length = 0;
    for (String line = in.readLine(); !line.isEmpty(); line = in.readLine()) {
      text.append(line).append('\n');
      if (line.startsWith("Content-Length: ")) {
        length = Integer.parseInt(line.split(" ")[1]);
      }
    }
    for (int i = 0; i < length; i++) {
      text.append((char) in.read());
    }
    return new Call(socket, text.toString());
  }

  @Override
  public void close() throws IOException {
    listener.close();
  }
}
