package troika.rocketmq;

import java.net.ServerSocket;
import troika.Scenario;

/**
 * {@code copyUser} and {@code copyAcl} from a broker of Apache's, which it starts from the jars in {@code apache=JARS}.
 * Both brokers have the super user {@code operator}, because the tool has one pair of keys.
 */
public final class CopiedUsers {
  private static final String SETTINGS = """
      brokerName=source
      brokerIP1=%s
      haListenPort=%d
      mappedFileSizeCommitLog=33554432
      authenticationEnabled=true
      authorizationEnabled=true
      authenticationMetadataProvider=\
      org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider
      authorizationMetadataProvider=org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider
      initAuthenticationUser={"username":"operator","password":"operator-secret"}
      """;

  public static void main(String[] argv) {
    Scenario.run(argv, s -> {
      BrokerProcess source = BrokerProcess.apache(
          s, "source", 7951, "broker.BrokerStartup", SETTINGS.formatted(BrokerProcess.HOST, freePort()));
      try {
        source.start(s);
        s.await("the source has started", () -> source.output().contains("boot success"));
        copy(s, source.address());
      } finally {
        source.kill();
      }
    });
  }

  private static int freePort() throws Exception {
    try (ServerSocket socket = new ServerSocket(0)) {
      return socket.getLocalPort();
    }
  }

  private static void copy(Scenario s, String source) throws Exception {
    SigningTool tool = new SigningTool(s, Access.keys("operator", "operator-secret"));
    SigningClient.prepare(s, tool, "operator", "operator-secret");
    String there = " -b " + source;
    for (String line : new String[] {
      "createUser -u bea -p sesame", "createUser -u boss -p chief -t Super", "createUser -u gone -p left -t Super",
      "updateUser -u gone -s disable", "createAcl -s User:bea -r Topic:pay*,Group:shop -a Pub,Sub -d Allow",
      "createAcl -s User:bea -r Topic:payroll -a Pub -d Deny",
      "createAcl -s User:bea -r Topic:news -a Pub -d Allow -i 192.0.2.0/24"}) {
      tool.change(line + there);
    }
    String both = " -f " + source + " -t " + tool.broker();
    s.ok("copyAcl before copyUser => " + PlainAcl.outcome(tool.run("copyAcl" + both)));
    tool.change("copyUser" + both);
    tool.change("copyAcl" + both);
    s.equal(tool.run("getAcl -s User:bea" + there), tool.run("getAcl -s User:bea"), "the copied entries");
    SigningClient bea = new SigningClient(s, "bea", "sesame");
    bea.expect("a copied user with entries", "sp -p --");
    new SigningClient(s, "boss", "chief").expect("a copied super user", "sp sp sp");
    s.ok("a disabled user => " + tool.run("getUser -u gone").replaceAll(".* ", ""));

    tool.change("updateUser -u bea -p changed" + there);
    tool.change("updateAcl -s User:bea -r Topic:news -a Pub -d Allow" + there);
    tool.change("copyUser -u bea" + both);
    tool.change("copyAcl -s User:bea" + both);
    bea.expect("the old password after a second copy", "-- -- --");
    new SigningClient(s, "bea", "changed").expect("the changes after a second copy", "sp -p s-");

    tool.change("createUser -u late -p secret");
    String back = "copyUser -u late -f " + tool.broker() + " -t " + source;
    s.ok("copyUser to Apache's broker => " + PlainAcl.outcome(tool.run(back)));
  }
}
