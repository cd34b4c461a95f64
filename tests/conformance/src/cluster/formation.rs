//! Three nodes with one `rabbitmq.conf`, which lists them in `cluster_formation`; then a kill of the leader under pika.

use super::nodes::{NODES, others};
use super::rabbitmq_recipe::{client, prepare, step, typed};
use super::{ClusterCase, ClusterTrial};
use crate::toolchain::ScenarioNeed;

pub const SCENARIOS: &[ClusterCase] = &[ClusterCase {
    clients: &[],
    needs: &[ScenarioNeed::PythonPackages],
    ..ClusterCase::new("cluster forms from rabbitmq.conf", form)
}];

const START: &str = r#"umask 077; printf QWERTYUIOPASDFGHJKLZ > .erlang.cookie
cat > rabbitmq.conf <<END
default_user = app
default_pass = PASSWORD
cluster_formation.peer_discovery_backend = classic_config
cluster_formation.classic_config.nodes.1 = rabbit@node1
cluster_formation.classic_config.nodes.2 = rabbit@node2
cluster_formation.classic_config.nodes.3 = rabbit@node3
END
RABBITMQ_CONFIG_FILE=$HOME/rabbitmq.conf rabbitmq-server -detached"#;

fn form(trial: &mut ClusterTrial) -> Result<String, String> {
    let cluster = &mut trial.cluster;
    prepare(cluster)?;
    for node in NODES.into_iter().rev() {
        typed(cluster, node, START)?;
    }
    cluster.wait_until_whole()?;
    let leader = cluster.wait_for_leader()?;
    let [second, third] = others(leader);
    let hosts = [leader, second, third].map(|node| cluster.nodes[node].host.as_str());
    let mut client = client(cluster, &hosts)?;
    step(cluster, &mut client, "publish")?;
    cluster.kill(leader);
    step(cluster, &mut client, "publish")?;
    step(cluster, &mut client, "check")?;
    Ok(String::new())
}
