package weir.client;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;

/** The threads of a client's writes. They start when they are needed, and end when idle. */
final class Threads {
  private static final long IDLE_SECONDS = 10;

  /** Starts each task at once. Its users bound the number of their tasks. */
  final ExecutorService prompt;

  /** Has one thread for each place of the pool, and a queue. */
  final ThreadPoolExecutor queued;

  private final Set<Thread> all = ConcurrentHashMap.newKeySet();

  Threads(int places) {
    prompt =
        new ThreadPoolExecutor(
            0, Integer.MAX_VALUE, IDLE_SECONDS, SECONDS, new SynchronousQueue<>(), this::create);
    queued =
        new ThreadPoolExecutor(
            places,
            Integer.MAX_VALUE,
            IDLE_SECONDS,
            SECONDS,
            new LinkedBlockingQueue<>(),
            this::create);
    queued.allowCoreThreadTimeOut(true);
  }

  static Thread daemon(String name, Runnable task) {
    var thread = new Thread(task, name);
    thread.setDaemon(true);
    return thread;
  }

  /** Changes the number of threads for the queue, so that a long task holds up no other. */
  synchronized void widen(int count) {
    queued.setCorePoolSize(queued.getCorePoolSize() + count);
  }

  boolean includeCaller() {
    return all.contains(Thread.currentThread());
  }

  /** Lets the tasks finish, and waits for that, unless a task is the caller. */
  void close() {
    prompt.shutdown();
    queued.shutdown();
    try {
      for (Thread thread : includeCaller() ? Set.<Thread>of() : all) {
        thread.join();
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  private Thread create(Runnable task) {
    all.removeIf(thread -> thread.getState() == Thread.State.TERMINATED);
    Thread thread = daemon("weir-writes", task);
    all.add(thread);
    return thread;
  }
}
