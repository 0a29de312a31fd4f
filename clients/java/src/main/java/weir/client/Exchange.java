package weir.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.ConnectException;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.net.http.HttpTimeoutException;
import java.nio.ByteBuffer;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * One request to one node, and the body of its answer.
 *
 * <p>Unlike the streams of HttpClient, it limits the node's silence, obeys interrupts, and knows
 * whether the request has left. It reads only a few buffers ahead. Any thread may close it.
 */
final class Exchange extends InputStream {
  private static final int PIECES_AHEAD = 16;
  private static final int DOCUMENT_BYTES_MAX = 512 << 20;
  private static final int WHOLE_BODY_BYTES_MAX = 1 << 20; // each write copies the whole rest
  private static final Object END = new Object();

  final String node;
  private final long silenceMillis;

  /** Gets the head of the answer, its buffers and END; or a Throwable at any time. */
  private final BlockingQueue<Object> arrivals = new LinkedBlockingQueue<>();

  private final CompletableFuture<Flow.Subscription> subscription = new CompletableFuture<>();
  private final AtomicBoolean maySend = new AtomicBoolean(true);
  private volatile long lastUploadMillis = Cluster.nowMillis();
  private volatile CompletableFuture<?> response;
  private volatile boolean complete;
  private HttpResponse.ResponseInfo head;
  private Iterator<ByteBuffer> buffers = Collections.emptyIterator();
  private ByteBuffer buffer = ByteBuffer.allocate(0);

  private record Piece(List<ByteBuffer> buffers) {}

  Exchange(String node, long silenceMillis) {
    this.node = node;
    this.silenceMillis = silenceMillis;
  }

  /** Sends the request, and waits for the head of the answer. */
  void start(HttpClient http, Request request, String token, String cluster, String lastId)
      throws IOException {
    var sent =
        request
            .head(node, token, cluster, lastId)
            .method(request.method(), new Sender(request.body()))
            .build();
    var future =
        http.sendAsync(
            sent,
            info -> {
              arrivals.add(info);
              return HttpResponse.BodySubscribers.fromSubscriber(new Receiver());
            });
    response = future;
    future.whenComplete(
        (ignored, error) -> {
          if (error != null) {
            arrivals.add(Objects.requireNonNullElse(error.getCause(), error));
          }
        });
    head = (HttpResponse.ResponseInfo) take();
  }

  int status() {
    return head.statusCode();
  }

  Optional<String> cluster() {
    return head.headers().firstValue("Weir-Cluster");
  }

  Optional<String> lastId() {
    return head.headers().firstValue("Weir-Last-Id");
  }

  /** Keeps the request's body from being sent. Returns false if it is too late for that. */
  boolean withdraw() {
    return maySend.getAndSet(false);
  }

  byte[] document() throws IOException {
    return readNBytes(DOCUMENT_BYTES_MAX);
  }

  @Override
  public int read() throws IOException {
    return fill() ? buffer.get() & 0xff : -1;
  }

  @Override
  public int read(byte[] into, int offset, int length) throws IOException {
    if (length > 0 && !fill()) {
      return -1;
    }
    int count = Math.min(length, buffer.remaining());
    buffer.get(into, offset, count);
    return count;
  }

  /** Closes the connection, unless the whole answer has arrived and it is back in the pool. */
  @Override
  public void close() {
    arrivals.add(new IOException("closed"));
    if (!complete && response != null) {
      response.cancel(true);
      subscription.thenAccept(Flow.Subscription::cancel);
    }
  }

  private boolean fill() throws IOException {
    while (!buffer.hasRemaining()) {
      if (buffers.hasNext()) {
        buffer = buffers.next();
      } else if (take() instanceof Piece piece) {
        buffers = piece.buffers().iterator();
        subscription.join().request(1);
      } else {
        arrivals.add(END); // for the next read
        return false;
      }
    }
    return true;
  }

  private Object take() throws IOException {
    Object arrival;
    try {
      long left = silenceMillis;
      do {
        arrival = arrivals.poll(left, MILLISECONDS);
        left = silenceMillis - (Cluster.nowMillis() - lastUploadMillis);
      } while (arrival == null && left > 0);
    } catch (InterruptedException e) {
      throw Cancellation.interrupted();
    }
    if (arrival == null) {
      throw new HttpTimeoutException("silent for " + silenceMillis + " ms");
    }
    if (arrival instanceof Throwable error) {
      throw new IOException(
          error instanceof ConnectException ? "cannot connect" : error.toString(), error);
    }
    return arrival;
  }

  /** Gives the body out once, even if a system property tells HttpClient to repeat a POST. */
  private final class Sender implements HttpRequest.BodyPublisher {
    private final byte[] body;

    Sender(byte[] body) {
      this.body = body;
    }

    @Override
    public long contentLength() {
      return body.length;
    }

    @Override
    public void subscribe(Flow.Subscriber<? super ByteBuffer> subscriber) {
      // HttpClient fails a request whose body is shorter than announced.
      int length = maySend.getAndSet(false) ? body.length : 0;
      if (length == 0) {
        HttpRequest.BodyPublishers.ofByteArray(body, 0, 0).subscribe(subscriber);
      } else if (length > WHOLE_BODY_BYTES_MAX) {
        HttpRequest.BodyPublishers.ofInputStream(() -> new Upload(body)).subscribe(subscriber);
      } else {
        subscriber.onSubscribe(new WholeBody(body, subscriber, new AtomicBoolean()));
      }
    }
  }

  /** A large body, whose progress counts as a sign of life. */
  private final class Upload extends ByteArrayInputStream {
    Upload(byte[] body) {
      super(body);
    }

    @Override
    public int read(byte[] into, int offset, int length) {
      lastUploadMillis = Cluster.nowMillis();
      return super.read(into, offset, length);
    }
  }

  /** Sends a body in one piece, where {@code ofByteArray} copies and writes 16 KiB at a time. */
  private record WholeBody(
      byte[] body, Flow.Subscriber<? super ByteBuffer> subscriber, AtomicBoolean done)
      implements Flow.Subscription {
    @Override
    public void request(long count) {
      if (!done.getAndSet(true)) {
        subscriber.onNext(ByteBuffer.wrap(body));
        subscriber.onComplete();
      }
    }

    @Override
    public void cancel() {
      done.set(true);
    }
  }

  private final class Receiver implements Flow.Subscriber<List<ByteBuffer>> {
    @Override
    public void onSubscribe(Flow.Subscription given) {
      subscription.complete(given);
      given.request(PIECES_AHEAD);
    }

    @Override
    public void onNext(List<ByteBuffer> received) {
      arrivals.add(new Piece(received));
    }

    @Override
    public void onError(Throwable error) {
      arrivals.add(error);
    }

    @Override
    public void onComplete() {
      complete = true;
      arrivals.add(END);
      if (response != null) {
        // HttpClient would do this in the common pool, which on two cores starts a new thread.
        response.complete(null);
      }
    }
  }
}
