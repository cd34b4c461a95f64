package troika;

import java.util.regex.Pattern;
import org.apache.activemq.ActiveMQConnectionFactory;

/** The {@link Timeouts} of ActiveMQ's client. The broker's offer limits that for inactivity, so it stays 30 s. */
public final class JmsTimeouts {
  /** The client also waits this long for the broker's first frame, with the handshake of TLS. */
  private static final String INITIAL_DELAY = "wireFormat.maxInactivityDurationInitalDelay=";

  private static final Pattern ADDRESS = Pattern.compile("((?:tcp|ssl)://[^,()?]+)(\\?)?");

  private JmsTimeouts() {}

  public static <F extends ActiveMQConnectionFactory> F patient(F factory) {
    factory.setBrokerURL(patient(factory.getBrokerURL()));
    factory.setCloseTimeout(Timeouts.ANSWER_MS);
    return factory;
  }

  /** Changes each address in a URL, unless the URL has time-outs of its own. */
  public static String patient(String url) {
    if (url.contains(INITIAL_DELAY)) return url;
    String options = "connectionTimeout=" + Timeouts.ANSWER_MS + "&" + INITIAL_DELAY + Timeouts.ANSWER_MS;
    return ADDRESS.matcher(url).replaceAll(address -> "$1?" + options + (address.group(2) == null ? "" : "&"));
  }
}
