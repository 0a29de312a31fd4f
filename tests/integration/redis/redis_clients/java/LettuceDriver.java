import io.lettuce.core.ClientOptions;
import io.lettuce.core.Consumer;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.XGroupCreateArgs;
import io.lettuce.core.XReadArgs;
import io.lettuce.core.XReadArgs.StreamOffset;
import io.lettuce.core.api.StatefulRedisConnection;
import java.util.List;

final class LettuceDriver implements Driver {
  private final RedisClient client;
  private final boolean reconnectsByHand;
  private StatefulRedisConnection<String, String> connection;

  LettuceDriver(int port, String password, boolean advised) {
    var address = RedisURI.Builder.redis("127.0.0.1", port);
    if (password != null) {
      address.withPassword(password.toCharArray());
    }
    client = RedisClient.create(address.build());
    if (advised) {
      client.setOptions(ClientOptions.builder().autoReconnect(false).build());
    }
    reconnectsByHand = advised;
    connection = client.connect();
  }

  @Override
  @SuppressWarnings("unchecked") // Lettuce takes stream offsets as generic varargs
  public Object perform(String verb, List<String> words) {
    if (reconnectsByHand && !connection.isOpen()) {
      connection.close();
      connection = client.connect();
    }
    var redis = connection.sync();
    var one = XReadArgs.Builder.block(0).count(1);
    return switch (verb) {
      case "add" -> redis.xadd(KEY, "n", words.get(0));
      case "multi" -> {
        redis.multi();
        words.forEach(value -> redis.xadd(KEY, "n", value));
        yield redis.exec().size();
      }
      case "read" ->
          redis.xread(one, StreamOffset.from(KEY, words.get(0))).get(0).getBody().get("n");
      case "create" ->
          redis.xgroupCreate(
              StreamOffset.from(KEY, "0"), "mail", XGroupCreateArgs.Builder.mkstream());
      case "work" -> {
        var consumer = Consumer.from("mail", "a");
        var job = redis.xreadgroup(consumer, one, StreamOffset.lastConsumed(KEY)).get(0);
        yield job.getBody().get("n");
      }
      case "ack" -> redis.xack(KEY, "mail", words.get(0));
      case "info" ->
          String.format(
              "%s %d %d %d",
              redis.xinfoStream(KEY).get(1),
              redis.xinfoGroups(KEY).size(),
              redis.xinfoConsumers(KEY, "mail").size(),
              redis.xpending(KEY, "mail").getCount());
      default -> throw new AssertionError("unknown command " + verb);
    };
  }
}
