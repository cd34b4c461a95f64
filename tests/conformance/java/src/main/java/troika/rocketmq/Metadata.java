package troika.rocketmq;

import com.alibaba.fastjson.JSON;
import com.alibaba.fastjson.JSONObject;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import troika.Scenario;

/** Topics and groups come back from the file of {@code mqadmin exportMetadata}, and from Troika's own export. */
public final class Metadata {
  public static void main(String[] argv) {
    Scenario.run(argv, Metadata::body);
  }

  static void body(Scenario s) throws Exception {
    SigningTool tool = new SigningTool(s, null);
    tool.change("updateTopic -t orders -r 3 -w 2");
    tool.change("updateTopic -t archive -r 1 -w 1 -p 4");
    tool.change("updateSubGroup -g shop -r 3 -q 2 -d false");
    String file = export(tool);
    String definitions = request(s, null);
    // As an editor on Windows saves it.
    String saved = "\uFEFF" + file.replace("\n", "\r\n");
    for (String document : new String[] {saved, definitions}) {
      tool.change("deleteTopic -t orders");
      tool.change("deleteTopic -t archive");
      tool.change("deleteSubGroup -g shop");
      s.check(!export(tool).contains("orders"), "the topic is deleted");
      for (int i = 0; i < 2; i++) {
        s.equal("", request(s, document), "the notes of the import");
        s.equal(tables(file), tables(export(tool)), "topics and groups");
      }
      s.ok(document.equals(saved) ? "from exportMetadata" : "from definitions");
    }
    DefaultMQProducer p = Rocket.producer(s, "PG_metadata");
    s.equal(2, p.fetchPublishMessageQueues("orders").size(), "queues for a producer");
    p.send(Rocket.message("orders", "T", "x"));
    s.ok("a producer uses the imported topic");
  }

  static String export(SigningTool tool) throws Exception {
    Path directory = Files.createTempDirectory("metadata");
    tool.change("exportMetadata -f " + directory);
    Path file = directory.resolve("metadata.json");
    String text = Files.readString(file);
    Files.delete(file);
    Files.delete(directory);
    return text;
  }

  static JSONObject tables(String file) {
    JSONObject document = JSON.parseObject(file);
    document.remove("exportTime");
    return document;
  }

  /** Imports a document, or exports without one. Returns the body of the answer. */
  static String request(Scenario s, String document) throws Exception {
    URI address = URI.create("http://" + s.host() + ":" + s.arg("management") + "/api/definitions");
    HttpURLConnection http = (HttpURLConnection) address.toURL().openConnection();
    String login = Base64.getEncoder().encodeToString("guest:guest".getBytes(StandardCharsets.UTF_8));
    http.setRequestProperty("Authorization", "Basic " + login);
    if (document != null) {
      http.setRequestProperty("Content-Type", "application/json");
      http.setDoOutput(true);
      http.getOutputStream().write(document.getBytes(StandardCharsets.UTF_8));
    }
    boolean failed = http.getResponseCode() >= 400;
    return new String((failed ? http.getErrorStream() : http.getInputStream()).readAllBytes(), StandardCharsets.UTF_8);
  }
}
