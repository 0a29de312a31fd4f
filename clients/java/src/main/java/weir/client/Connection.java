package weir.client;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.EOFException;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.URI;
import java.nio.ByteBuffer;
import java.security.NoSuchAlgorithmException;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;

/**
 * A connection to a node, with TLS or through the JVM's proxy if necessary.
 *
 * <p>java.net.http would not do. Cancelling one of its requests may close a connection that the
 * next request already uses, it hides the progress of a handshake, and Java 17 cannot close it.
 */
final class Connection implements AutoCloseable {
  private static final int BUFFER_BYTES = 32 << 10;
  private static final int HEAD_BYTES_MAX = 64 << 10;
  private static final Pattern STATUS_LINE = Pattern.compile("(?s)HTTP/1\\.[01] \\d{3}( .*)?");

  /** The head of an answer. The names of its headers are in lower case. */
  record Head(int status, boolean keepsAlive, Map<String, String> headers) {}

  final Wire wire = new Wire();
  long idleSinceMillis;
  private final ByteBuffer buffer = ByteBuffer.allocate(BUFFER_BYTES).flip();
  private Tls tls;
  private String targetPrefix;

  Connection() throws IOException {}

  /** A null context stands for the JVM's default. */
  void open(URI node, SSLContext context, long connectMillis) throws IOException {
    boolean secure = node.getScheme().equals("https");
    int port = node.getPort() >= 0 ? node.getPort() : secure ? 443 : 80;
    InetSocketAddress proxy = findProxy(node);
    targetPrefix = proxy == null || secure ? node.getRawPath() : node.toString();
    if (proxy == null) {
      wire.connect(node.getHost(), port, connectMillis);
    } else {
      wire.connect(proxy.getHostString(), proxy.getPort(), connectMillis);
    }
    if (secure) {
      if (proxy != null) {
        tunnel(node.getHost() + ":" + port);
      }
      tls = new Tls(wire, orDefault(context), node.getHost().replaceAll("[\\[\\]]", ""), port);
    }
  }

  /** Returns the text before the target of each request. */
  String targetPrefix() {
    return targetPrefix;
  }

  void write(ByteBuffer bytes) throws IOException {
    if (tls != null) {
      tls.write(bytes);
    } else {
      wire.write(bytes);
    }
  }

  /** Returns the number of bytes, or -1 at the end of the stream. */
  int read(byte[] into, int offset, int length) throws IOException {
    if (!fill()) {
      return -1;
    }
    int count = Math.min(length, buffer.remaining());
    buffer.get(into, offset, count);
    return count;
  }

  String readLine() throws IOException {
    var line = new StringBuilder();
    while (line.length() < HEAD_BYTES_MAX) {
      if (!fill()) {
        throw endedEarly();
      }
      char next = (char) (buffer.get() & 0xff);
      if (next == '\n') {
        return line.toString().stripTrailing();
      }
      line.append(next);
    }
    throw notHttp();
  }

  /** Reads the next head that is not an interim answer. */
  Head readHead() throws IOException {
    while (true) {
      String first = readLine();
      if (!STATUS_LINE.matcher(first).matches()) {
        throw notHttp();
      }
      Map<String, String> headers = readHeaders();
      int status = Integer.parseInt(first, 9, 12, 10);
      if (status >= 200) {
        String options = headers.getOrDefault("connection", "").toLowerCase(Locale.ROOT);
        return new Head(status, first.charAt(7) == '1' && !options.contains("close"), headers);
      }
    }
  }

  Map<String, String> readHeaders() throws IOException {
    var headers = new HashMap<String, String>();
    int size = 0;
    for (String line = readLine(); !line.isEmpty(); line = readLine()) {
      int colon = line.indexOf(':');
      size += line.length();
      if (colon < 0 || line.indexOf('\r') >= 0 || size > HEAD_BYTES_MAX) {
        throw notHttp();
      }
      String name = line.substring(0, colon).toLowerCase(Locale.ROOT);
      String value = line.substring(colon + 1).strip();
      headers.merge(name, value, (old, next) -> old.equals(next) ? old : old + ", " + next);
    }
    return headers;
  }

  /** Returns whether the node has sent nothing since its last answer, and has not closed. */
  boolean isQuiet() {
    return !buffer.hasRemaining() && (tls == null || !tls.hasUnreadBytes()) && wire.isQuiet();
  }

  @Override
  public void close() {
    wire.close();
  }

  static IOException endedEarly() {
    return new EOFException("the connection ended before the answer was complete");
  }

  static IOException notHttp() {
    return new IOException("the answer is not HTTP: check the URL");
  }

  private boolean fill() throws IOException {
    if (buffer.hasRemaining()) {
      return true;
    }
    try {
      return tls != null ? tls.read(buffer.clear()) : wire.read(buffer.clear());
    } finally {
      buffer.flip();
    }
  }

  private void tunnel(String authority) throws IOException {
    String head = "CONNECT " + authority + " HTTP/1.1\r\nHost: " + authority + "\r\n\r\n";
    write(ByteBuffer.wrap(head.getBytes(ISO_8859_1)));
    int status = readHead().status();
    if (status >= 300) {
      throw new IOException("the proxy has refused to connect, with status " + status);
    }
    if (buffer.hasRemaining()) { // these bytes would pass for the node's, without TLS
      throw new IOException("the proxy has sent data before the TLS handshake");
    }
  }

  private static InetSocketAddress findProxy(URI node) {
    ProxySelector selector = ProxySelector.getDefault();
    List<Proxy> proxies = selector == null ? List.of() : selector.select(node);
    return !proxies.isEmpty() && proxies.get(0).type() == Proxy.Type.HTTP
        ? (InetSocketAddress) proxies.get(0).address()
        : null;
  }

  private static SSLContext orDefault(SSLContext context) throws IOException {
    try {
      return context != null ? context : SSLContext.getDefault();
    } catch (NoSuchAlgorithmException e) {
      throw new IOException("the JVM's default settings for TLS are invalid", e);
    }
  }
}
