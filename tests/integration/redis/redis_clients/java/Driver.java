import java.util.List;
import java.util.Scanner;

/** Uses a node through Lettuce or Jedis. redis_failover.py describes the commands. */
interface Driver {
  String KEY = "/app/orders";

  Object perform(String verb, List<String> words);

  static void main(String[] args) {
    int port = Integer.parseInt(args[1]);
    String password = System.getenv("PASSWORD");
    Driver driver =
        args[0].equals("lettuce")
            ? new LettuceDriver(port, password, args[2].equals("advised"))
            : new JedisDriver(port, password);
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      var words = List.of(lines.nextLine().split(" "));
      try {
        System.out.println("ok " + driver.perform(words.get(0), words.subList(1, words.size())));
      } catch (RuntimeException e) {
        System.out.println("error " + e.getMessage());
      }
    }
  }
}
