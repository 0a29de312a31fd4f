package weir.client;

import java.io.IOException;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;

/**
 * One request to one node, and the body of its answer. It limits the node's silence, obeys
 * interrupts, and knows whether the request has left. Any thread may close it.
 */
final class Exchange extends InputStream {
  private static final int DOCUMENT_BYTES_MAX = 512 << 20;
  private static final int PIECE_BYTES = 64 << 10;
  private static final long EARLY_ANSWER_MILLIS = 100;

  /** Until then, the system's buffers may be all that takes an upload. */
  private static final long PROGRESS_AFTER_MILLIS = 1000;

  /**
   * Time limits, in milliseconds.
   *
   * @param connect for the TCP handshake
   * @param open for each other step of a new connection
   * @param answer for each silence from then on
   */
  record Limits(long connect, long open, long answer) {}

  private enum Body {
    SIZED,
    FIRST_CHUNK,
    CHUNKED,
    UNTIL_CLOSE,
    DONE
  }

  final Node node;
  private final Limits limits;

  /** The thread that takes the connection out of here closes it or gives it back, never both. */
  private final AtomicReference<Connection> owned = new AtomicReference<>();

  private volatile boolean closed;
  private Connection connection;
  private Connection.Head head;
  private Body body;
  private long left; // of the body or the chunk
  private boolean sent;

  Exchange(Node node, Limits limits) {
    this.node = node;
    this.limits = limits;
  }

  /** Sends the request, and waits for the head of the answer. */
  void start(Request request, String token, String cluster, String lastId) throws IOException {
    try {
      connect();
      connection.wire.silenceMillis = limits.answer();
      String prefix = connection.targetPrefix();
      head =
          send(request.head(prefix, node.uri.getRawAuthority(), token, cluster, lastId), request);
      node.noteProgress();
      beginBody();
    } catch (IOException e) {
      throw unlessInterrupted(e);
    }
  }

  int status() {
    return head.status();
  }

  /** The name must be in lower case. */
  Optional<String> header(String name) {
    return Optional.ofNullable(head.headers().get(name));
  }

  /** Returns whether any byte of the request may have reached the node. */
  boolean wasSent() {
    return sent;
  }

  byte[] document() throws IOException {
    return readNBytes(
        body == Body.SIZED ? (int) Math.min(left, DOCUMENT_BYTES_MAX) : DOCUMENT_BYTES_MAX);
  }

  @Override
  public int read() throws IOException {
    var one = new byte[1];
    return read(one, 0, 1) < 0 ? -1 : one[0] & 0xff;
  }

  @Override
  public int read(byte[] into, int offset, int length) throws IOException {
    try {
      return length == 0 ? 0 : readBody(into, offset, length);
    } catch (IOException e) {
      throw unlessInterrupted(e);
    }
  }

  /** Closes the connection, unless the whole answer was read and it is back in the pool. */
  @Override
  public void close() {
    closed = true;
    Connection open = owned.getAndSet(null);
    if (open != null) {
      open.close();
    }
  }

  private void connect() throws IOException {
    Connection idle = node.takeIdle();
    connection = idle != null ? idle : new Connection();
    owned.set(connection);
    if (closed) {
      close();
      throw new IOException("closed");
    }
    if (idle == null) {
      connection.wire.silenceMillis = limits.open();
      connection.open(node.uri, node.tls, limits.connect());
    }
  }

  private Connection.Head send(byte[] start, Request request) throws IOException {
    long before = connection.wire.written;
    try {
      upload(start, request.body());
    } catch (IOException e) {
      // A node that refuses a large body may answer before it has all of it.
      connection.wire.silenceMillis = EARLY_ANSWER_MILLIS;
      try {
        Connection.Head early = connection.readHead();
        return new Connection.Head(early.status(), false, early.headers());
      } catch (IOException noAnswer) {
        throw e;
      }
    } finally {
      sent = connection.wire.written > before;
    }
    return connection.readHead();
  }

  private void upload(byte[] start, byte[] bytes) throws IOException {
    long provenAt = Cluster.nowMillis() + PROGRESS_AFTER_MILLIS;
    int first = Math.min(bytes.length, PIECE_BYTES);
    connection.write(
        ByteBuffer.allocate(start.length + first).put(start).put(bytes, 0, first).flip());
    for (int at = first; at < bytes.length; at += PIECE_BYTES) {
      connection.write(ByteBuffer.wrap(bytes, at, Math.min(bytes.length - at, PIECE_BYTES)));
      if (Cluster.nowMillis() > provenAt) {
        node.noteProgress();
      }
    }
  }

  private void beginBody() throws IOException {
    Optional<String> length = status() == 204 ? Optional.of("0") : header("content-length");
    if (header("transfer-encoding").orElse("").equalsIgnoreCase("chunked")) {
      body = Body.FIRST_CHUNK;
    } else if (length.isPresent()) {
      body = Body.SIZED;
      left = parseSize(length.get(), 10);
      if (left == 0) {
        finish();
      }
    } else {
      body = Body.UNTIL_CLOSE;
      left = Long.MAX_VALUE;
    }
  }

  private int readBody(byte[] into, int offset, int length) throws IOException {
    if (left == 0 && body != Body.DONE) {
      beginChunk();
    }
    if (body == Body.DONE) {
      return -1;
    }
    int count = connection.read(into, offset, (int) Math.min(length, left));
    if (count < 0) {
      if (body != Body.UNTIL_CLOSE) {
        throw Connection.endedEarly();
      }
      body = Body.DONE;
      close();
      return -1;
    }
    node.noteProgress();
    left -= count;
    if (left == 0 && body == Body.SIZED) {
      finish();
    }
    return count;
  }

  private void beginChunk() throws IOException {
    if (body == Body.CHUNKED && !connection.readLine().isEmpty()) {
      throw Connection.notHttp();
    }
    body = Body.CHUNKED;
    left = parseSize(connection.readLine().split(";", 2)[0].strip(), 16);
    if (left == 0) {
      connection.readHeaders();
      finish();
    }
  }

  private void finish() {
    body = Body.DONE;
    if (!head.keepsAlive()) {
      close();
    } else if (owned.getAndSet(null) != null) {
      node.keepIdle(connection);
    }
  }

  private static long parseSize(String text, int radix) throws IOException {
    try {
      long size = Long.parseLong(text, radix);
      if (size >= 0) {
        return size;
      }
    } catch (NumberFormatException ignored) {
      // It is as malformed as a negative size.
    }
    throw Connection.notHttp();
  }

  private static IOException unlessInterrupted(IOException error) {
    if (Thread.currentThread().isInterrupted()) {
      throw Cancellation.interrupted();
    }
    return error;
  }
}
