package troika.rocketmq;

import java.util.Queue;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;
import troika.Scenario;

/** ACL 2.0 with mqadmin 5. The server has the super user {@code operator}, and needs keys from everyone. */
public final class Acl {
  private static final String ENTRY = "createAcl -s User:ann ";

  public static void main(String[] argv) {
    Scenario.run(argv, Acl::body);
  }

  static void body(Scenario s) throws Exception {
    SigningTool tool = new SigningTool(s, Access.keys("operator", "operator-secret"));
    SigningClient.prepare(s, tool, "operator", "operator-secret");
    tool.change("createUser -u ann -p sesame");
    SigningClient ann = new SigningClient(s, "ann", "sesame");
    ann.expect("a new user may do nothing", "-- -- --");
    tool.change(ENTRY + "-r Topic:pay* -a Pub,Sub -d Allow");
    ann.expect("a prefix, without a group", "s- s- --");
    tool.change(ENTRY + "-r Group:shop -a Sub,Get -d Allow");
    ann.expect("with a group", "sp sp --");
    tool.change("updateAcl -s User:ann -r Topic:payroll -a Pub -d Deny");
    tool.change(ENTRY + "-r Topic:news -a Pub -d Allow -i 192.0.2.0/24");
    ann.expect("a denial, and another source address", "sp -p --");
    tool.change("updateAcl -s User:ann -r Topic:news -a Pub -d Allow -i 192.0.2.1,0.0.0.0/1");
    ann.expect("the own source address", "sp -p s-");

    s.killServer();
    ann.expect("after a restart", "sp -p s-");
    String entries = "User:ann Custom Topic:pay* [Pub, Sub] null Allow; "
        + "User:ann Custom Group:shop [Sub, Get] null Allow; "
        + "User:ann Custom Topic:payroll [Pub] null Deny; User:ann Custom Topic:news [Pub] [192.0.2.1, ";
    String acl = tool.run("getAcl -s User:ann");
    s.check(acl.startsWith(entries), acl);
    s.ok("getAcl => " + acl);
    s.ok("listAcl => " + tool.run("listAcl -s ann -r Group").split("; get acl")[0]);
    s.ok("getUser => " + tool.run("getUser -u ann"));
    s.check(tool.run("listUser").contains("operator"), "the list of users");
    s.ok("getUser of nobody => " + tool.run("getUser -u nobody"));
    for (String line : new String[] {
      "createUser -u ann -p other", "updateUser -u nobody -p other", "getAcl -s User:nobody",
      "createAcl -s User:nobody -r Topic:pay -a Pub -d Allow", ENTRY + "-r Topic:pay -a Any -d Allow",
      ENTRY + "-r Topic:pay -a Pub -d Allow -i host"}) {
      s.equal("refused 16", tool.run(line), line);
      s.ok("refused: " + line);
    }

    copy(s, tool);
    ann.expect("after copying", "sp -p s-");
    s.equal(acl, tool.run("getAcl -s User:ann"), "the entries after copying");

    SigningTool own = new SigningTool(s, Access.keys("ann", "sesame"));
    s.equal("refused 16", own.run("createUser -u bob -p secret"), "users by an ordinary user");
    s.equal("refused 16", own.run("updateTopic -t payments"), "Pub and Sub create no topic");
    tool.change(ENTRY + "-r Topic:pay* -a Pub,Sub,Create,Get -d Allow");
    own.change("updateTopic -t payments");
    s.equal("refused 16", own.run("deleteTopic -t payments"), "Create deletes no topic");
    s.ok("Create and Delete");
    push(s);

    tool.change("updateUser -u ann -s disable");
    ann.expect("a disabled user", "-- -- --");
    tool.change("updateUser -u ann -s enable");
    tool.change("deleteAcl -s User:ann -r Topic:payroll");
    ann.expect("enabled, and without the denial", "sp sp s-");
    tool.change("deleteAcl -s User:ann");
    ann.expect("without entries", "-- -- --");
    tool.change("updateUser -u ann -t Super");
    ann.expect("a super user", "sp sp sp");
    // With -c, the tool would sign for the next node of a cluster with the old password.
    own.change("updateUser -u ann -p changed -b " + tool.broker());
    ann.expect("the old password", "-- -- --");
    ann = new SigningClient(s, "ann", "changed");
    ann.expect("the new password", "sp sp sp");
    s.ok("an entry for the cluster => " + PlainAcl.outcome(tool.run(ENTRY + "-r Cluster:* -a Get -d Allow")));
    tool.change("deleteUser -u ann");
    ann.expect("a deleted user", "-- -- --");
  }

  /** The broker is both source and target, so the tool writes back what it has read. See also {@link CopiedUsers}. */
  static void copy(Scenario s, SigningTool tool) throws Exception {
    String broker = tool.broker();
    String both = " -f " + broker + " -t " + broker;
    tool.change("copyUser -u ann" + both);
    tool.change("copyAcl -s User:ann" + both);
    s.ok("copyUser and copyAcl");
  }

  static void push(Scenario s) throws Exception {
    DefaultMQPushConsumer c = new DefaultMQPushConsumer(
        SigningClient.GROUP, Access.keys("ann", "sesame"), new AllocateMessageQueueAveragely());
    c.setNamesrvAddr(s.nameserver());
    // The member with the first name gets the only queue.
    c.setInstanceName("0");
    c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    c.subscribe("pay", "*");
    Queue<MessageExt> seen = Rocket.collect(c);
    c.start();
    s.await("a message for a push consumer", () -> !seen.isEmpty());
    c.shutdown();
    s.ok("a push consumer");
  }
}
