//! ActiveMQ's A/B/C cluster on two machines: B and C are master and slave on one store, and A is networked with both.
//! The files differ from ActiveMQ's own only where the guides change them.

use std::fs;
use std::os::unix::fs::symlink;

use super::java_recipes::DrivenProgram;
use super::load::LoadClient;
use super::nodes::{TestCluster, expect};
use super::rabbitmq_recipe::{boot, typed};
use super::{ClusterCase, ClusterTrial, at_path};

const JMS: LoadClient = LoadClient::driven("cluster.SharedStore", "openwire-5.18");

pub const SCENARIOS: &[ClusterCase] = &[
    ClusterCase {
        clients: &[JMS],
        ..ClusterCase::new("A/B/C of ActiveMQ on shared storage", |trial| {
            layout(trial, "static")
        })
    },
    ClusterCase {
        clients: &[JMS],
        is_long: true,
        ..ClusterCase::new("A/B/C of ActiveMQ with masterslave", |trial| {
            layout(trial, "masterslave")
        })
    },
];

const SLAVE: &str = "This broker is now in slave mode";
const A: LayoutBroker = LayoutBroker::new("a", 0, 61616, 8161);
const B: LayoutBroker = LayoutBroker::new("b", 1, 61617, 8162);
const C: LayoutBroker = LayoutBroker::new("c", 1, 61618, 8163);

struct LayoutBroker {
    folder: &'static str,
    node: usize,
    port: u16,
    web_port: u16,
}

impl LayoutBroker {
    const fn new(folder: &'static str, node: usize, port: u16, web_port: u16) -> LayoutBroker {
        LayoutBroker {
            folder,
            node,
            port,
            web_port,
        }
    }

    fn url(&self) -> String {
        format!("tcp://node{}:{}", self.node + 1, self.port)
    }

    fn install(&self, cluster: &TestCluster, store: &str, peers: &str) -> Result<(), String> {
        let (machine, port) = (&cluster.nodes[self.node], self.port);
        let home = cluster.dir.join(&machine.host).join(self.folder);
        let xml = format!(
            r#"<beans><broker brokerName="localhost" dataDirectory="${{activemq.data}}">
  <networkConnectors><networkConnector uri="{peers}"/></networkConnectors>
  <persistenceAdapter><kahaDB directory="{store}"/></persistenceAdapter>
  <transportConnectors>
    <transportConnector name="openwire" uri="tcp://0.0.0.0:{port}?maximumConnections=1000"/>
    <transportConnector name="amqp" uri="amqp://0.0.0.0:5672"/>
    <transportConnector name="stomp" uri="stomp://0.0.0.0:61613"/>
    <transportConnector name="mqtt" uri="mqtt://0.0.0.0:1883"/>
    <transportConnector name="ws" uri="ws://0.0.0.0:61614"/>
  </transportConnectors>
</broker><import resource="jetty.xml"/></beans>"#
        );
        let jetty = format!(
            r#"<beans><bean id="jettyPort"><property name="port" value="{}"/></bean></beans>"#,
            self.web_port
        );
        let write = || {
            fs::create_dir_all(home.join("bin"))?;
            fs::create_dir_all(home.join("conf"))?;
            symlink(&machine.binary, home.join("bin/activemq"))?;
            fs::write(home.join("conf/activemq.xml"), &xml)?;
            fs::write(home.join("conf/jetty.xml"), &jetty)
        };
        write().map_err(at_path(&home))
    }

    fn script(&self, cluster: &TestCluster, task: &str, part: &str) -> Result<(), String> {
        let line = format!("TROIKA_TRUST=private {}/bin/activemq {task}", self.folder);
        let output = typed(cluster, self.node, &line)?;
        expect(output.contains(part), output)
    }

    fn kill(&self, cluster: &mut TestCluster) -> Result<(), String> {
        let status = format!("{}/bin/activemq status", self.folder);
        typed(
            cluster,
            self.node,
            &format!("kill -9 $({status} | head -n 1 | tr -cd 0-9)"),
        )?;
        cluster.wait("it has ended", |cluster| {
            typed(cluster, self.node, &format!("! {status}")).map(drop)
        })
    }

    fn is_open(&self, cluster: &TestCluster) -> [bool; 2] {
        [self.port, self.web_port].map(|port| cluster.nodes[self.node].listens(port))
    }
}

/// `kind` is that of A's connector.
fn layout(trial: &mut ClusterTrial, kind: &str) -> Result<String, String> {
    let cluster = &mut trial.cluster;
    let mut java = DrivenProgram::start(cluster, &JMS)?;
    let (a, b, c) = (A.url(), B.url(), C.url());
    let dir = cluster.dir.canonicalize().map_err(at_path(&cluster.dir))?;
    let store = dir.join("shared/kahadb").display().to_string();
    A.install(
        cluster,
        "${activemq.data}/kahadb",
        &format!("{kind}:({b},{c})"),
    )?;
    for broker in [&B, &C] {
        broker.install(cluster, &store, &format!("static:({a})"))?;
    }
    for node in [A.node, B.node] {
        boot(cluster, node)?;
    }
    // At first, the store has the lock of a running ActiveMQ.
    java.step(cluster, &format!("lock {store}"))?;
    B.script(cluster, "start", "Apache ActiveMQ is the master")?;
    java.step(cluster, "unlock")?;
    cluster.wait("B serves", |it| {
        expect(B.is_open(it) == [true; 2], "not yet")
    })?;
    java.step(cluster, &format!("excluded {store}"))?;
    C.script(cluster, "start", SLAVE)?;
    A.script(cluster, "start", "openwire=61616")?;
    expect(C.is_open(cluster) == [false; 2], "the slave has open ports")?;

    let pair = format!("failover:({b},{c})");
    java.step(
        cluster,
        &format!("consume failover:({a},{b},{c})?randomize=false"),
    )?;
    java.step(cluster, &format!("produce {pair}"))?;
    let mut go_on_at = |cluster: &TestCluster, step: &str, port: u16| {
        let used = java.step(cluster, step)?;
        expect(used.contains(&format!(":{port}")), used)
    };
    go_on_at(cluster, "complete", A.port)?;
    go_on_at(cluster, &format!("store {pair}"), B.port)?;
    B.kill(cluster)?;
    go_on_at(cluster, "complete", A.port)?;
    go_on_at(cluster, &format!("find {pair}"), C.port)?;
    B.script(cluster, "start", SLAVE)?;
    expect(C.is_open(cluster) == [true; 2], "C lacks a port")?;
    // A's own connector reaches C, too.
    go_on_at(cluster, &format!("cross {a} {c}"), C.port)?;

    A.kill(cluster)?;
    go_on_at(cluster, "flows", C.port)?;
    // What A has stored waits for its return.
    A.script(cluster, "start", "openwire=61616")?;
    go_on_at(cluster, "complete", C.port)?;
    B.script(cluster, "stop", "has stopped")?;
    go_on_at(cluster, "complete", C.port).map(|()| String::new())
}
