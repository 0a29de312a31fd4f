import java.util.Collections;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import weir.client.NewEvent;
import weir.client.WeirClient;

/** For each line "CALLERS MILLISECONDS BYTES", produces single events and prints their number. */
final class Callers {
  public static void main(String[] arguments) throws Exception {
    ExecutorService threads = Executors.newCachedThreadPool();
    try (WeirClient weir = WeirClient.builder(arguments[0]).build()) {
      for (Scanner input = new Scanner(System.in); input.hasNextInt(); ) {
        int callers = input.nextInt();
        long end = System.nanoTime() + input.nextInt() * 1_000_000L;
        String data = "x".repeat(input.nextInt());
        Callable<Long> caller =
            () -> {
              long count = 0;
              for (; System.nanoTime() - end < 0; count++) {
                weir.produce("/callers", NewEvent.text(data));
              }
              return count;
            };
        long total = 0;
        for (Future<Long> count : threads.invokeAll(Collections.nCopies(callers, caller))) {
          total += count.get();
        }
        System.out.println(total);
      }
    } finally {
      threads.shutdownNow();
    }
  }
}
