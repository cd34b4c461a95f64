package troika.amqp10;

import static troika.amqp10.Amqp10Timeouts.patientRabbitmq;

import com.rabbitmq.client.amqp.Connection;
import com.rabbitmq.client.amqp.ConnectionBuilder;
import com.rabbitmq.client.amqp.Environment;
import com.rabbitmq.client.amqp.Resource;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import troika.Scenario;
import troika.Tokens;

/** RabbitMQ's Java client renews its token by itself, with {@code PUT /auth/tokens}. */
public final class TokenRenewal {
  public static void main(String[] argv) {
    Scenario.run(argv, TokenRenewal::run);
  }

  private static void run(Scenario s) throws Exception {
    AtomicReference<Supplier<String>> next = new AtomicReference<>(() -> Tokens.of(Tokens.ALL, Tokens.HOUR));
    Map<String, String> ends = new ConcurrentHashMap<>();
    Environment environment = new AmqpEnvironmentBuilder().build();
    ConnectionBuilder builder = patientRabbitmq(environment.connectionBuilder()).host(s.host()).port(s.amqpPort());
    builder.recovery().activated(false);
    builder.oauth2().tokenEndpointUri(Tokens.endpoint(() -> next.get().get())).clientId("app").clientSecret("secret");
    Connection connection = builder.listeners(noting("connection", ends)).build();
    for (String queue : new String[] {"kept", "lost"}) {
      connection.management().queue(s.name(queue)).declare();
      connection.consumerBuilder().queue(s.name(queue)).messageHandler((context, message) -> context.accept())
          .listeners(noting(queue, ends)).build();
    }

    next.set(() -> Tokens.of("troika.read:*/kept*", Tokens.HOUR));
    s.await("the end of the consumer", () -> ends.containsKey("lost"));
    s.equal(1, ends.size(), "what has ended: " + ends);
    s.ok("a narrower token ends a consumer");

    next.set(() -> Tokens.of(Tokens.ALL, -1));
    s.await("the end of the connection", () -> ends.containsKey("connection"));
    s.check(ends.get("connection").contains("AmqpSecurityException"), ends.get("connection"));
    s.ok("an expired token is refused");

    ends.clear();
    for (long seconds = 2; ; seconds *= 2) {
      long end = System.currentTimeMillis() + 1000 * (seconds - 1);
      ConnectionBuilder idle = patientRabbitmq(environment.connectionBuilder()).host(s.host()).port(s.amqpPort());
      idle.recovery().activated(false);
      try {
        idle.username("any").password(Tokens.of(Tokens.ALL, seconds)).listeners(noting("idle", ends)).build();
        break;
      } catch (RuntimeException refused) {
        // The machine is too busy for so short a life.
        s.check(System.currentTimeMillis() >= end, refused.toString());
      }
    }
    s.await("the expiry", () -> ends.getOrDefault("idle", "").contains("AmqpSecurityException"));
    s.ok("an idle connection ends with its token");
  }

  private static Resource.StateListener noting(String name, Map<String, String> ends) {
    return context -> {
      if (context.currentState() == Resource.State.CLOSED) ends.put(name, String.valueOf(context.failureCause()));
    };
  }
}
