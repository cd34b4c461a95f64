//! The files in `deploy` that start a server agree with the server.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::time::Duration;

use config::ServerConfig;
use rustix::process::Signal;

use crate::control::{done, fails};
use crate::http::{send, start};
use crate::server::{OperatorProcess, OperatorServer, command};
use crate::waiting::DEADLINE;

fn deployed(file: &str) -> String {
    let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy");
    fs::read_to_string(deploy.join(file)).unwrap()
}

#[test]
fn containers_have_the_ports_of_the_server() {
    let manifest = deployed("kubernetes/troika.yaml");
    let recipe = deployed("container/Containerfile");
    let exposed = recipe.lines().find_map(|line| line.strip_prefix("EXPOSE "));
    let exposed: Vec<&str> = exposed.unwrap().split(' ').collect();
    let config = ServerConfig::default();
    for (name, port) in config.listeners.open() {
        let name = name.to_string().replace('_', "-");
        for field in ["port", "containerPort"] {
            let line = format!("- {{name: {name}, {field}: {port}}}");
            assert!(manifest.contains(&line), "{line}");
        }
        assert!(exposed.contains(&&*port.to_string()), "{name} {port}");
    }
    assert_eq!(exposed.len(), config.listeners.open().count());
}

/// A server that hangs does not end by itself: only this check finds it.
#[test]
fn the_health_check_of_the_image_finds_a_server_that_hangs() {
    let recipe = deployed("container/Containerfile");
    let check = recipe.lines().find(|line| line.starts_with("HEALTHCHECK"));
    let (_, check) = check.unwrap().split_once(" CMD ").unwrap();
    let words: Vec<String> = serde_json::from_str(check).unwrap();
    assert_eq!(words[0], "/usr/bin/troika");
    let dir = tempfile::tempdir().unwrap();
    let mut server = OperatorServer::start(dir.path(), "log", &[]);
    server.ready();
    assert!(done(dir.path(), &words[1..].join(" ")).contains("is running"));
    server.process.signal(Signal::STOP);
    let error = fails(dir.path(), &words[1..].join(" "), 3);
    assert!(error.contains("the server does not answer"), "{error}");
}

#[test]
fn the_probes_of_kubernetes_are_answered() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let manifest = deployed("kubernetes/troika.yaml");
    let probes = manifest.lines().filter_map(|line| {
        let (_, path) = line.split_once("httpGet: {path: ")?;
        path.strip_suffix(", port: management}")
    });
    let probes: Vec<&str> = probes.collect();
    assert_eq!(probes.len(), 3);
    for path in probes {
        let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
        assert_eq!(send(api, request.as_bytes()).status, 200, "{path}");
    }
}

#[test]
fn the_installed_configuration_is_valid() {
    let dir = tempfile::tempdir().unwrap();
    let text = deployed("debian/troika.toml");
    let file = dir.path().join("troika.toml");
    fs::write(&file, &text).unwrap();
    let none = Vec::<(String, String)>::new;
    let config = ServerConfig::load(Some(&file), none(), Vec::new()).unwrap();
    assert_eq!(config.data_dir.0, Path::new("/var/lib/troika"));
    // Its examples, too.
    let examples = text.lines().skip_while(|line| !line.starts_with("# ["));
    let examples: Vec<&str> = examples.map(|line| line.trim_start_matches("# ")).collect();
    let hash = config::password::hash(b"secret").unwrap();
    fs::write(&file, examples.join("\n").replace('…', &hash)).unwrap();
    let config = ServerConfig::load(Some(&file), none(), Vec::new()).unwrap();
    assert_eq!(config.users.len(), 1);
}

/// A unit with `Type=notify` has started when the server accepts clients.
#[test]
fn the_service_manager_learns_when_the_server_is_ready_and_when_it_stops() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    manager.set_read_timeout(Some(DEADLINE)).unwrap();
    let told = || {
        let mut state = [0; 64];
        let length = manager.recv(&mut state).unwrap();
        String::from_utf8_lossy(&state[..length]).into_owned()
    };
    let mut command = command(dir.path());
    let mut running = OperatorProcess::start(command.env("NOTIFY_SOCKET", &path));
    assert_eq!(told(), "READY=1\nSTATUS=ready");
    // A standby has started, too, when it waits.
    let mut standby = OperatorProcess::start(command.arg("--standby"));
    assert_eq!(told(), "READY=1\nSTATUS=standby");
    standby.end();
    running.end();
    assert_eq!(told(), "STOPPING=1");
    manager
        .set_read_timeout(Some(Duration::from_millis(1)))
        .unwrap();
    manager.recv(&mut [0]).unwrap_err();
}

#[test]
fn the_compose_file_configures_the_nodes_that_its_proxy_checks() {
    let (compose, proxy) = (
        deployed("cluster/compose.yaml"),
        deployed("cluster/haproxy.cfg"),
    );
    let settings = compose
        .lines()
        .filter_map(|line| line.trim().split_once(": "));
    let variables = settings.filter(|(name, _)| name.starts_with("TROIKA__"));
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let config = ServerConfig::parse(Path::new("troika.toml"), "", variables, []).unwrap();
    let cluster = config.cluster.unwrap();
    assert!(cluster.is_founder() && cluster.nodes.len() == 3);
    let listeners = config.listeners.open();
    for (_, port) in listeners.filter(|(name, _)| *name != config::ListenerName::Metrics) {
        assert!(compose.contains(&format!(":{port}:{port}\n")), "{port}");
        assert!(proxy.contains(&format!("bind :{port}\n")), "{port}");
        for node in &cluster.nodes {
            assert!(
                proxy.contains(&format!(" {}:{port} ", node.host)),
                "{node} {port}"
            );
        }
    }
}
