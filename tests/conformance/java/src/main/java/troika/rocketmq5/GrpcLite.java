package troika.rocketmq5;

import java.util.Map;
import java.util.TreeMap;
import troika.Scenario;

/**
 * Priorities and lite topics, with the Java client for gRPC. The argument {@code brokers} lists the masters behind the
 * proxy, if there are several. With {@code expiry=true}, it waits minutes for an idle lite topic to expire.
 * Apache 5.5.0 needs {@code simple=false}, because it has no simple consumer of lite topics.
 */
public final class GrpcLite {
  private GrpcLite() {}

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      Map<String, GrpcClient.Step> steps = new TreeMap<>();
      GrpcPriorities.addTo(steps);
      GrpcLiteTopics.addTo(steps);
      if (s.arg("simple", "true").equals("true")) {
        steps.put("a simple consumer gets its lite topics in order", GrpcLiteTopics::simple);
      }
      if (s.arg("expiry", "").equals("true")) {
        steps.put("an idle lite topic expires", GrpcLiteTopics::expiry);
      }
      steps.keySet().removeIf(name -> !name.contains(s.arg("only", "")));
      GrpcClient.runSideBySide(new Grpc(s), steps);
    });
  }
}
