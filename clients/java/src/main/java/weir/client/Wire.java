package weir.client;

import java.io.IOException;
import java.lang.ref.PhantomReference;
import java.lang.ref.Reference;
import java.lang.ref.ReferenceQueue;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.nio.ByteBuffer;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;

/** A TCP connection whose waits have a time limit, and end at an interrupt or a close. */
final class Wire implements AutoCloseable {
  private static final Map<Reference<?>, SocketChannel> OPEN = new ConcurrentHashMap<>();
  private static final ReferenceQueue<Wire> FORGOTTEN = new ReferenceQueue<>();

  private final Reference<Wire> reference = new PhantomReference<>(this, FORGOTTEN);
  private final SocketChannel channel;
  private final Cancellation closing = new Cancellation();
  private volatile Selector selector;

  /** The longest wait of each step. */
  long silenceMillis;

  /** The number of bytes that the system has taken. */
  long written;

  /**
   * Also closes the channels of clients that were dropped without a close. The garbage collector
   * does not close a channel, and a Cleaner would leave a thread.
   */
  Wire() throws IOException {
    for (var each = FORGOTTEN.poll(); each != null; each = FORGOTTEN.poll()) {
      closeChannel(each);
    }
    channel = SocketChannel.open();
    OPEN.put(reference, channel);
  }

  void connect(String host, int port, long connectMillis) throws IOException {
    var address = new InetSocketAddress(lookUp(host), port);
    channel.socket().setTcpNoDelay(true);
    try {
      channel.socket().connect(address, toTimeout(connectMillis));
    } catch (SocketTimeoutException e) {
      throw silent(connectMillis);
    } catch (IOException e) {
      throw new IOException("cannot connect: " + e.getMessage(), e);
    }
  }

  /** Adds at least one byte to a buffer with an array. Returns false at the end of the stream. */
  boolean read(ByteBuffer into) throws IOException {
    channel.configureBlocking(true);
    channel.socket().setSoTimeout(toTimeout(silenceMillis));
    try {
      var in = channel.socket().getInputStream();
      int count = in.read(into.array(), into.position(), into.remaining());
      into.position(into.position() + Math.max(count, 0));
      return count > 0;
    } catch (SocketTimeoutException e) {
      throw silent(silenceMillis);
    }
  }

  void write(ByteBuffer bytes) throws IOException {
    channel.configureBlocking(false); // a blocking write has no time limit
    written += channel.write(bytes);
    if (bytes.hasRemaining()) {
      writeSlowly(bytes);
    }
  }

  /** Returns whether the connection is open and has nothing to read. If not, it is unusable. */
  boolean isQuiet() {
    try {
      channel.configureBlocking(false);
      return channel.read(ByteBuffer.allocate(1)) == 0;
    } catch (IOException e) {
      return false;
    }
  }

  /** Any thread may call it. */
  @Override
  public void close() {
    closeChannel(reference);
    closing.cancel();
    Selector waiting = selector;
    if (waiting != null) {
      waiting.wakeup();
    }
  }

  private static void closeChannel(Reference<?> wire) {
    SocketChannel open = OPEN.remove(wire);
    try {
      if (open != null) {
        open.close();
      }
    } catch (IOException ignored) {
      // The descriptor is free all the same.
    }
  }

  private void writeSlowly(ByteBuffer bytes) throws IOException {
    try (Selector writable = Selector.open()) {
      selector = writable;
      channel.register(writable, SelectionKey.OP_WRITE);
      long deadline = Cluster.nowMillis() + silenceMillis;
      while (bytes.hasRemaining()) {
        long left = deadline - Cluster.nowMillis();
        if (left <= 0) {
          throw silent(silenceMillis);
        }
        if (Thread.currentThread().isInterrupted() || !channel.isOpen()) {
          throw new ClosedChannelException();
        }
        writable.select(key -> {}, left);
        int count = channel.write(bytes);
        written += count;
        deadline = count > 0 ? Cluster.nowMillis() + silenceMillis : deadline;
      }
    } finally {
      selector = null;
    }
  }

  /** The resolver has no time limit and ignores interrupts, so a name gets a thread of its own. */
  private InetAddress lookUp(String host) throws IOException {
    if (isAddress(host)) {
      return InetAddress.getByName(host);
    }
    var address = new CompletableFuture<InetAddress>();
    Runnable lookUp =
        () -> {
          try {
            address.complete(InetAddress.getByName(host));
          } catch (IOException | RuntimeException e) {
            address.completeExceptionally(e);
          }
        };
    Threads.daemon("weir-lookup", lookUp).start();
    if (!closing.await(address, silenceMillis)) {
      throw new SocketTimeoutException("no address after " + silenceMillis + " ms");
    }
    try {
      return address.join();
    } catch (CompletionException e) {
      throw new IOException("cannot connect: " + e.getCause().getMessage(), e.getCause());
    }
  }

  static boolean isAddress(String host) {
    return host.contains(":") || host.matches("\\d+(\\.\\d+){3}");
  }

  private static int toTimeout(long millis) {
    return (int) Math.max(1, Math.min(millis, Integer.MAX_VALUE));
  }

  private static SocketTimeoutException silent(long millis) {
    return new SocketTimeoutException("silent for " + millis + " ms");
  }
}
