package troika.stream;

import com.rabbitmq.stream.Environment;
import com.rabbitmq.stream.StreamException;
import com.rabbitmq.stream.impl.Client;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import troika.Scenario;
import troika.Tokens;

/** RabbitMQ's stream client renews its token by itself, with a second SASL exchange. */
public final class TokenRenewal {
  public static void main(String[] argv) {
    Scenario.run(argv, TokenRenewal::run);
  }

  private static void run(Scenario s) throws Exception {
    AtomicReference<String> scopes = new AtomicReference<>("troika.read:*/*");
    String endpoint = Tokens.endpoint(() -> Tokens.of(scopes.get(), Tokens.HOUR));
    Environment environment = StreamClient.builder(s).oauth2().tokenEndpointUri(endpoint)
        .clientId("app").clientSecret("secret").environmentBuilder().build();
    s.check(!mayCreate(environment, s), "the first token has no such grant");
    scopes.set(Tokens.ALL);
    s.await("the wider token", () -> mayCreate(environment, s));
    scopes.set("troika.read:*/*");
    s.await("the narrower token", () -> !mayCreate(environment, s));
    s.ok("the grants of a new token replace the old ones");

    AtomicBoolean hasEnded = new AtomicBoolean();
    for (long seconds = 2; ; seconds *= 2) {
      long end = System.currentTimeMillis() + 1000 * (seconds - 1);
      try {
        new Client(new Client.ClientParameters().host(s.host()).port(StreamClient.port(s))
            .username("any").password(Tokens.of(Tokens.ALL, seconds)).shutdownListener(why -> hasEnded.set(true)));
        break;
      } catch (StreamException refused) {
        // The machine is too busy for so short a life.
        s.check(System.currentTimeMillis() >= end, refused.toString());
        hasEnded.set(false);
      }
    }
    s.await("the expiry", hasEnded::get);
    s.ok("an idle connection ends with its token");
  }

  private static boolean mayCreate(Environment environment, Scenario s) {
    try {
      environment.streamCreator().stream(s.name("renewed")).create();
      return true;
    } catch (StreamException refused) {
      s.equal(16, (int) refused.getCode(), "the code for a missing right");
      return false;
    }
  }
}
