import java.util.List;
import java.util.Map;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.StreamEntryID;
import redis.clients.jedis.params.XReadGroupParams;
import redis.clients.jedis.params.XReadParams;

final class JedisDriver implements Driver {
  private final RedisClient redis;

  JedisDriver(int port, String password) {
    var config =
        DefaultJedisClientConfig.builder().password(password).socketTimeoutMillis(60_000).build();
    redis = RedisClient.builder().hostAndPort("127.0.0.1", port).clientConfig(config).build();
  }

  @Override
  public Object perform(String verb, List<String> words) {
    return switch (verb) {
      case "add" -> redis.xadd(KEY, StreamEntryID.NEW_ENTRY, Map.of("n", words.get(0)));
      case "multi" -> {
        try (var multi = redis.multi()) {
          words.forEach(value -> multi.xadd(KEY, StreamEntryID.NEW_ENTRY, Map.of("n", value)));
          yield multi.exec().size();
        }
      }
      case "read" -> {
        var one = XReadParams.xReadParams().block(0).count(1);
        var streams = redis.xread(one, Map.of(KEY, new StreamEntryID(words.get(0))));
        yield streams.get(0).getValue().get(0).getFields().get("n");
      }
      case "create" -> redis.xgroupCreate(KEY, "mail", new StreamEntryID(), true);
      case "work" -> {
        var one = XReadGroupParams.xReadGroupParams().block(0).count(1);
        var undelivered = Map.of(KEY, StreamEntryID.XREADGROUP_UNDELIVERED_ENTRY);
        var job = redis.xreadGroup("mail", "a", one, undelivered).get(0).getValue().get(0);
        yield job.getFields().get("n");
      }
      case "ack" -> redis.xack(KEY, "mail", new StreamEntryID(words.get(0)));
      case "info" ->
          String.format(
              "%d %d %d %d",
              redis.xinfoStream(KEY).getLength(),
              redis.xinfoGroups(KEY).size(),
              redis.xinfoConsumers2(KEY, "mail").size(),
              redis.xpending(KEY, "mail").getTotal());
      default -> throw new AssertionError("unknown command " + verb);
    };
  }
}
