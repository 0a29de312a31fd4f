import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/** The adapter's token function. The file has a token, or tells the function to fail or hang. */
final class TokenFile implements Supplier<String> {
  private final Path file;
  private final AtomicBoolean running = new AtomicBoolean();

  TokenFile(Path file) {
    this.file = file;
  }

  @Override
  public String get() {
    if (running.getAndSet(true)) {
      System.err.println("two calls of the token function overlap");
      Runtime.getRuntime().halt(1);
    }
    try {
      String text = Files.readString(file).strip();
      if (text.equals("fail")) {
        throw new IOException("no token");
      }
      if (text.equals("hang")) {
        System.err.println("token function hangs");
        new CountDownLatch(1).await();
      }
      if (text.equals("stick")) {
        running.set(false); // no interrupt ends this call, so the next call may overlap
        new Semaphore(0).acquireUninterruptibly();
      }
      return text;
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    } catch (InterruptedException e) {
      throw new IllegalStateException(e);
    } finally {
      running.set(false);
    }
  }
}
