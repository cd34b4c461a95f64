package troika.xa;

import static troika.JmsTimeouts.patient;
import static troika.Timeouts.ANSWER_MS;

import com.arjuna.ats.arjuna.common.ObjectStoreEnvironmentBean;
import com.arjuna.ats.arjuna.common.arjPropertyManager;
import com.arjuna.ats.arjuna.common.recoveryPropertyManager;
import com.arjuna.ats.jta.common.jtaPropertyManager;
import com.arjuna.common.internal.util.propertyservice.BeanPopulator;
import jakarta.jms.XAConnectionFactory;
import jakarta.transaction.TransactionManager;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import javax.sql.XADataSource;
import org.h2.jdbcx.JdbcDataSource;
import org.jboss.narayana.jta.jms.ConnectionFactoryProxy;
import org.jboss.narayana.jta.jms.TransactionHelperImpl;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.jms.XAConnectionFactoryWrapper;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.transaction.PlatformTransactionManager;
import troika.Scenario;

/** A Spring Boot application with the starter for ActiveMQ, Narayana as its transaction manager, and H2. */
@SpringBootApplication(proxyBeanMethods = false)
public class Shop {
  private static final String HOME = System.getProperty("user.home");

  /** What Spring Boot has configured; recovery needs it without the transaction manager. */
  final AtomicReference<XAConnectionFactory> broker = new AtomicReference<>();

  static ConfigurableApplicationContext start(Scenario s) throws Exception {
    configureNarayana();
    Map<String, Object> properties = new HashMap<>();
    properties.put("logging.level.root", "error");
    properties.put("spring.main.banner-mode", "off");
    properties.put("spring.activemq.broker-url", patient(s.arg("url", s.openwireUrl())));
    properties.put("spring.activemq.close-timeout", ANSWER_MS);
    properties.put("spring.activemq.user", s.arg("user", "guest"));
    properties.put("spring.activemq.password", s.arg("password", "guest"));
    properties.put("spring.jms.template.receive-timeout", "400ms");
    return new SpringApplicationBuilder(Shop.class).properties(properties).run();
  }

  /** Its log is in the directory of the scenario. It listens on no port, and recovers without long pauses. */
  private static void configureNarayana() throws Exception {
    BeanPopulator.getDefaultInstance(ObjectStoreEnvironmentBean.class).setObjectStoreDir(HOME + "/narayana");
    for (String store : List.of("communicationStore", "stateStore")) {
      BeanPopulator.getNamedInstance(ObjectStoreEnvironmentBean.class, store).setObjectStoreDir(HOME + "/narayana");
    }
    arjPropertyManager.getCoreEnvironmentBean().setNodeIdentifier("shop");
    arjPropertyManager.getCoreEnvironmentBean()
        .setProcessImplementationClassName("com.arjuna.ats.internal.arjuna.utils.UuidProcessId");
    arjPropertyManager.getCoordinatorEnvironmentBean().setTransactionStatusManagerEnable(false);
    arjPropertyManager.getCoordinatorEnvironmentBean().setDefaultTimeout(0);
    recoveryPropertyManager.getRecoveryEnvironmentBean().setRecoveryListener(false);
    recoveryPropertyManager.getRecoveryEnvironmentBean().setRecoveryBackoffPeriod(1);
    jtaPropertyManager.getJTAEnvironmentBean().setXaRecoveryNodes(List.of("shop"));
    jtaPropertyManager.getJTAEnvironmentBean().setOrphanSafetyInterval(0);
  }

  static TransactionManager narayana() {
    return com.arjuna.ats.jta.TransactionManager.transactionManager();
  }

  /** By reflection, because the scenarios are compiled against the Spring that has {@code javax.transaction}. */
  @Bean
  PlatformTransactionManager transactionManager() throws ReflectiveOperationException {
    Class<?> jta = Class.forName("org.springframework.transaction.jta.JtaTransactionManager");
    return (PlatformTransactionManager) jta.getConstructor(TransactionManager.class).newInstance(narayana());
  }

  @Bean
  XAConnectionFactoryWrapper enlistingWrapper() {
    return factory -> {
      broker.set(factory);
      return new ConnectionFactoryProxy(factory, new TransactionHelperImpl(narayana()));
    };
  }

  static XADataSource database() {
    JdbcDataSource database = new JdbcDataSource();
    database.setURL("jdbc:h2:file:" + HOME + "/shop;WRITE_DELAY=0;DB_CLOSE_DELAY=-1");
    return database;
  }
}
