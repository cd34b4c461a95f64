package troika.rocketmq5;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.rocketmq.tools.command.MQAdminStartup;
import troika.Scenario;

/** {@code mqadmin updateTopic} sets and removes the retention of a topic. The HTTP API shows the one in effect. */
public final class ReserveTime {
  private ReserveTime() {}

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      String topic = s.name("ReserveTimeTest");
      String[][] changes = {
        {"+reserve.time=24", "24"}, {"+message.type=NORMAL", "24"}, {"+reserve.time=-2", "24"},
        {"+reserve.time=-1", "none"}, {"+reserve.time=1", "1"},
      };
      for (String[] change : changes) {
        String words = "updateTopic -c DefaultCluster -n " + s.nameserver() + " -t " + topic + " -a " + change[0];
        MQAdminStartup.main0(words.split(" "), null);
        s.equal(change[1], hours(s, topic), "the retention after " + change[0]);
        s.ok(change[0]);
      }
    });
  }

  private static String hours(Scenario s, String topic) throws Exception {
    URI uri = URI.create("http://" + s.host() + ":" + s.arg("management", "15672") + "/api/troika/topics/%2F/" + topic);
    String login = Base64.getEncoder().encodeToString("guest:guest".getBytes(StandardCharsets.UTF_8));
    HttpRequest request = HttpRequest.newBuilder(uri).header("Authorization", "Basic " + login).build();
    HttpClient client = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    HttpResponse<String> response = client.send(request, HttpResponse.BodyHandlers.ofString());
    s.equal(200, response.statusCode(), response.body());
    Matcher found = Pattern.compile("\"retention_hours\":(\\d+)").matcher(response.body());
    return found.find() ? found.group(1) : "none";
  }
}
