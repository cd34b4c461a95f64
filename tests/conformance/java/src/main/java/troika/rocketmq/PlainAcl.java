package troika.rocketmq;

import troika.Scenario;

/** ACL 1.0 with mqadmin 4.9. The server has the administrator {@code operator}, and needs keys from everyone. */
public final class PlainAcl {
  private static final String ACCOUNT = "updateAclConfig -a shopper -s shopper-secret ";

  public static void main(String[] argv) {
    Scenario.run(argv, PlainAcl::body);
  }

  static void body(Scenario s) throws Exception {
    SigningTool tool = new SigningTool(s, Access.keys("operator", "operator-secret"));
    SigningClient.prepare(s, tool, "operator", "operator-secret");
    SigningClient shopper = new SigningClient(s, "shopper", "shopper-secret");
    shopper.expect("an unknown account may do nothing", "-- -- --");
    tool.change(ACCOUNT + "-i DENY -u SUB -t pay=PUB|SUB,news=SUB");
    shopper.expect("listed topics, and DENY for the rest", "sp -- -p");
    tool.change(ACCOUNT + "-i PUB|SUB -u SUB -t pay=DENY,news=PUB");
    shopper.expect("a list restricts the default", "-- sp s-");
    tool.change(ACCOUNT + "-g shop=DENY");
    shopper.expect("a denied group, and the other parts stay", "-- s- s-");

    s.killServer();
    shopper.expect("after a restart", "-- s- s-");
    String accounts = tool.run("getAclConfig");
    String account = accounts.substring(accounts.indexOf("accessKey : shopper")).split("; accessKey")[0];
    String written = "admin : false; defaultTopicPerm : PUB|SUB; defaultGroupPerm : SUB; "
        + "topicPerms : [pay=DENY, news=PUB]; groupPerms : [shop=DENY]";
    s.check(account.endsWith(written), account);
    s.ok("getAclConfig returns what was written");
    s.ok("getAclConfig shows the secret => " + accounts.contains("shopper-secret"));
    s.check(tool.run("clusterAclConfigVersion").contains("DefaultCluster broker-a"), "the version");
    s.ok("clusterAclConfigVersion");

    s.ok("a short key => " + tool.run("updateAclConfig -a ann -s ann-secret"));
    s.ok("a wrong permission => " + tool.run(ACCOUNT + "-t pay=ALL"));
    SigningTool own = new SigningTool(s, Access.keys("shopper", "shopper-secret"));
    s.check(own.run("updateTopic -t mine").startsWith("refused"), "only an admin creates topics");
    s.ok("accounts for an ordinary user => " + outcome(own.run("getAclConfig")));
    tool.change("updateAclConfig -a manager -s manager-secret -m true");
    new SigningClient(s, "manager", "manager-secret").expect("a new admin", "sp sp sp");
    new SigningTool(s, Access.keys("manager", "manager-secret")).change("deleteAclConfig -a shopper");
    shopper.expect("a deleted account", "-- -- --");
    s.ok("a white list of an account => " + outcome(tool.run(ACCOUNT + "-w 192.0.2.*")));
    s.ok("updateGlobalWhiteAddr => " + outcome(tool.run("updateGlobalWhiteAddr -g 192.0.2.*")));
  }

  static String outcome(String printed) {
    return printed.startsWith("refused") ? printed : "done";
  }
}
