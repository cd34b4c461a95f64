//! `cluster_formation`, with the keys that guides, charts and the operator for Kubernetes write.

use std::fs;

use crate::foreign::KeyOutcome;
use crate::{ClusterConfig, DiscoveryRule, RabbitmqNode, ServerConfig};

const POD: &str = "rabbit@mq-server-1.mq-nodes.shop";

/// `files` are in RabbitMQ's folder. Both commands must give the same cluster.
fn load(files: &[(&str, &str)], variables: &[(&str, &str)]) -> Result<ServerConfig, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let text = text.replace("cf.", "cluster_formation.");
        fs::write(folder.path().join(name), text).unwrap();
    }
    let named = [("TROIKA__RABBITMQ__FILE", folder.path().to_str().unwrap())];
    let all = variables.iter().chain(&named);
    let environment =
        Vec::from_iter(all.map(|(name, value)| (name.to_string(), value.to_string())));
    let node = RabbitmqNode::of(&environment, "here").unwrap();
    let [served, started] = [None, Some(node)].map(|node| {
        ServerConfig::load_as(node, None, environment.clone(), [])
            .map_err(|error| error.to_string())
    });
    let shown = |config: &Result<ServerConfig, String>| {
        let cluster = config.as_ref().map_err(String::clone)?.cluster.clone();
        Ok::<_, String>(cluster.map(|it| (it.name(), it.seeds, it.cookie)))
    };
    assert_eq!(shown(&served), shown(&started));
    started
}

fn cluster(conf: &str, name: &str) -> ClusterConfig {
    let config = load(&[("rabbitmq.conf", conf)], &[("RABBITMQ_NODENAME", name)]);
    config.unwrap().cluster.unwrap()
}

fn seeds(cluster: &ClusterConfig) -> String {
    Vec::from_iter(cluster.seeds.iter().map(ToString::to_string)).join(" ")
}

#[test]
fn a_list_is_read_in_each_syntax() {
    let listed = "cf.classic_config.nodes.1 = rabbit@a\ncf.classic_config.nodes.b = hare@B\n";
    let with_backend =
        format!("cf.peer_discovery_backend = rabbit_peer_discovery_classic_config\n{listed}");
    let advanced = "[{rabbit, [{cluster_nodes, {['rabbit@a', 'hare@b'], disc}}]}].";
    let older = "[{rabbit, [{cluster_nodes, ['rabbit@a', hare@b]}]}].";
    let replaced = ("rabbitmq.conf", "cf.classic_config.nodes.7 = rabbit@gone");
    let argument = (
        "RABBITMQ_SERVER_START_ARGS",
        "-rabbit cluster_nodes {['rabbit@a','hare@b'],disc}",
    );
    for (files, variable) in [
        (&[("rabbitmq.conf", listed)][..], None),
        (&[("rabbitmq.conf", &*with_backend)], None),
        (&[replaced, ("advanced.config", advanced)], None),
        (&[("rabbitmq.config", older)], None),
        (&[], Some(argument)),
    ] {
        let variables = Vec::from_iter(
            variable
                .into_iter()
                .chain([("RABBITMQ_NODENAME", "rabbit@a")]),
        );
        let cluster = load(files, &variables).unwrap().cluster.unwrap();
        assert_eq!(cluster.discovery, Some(DiscoveryRule::List));
        assert_eq!(
            (&*cluster.name(), &*seeds(&cluster)),
            ("a:25672", "a:25672 hare@b:25672")
        );
        assert!(cluster.secret_file.ends_with(".erlang.cookie"));
    }
}

#[test]
fn a_node_without_a_list_stays_single() {
    for file in [
        (
            "rabbitmq.conf",
            "cf.peer_discovery_backend = classic_config\ncf.node_type = disc",
        ),
        (
            "rabbitmq.conf",
            "cf.k8s.host = kubernetes.default\ncf.target_cluster_size_hint = 3",
        ),
        (
            "advanced.config",
            "[{rabbit, [{cluster_nodes, {[], disc}}]}].",
        ),
    ] {
        assert_eq!(load(&[file], &[]).unwrap().cluster, None, "{file:?}");
    }
}

#[test]
fn name_and_cookie_come_from_where_rabbitmq_has_them() {
    let conf = (
        "rabbitmq.conf",
        "cf.classic_config.nodes.1 = rabbit@a.example.org",
    );
    assert_eq!(cluster(conf.1, "rabbit@a").name(), "a.example.org:25672");
    assert_eq!(cluster(conf.1, "rabbit@a.other").name(), "a.other:25672");
    let in_file = ("rabbitmq-env.conf", "NODENAME=hare@b\nDIST_PORT=7\n");
    let of = |files: &[_], variables: &[_]| {
        let cluster = load(files, variables).unwrap().cluster.unwrap();
        (cluster.name(), cluster.cookie.map(|it| it.0))
    };
    assert_eq!(of(&[conf, in_file], &[]), ("hare@b:7".into(), None));
    let argument = (
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS",
        "+P 9 -setcookie \"sesame\"",
    );
    let named = [("RABBITMQ_NODENAME", "rabbit@c"), argument];
    assert_eq!(
        of(&[conf], &named),
        ("c:25672".into(), Some("sesame".into()))
    );
    let bitnami = [
        ("RABBITMQ_NODE_NAME", "rabbit@d"),
        ("RABBITMQ_ERL_COOKIE", "sesame"),
    ];
    assert_eq!(
        of(&[conf], &bitnami),
        ("d:25672".into(), Some("sesame".into()))
    );
}

#[test]
fn the_keys_of_the_operator_and_of_charts_give_discovery_by_ordinal() {
    let backend = "cf.peer_discovery_backend  = rabbit_peer_discovery_k8s\ncf.k8s.host = kubernetes.default\n";
    let operator =
        format!("{backend}cf.k8s.address_type = hostname\ncf.target_cluster_size_hint = 3\n");
    let chart = format!(
        "{backend}cf.k8s.service_name = mq-nodes\ncf.k8s.hostname_suffix = .mq-nodes.shop\n\
         cf.node_cleanup.interval = 10\ncf.node_cleanup.only_log_warning = true\ncf.k8s.ordinal_start = 1\n\
         cf.randomized_startup_delay_range.max = 2\n"
    );
    for (conf, expected) in [(&operator, (0, Some(3))), (&chart, (1, None))] {
        let cluster = cluster(conf, POD);
        assert_eq!(cluster.discovery, Some(DiscoveryRule::Ordinal));
        assert_eq!((cluster.first_ordinal, cluster.expected_nodes), expected);
    }
    let seeded = cluster(
        &format!("{backend}cf.k8s.seed_node = rabbit@first"),
        "rabbit@second",
    );
    assert_eq!(seeds(&seeded), "first:25672");
    let removing = format!("{backend}cf.node_cleanup.only_log_warning = false");
    let config = load(
        &[("rabbitmq.conf", &removing)],
        &[("RABBITMQ_NODENAME", POD)],
    )
    .unwrap();
    let mut keys = config.foreign.keys.iter();
    assert!(
        keys.any(|it| it.key.ends_with("only_log_warning")
            && matches!(it.outcome, KeyOutcome::Omitted(_)))
    );
}

#[test]
fn a_dns_record_is_read_in_each_syntax() {
    let conf = "cf.peer_discovery_backend = dns\ncf.dns.hostname = tasks.rabbitmq";
    let advanced =
        "[{rabbit, [{cluster_formation, [{peer_discovery_backend, rabbit_peer_discovery_dns},
        {peer_discovery_dns, [{hostname, \"tasks.rabbitmq\"}]}]}]}].";
    for file in [("rabbitmq.conf", conf), ("advanced.config", advanced)] {
        let cluster = load(&[file], &[("RABBITMQ_NODENAME", POD)])
            .unwrap()
            .cluster
            .unwrap();
        assert_eq!(
            (cluster.discovery, &*seeds(&cluster)),
            (Some(DiscoveryRule::Dns), "tasks.rabbitmq:25672")
        );
    }
}

#[test]
fn what_would_leave_each_node_alone_is_refused_with_a_remedy() {
    for (conf, remedy) in [
        (
            "cf.peer_discovery_backend = consul",
            "classic_config, dns or k8s",
        ),
        (
            "cf.peer_discovery_backend = rabbit_peer_discovery_etcd",
            "classic_config, dns or k8s",
        ),
        ("cf.aws.region = eu-west-1", "classic_config, dns or k8s"),
        (
            "cf.peer_discovery_backend = dns",
            "needs cluster_formation.dns.hostname",
        ),
        (
            "cf.peer_discovery_backend = k8s\ncf.k8s.address_type = ip",
            "Set RABBITMQ_NODENAME",
        ),
        ("cf.classic_config.nodes.1 = a", "such as rabbit@host"),
        ("cf.classic_config.node.1 = rabbit@a", "misspelt"),
    ] {
        let error = load(
            &[("rabbitmq.conf", conf)],
            &[("RABBITMQ_NODENAME", "rabbit@10.0.0.1")],
        )
        .unwrap_err();
        assert!(error.contains(remedy), "{conf}: {error}");
    }
}
