package troika;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.security.GeneralSecurityException;
import java.util.Base64;
import java.util.function.Supplier;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;

/** Access tokens for a server with {@code settings/tokens.toml}. */
public final class Tokens {
  public static final String ALL = "troika.configure:*/*/* troika.write:*/*/* troika.read:*/*/*";
  public static final int HOUR = 3600;
  private static final byte[] SECRET = "a secret of the scenarios, and of nobody else".getBytes(UTF_8);

  private Tokens() {}

  /** Each has more than 20 KB, as that of a user in many groups does. */
  public static String of(String scopes, long seconds) {
    long expiry = System.currentTimeMillis() / 1000 + seconds;
    String claims = "{\"sub\":\"ann\",\"aud\":\"troika\",\"exp\":" + expiry + ",\"scope\":\"" + scopes
        + "\",\"groups\":\"" + "x".repeat(16_000) + "\"}";
    String signed = encoded("{\"alg\":\"HS256\"}".getBytes(UTF_8)) + "." + encoded(claims.getBytes(UTF_8));
    try {
      Mac mac = Mac.getInstance("HmacSHA256");
      mac.init(new SecretKeySpec(SECRET, "HmacSHA256"));
      return signed + "." + encoded(mac.doFinal(signed.getBytes(UTF_8)));
    } catch (GeneralSecurityException e) {
      throw new IllegalStateException(e);
    }
  }

  /** Starts a token endpoint and returns its address. It understates the life of a token, so clients renew soon. */
  public static String endpoint(Supplier<String> tokens) throws IOException {
    HttpServer server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
    server.createContext("/token", exchange -> {
      byte[] body = ("{\"access_token\":\"" + tokens.get() + "\",\"expires_in\":2}").getBytes(UTF_8);
      exchange.getResponseHeaders().set("content-type", "application/json");
      exchange.sendResponseHeaders(200, body.length);
      exchange.getResponseBody().write(body);
      exchange.close();
    });
    server.start();
    return "http://127.0.0.1:" + server.getAddress().getPort() + "/token";
  }

  private static String encoded(byte[] bytes) {
    return Base64.getUrlEncoder().withoutPadding().encodeToString(bytes);
  }
}
