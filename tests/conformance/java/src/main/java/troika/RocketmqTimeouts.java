package troika;

import java.lang.reflect.Field;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import org.apache.rocketmq.client.impl.MQClientManager;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.remoting.RemotingClient;
import org.apache.rocketmq.remoting.netty.NettyClientConfig;

/**
 * The {@link Timeouts} of RocketMQ's clients for remoting, in versions 4.4 to 5.5.
 *
 * <p>Setters are not enough: many time-outs are literals of 1 to 5 s, and mqadmin and Spring make their own clients.
 * But each client registers in a table when it starts. This class replaces those tables, and raises the time-out of
 * every request. The requests themselves are unchanged.
 */
final class RocketmqTimeouts {
  /** That of a long poll. Clients before 5 wait for all of it after a kill of the server, so it is no longer. */
  private static final int REQUEST_MS = 30_000;

  private interface Change {
    void apply(Object registered) throws ReflectiveOperationException;
  }

  private static final class PatientLock extends ReentrantLock {
    private static final long serialVersionUID = 1;

    @Override
    public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
      return super.tryLock(Math.max(unit.toMillis(time), REQUEST_MS), TimeUnit.MILLISECONDS);
    }
  }

  private RocketmqTimeouts() {}

  static void install() throws ReflectiveOperationException {
    onRegistration(MQClientManager.getInstance(), "factoryTable", instance -> {
      if (!Timeouts.expectsFaults()) raiseAll((MQClientInstance) instance);
    });
  }

  private static void raiseAll(MQClientInstance instance) throws ReflectiveOperationException {
    ((NettyClientConfig) field(instance, "nettyClientConfig").get(instance)).setConnectTimeoutMillis(REQUEST_MS);
    instance.getMQAdminImpl().setTimeoutMillis(REQUEST_MS);
    Object api = instance.getMQClientAPIImpl();
    field(api, "remotingClient").set(api, patient(instance.getMQClientAPIImpl().getRemotingClient()));
    // A client that waits in vain for this lock reports that the topic has no route.
    field(instance, "lockNamesrv").set(instance, new PatientLock());
    // A send has one time-out for all its requests.
    onRegistration(instance, "producerTable", inner -> {
      DefaultMQProducer producer = (DefaultMQProducer) field(inner, "defaultMQProducer").get(inner);
      producer.setSendMsgTimeout(Math.max(producer.getSendMsgTimeout(), REQUEST_MS));
    });
  }

  /** The time-out is the only {@code long} that the methods for requests take. */
  private static Object patient(RemotingClient client) {
    InvocationHandler raising = (proxy, method, arguments) -> {
      for (int i = 0; method.getName().startsWith("invoke") && i < arguments.length; i++) {
        if (arguments[i] instanceof Long ms) arguments[i] = Math.max(ms, REQUEST_MS);
      }
      try {
        return method.invoke(client, arguments);
      } catch (InvocationTargetException e) {
        throw e.getCause();
      }
    };
    return Proxy.newProxyInstance(client.getClass().getClassLoader(), new Class<?>[] {RemotingClient.class}, raising);
  }

  /** Replaces a table that is still empty. */
  private static void onRegistration(Object owner, String table, Change change) throws ReflectiveOperationException {
    field(owner, table).set(owner, new ConcurrentHashMap<String, Object>() {
      @Override
      public Object putIfAbsent(String name, Object registered) {
        try {
          change.apply(registered);
        } catch (ReflectiveOperationException e) {
          throw new IllegalStateException(e);
        }
        return super.putIfAbsent(name, registered);
      }
    });
  }

  private static Field field(Object owner, String name) throws NoSuchFieldException {
    Field field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }
}
