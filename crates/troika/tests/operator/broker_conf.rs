//! Servers that start from RocketMQ's files, or from what `troika import` prints for them.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use remoting::RequestCode;

use crate::mq_scripts::{ask, own_address, send};
use crate::server::{OperatorServer, command, refusal};
use crate::waiting::until;

fn troika(dir: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(dir).args(line.split(' '));
    command
}

/// Writes the files of two masters with this role, and of their slaves.
fn write_pairs(folder: &Path, master: &str) {
    fs::create_dir(folder).unwrap();
    for name in ["broker-a", "broker-b"] {
        for (suffix, id, role) in [("", 0, master), ("-s", 1, "SLAVE")] {
            let text = format!(
                "brokerClusterName=Shop\nbrokerName={name}\nbrokerId={id}\nbrokerRole={role}\ndeleteWhen=04\n\
                 flushDiskType=ASYNC_FLUSH\ndefaultTopicQueueNums=3\n"
            );
            fs::write(folder.join(format!("{name}{suffix}.properties")), text).unwrap();
        }
    }
}

#[test]
fn a_file_with_acl_admits_nobody_without_credentials() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(
        dir.join("broker.conf"),
        b"#\xc8\xa8\xcf\xde\r\naclEnable = true \r\n",
    )
    .unwrap();
    let mut server = OperatorServer::start(dir, "log", &["--config", "broker.conf"]);
    let ready = server.line();
    let mut words = ready.split_whitespace();
    let at = words.find_map(|word| word.strip_prefix("remoting="));
    let at = at.unwrap_or_else(|| panic!("{}", server.log()));
    assert!(send(at.parse().unwrap()).is_some_and(|code| code != 0));
    server.says("broker.conf:2: aclEnable is taken as a demand for credentials");
}

#[test]
fn two_masters_and_two_slaves_become_a_cluster_and_never_a_single_broker() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    write_pairs(&dir.join("sync"), "SYNC_MASTER");
    write_pairs(&dir.join("async"), "ASYNC_MASTER");
    // With ports that the system chooses, and without name servers, they could not find each other.
    for (file, error) in [
        ("sync/broker-a.properties", "need a fixed port"),
        ("async/broker-b-s.properties", "cannot find its master"),
    ] {
        let mut serve = command(dir);
        serve.args(["--config", file]);
        assert!(refusal(serve).contains(error));
    }
    assert!(!dir.join("data").exists());

    let ips = [1, 2, 3].map(own_address);
    let import = |files: &str| {
        let line = format!(
            "import {files} --partial --nodes {},{},{}",
            ips[0], ips[1], ips[2]
        );
        let output = troika(dir, &line).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let files = ["b-s", "a", "b", "a-s"].map(|name| format!("async/broker-{name}.properties"));
    let texts = ips.map(|ip| import(&format!("sync --node {ip}")));
    assert_eq!(import(&files.join(" ")), texts.concat());

    let mut servers = Vec::new();
    for (ip, text) in ips.iter().zip(texts) {
        let node = dir.join(ip.to_string());
        fs::create_dir(&node).unwrap();
        fs::write(node.join("cluster-secret"), "the secret of this test").unwrap();
        // All three are on this machine.
        fs::write(
            node.join("troika.toml"),
            text.replace("\"0.0.0.0\"", &format!("\"{ip}\"")),
        )
        .unwrap();
        let serve = troika(&node, &format!("serve --bind {ip} --cluster-listen {ip}"));
        servers.push(OperatorServer::of(serve, node.join("log")));
    }
    for server in &mut servers {
        server.ready();
    }
    let at = |node: usize, port: u16| SocketAddr::from((ips[node], port));
    until("broker-b confirms", || send(at(1, 10_931)) == Some(0));
    until("any one node can fail", || {
        let status = troika(&dir.join(ips[0].to_string()), "cluster status").output();
        String::from_utf8_lossy(&status.unwrap().stdout).contains("any one node can fail")
    });
    servers[1].process.kill();
    until("the other machine has the message and both groups", || {
        let topic = [("topic", "T")];
        let route = ask(at(0, 9876), RequestCode::GetRouteInfoByTopic, &topic, &[])
            .unwrap_or_default()
            .1;
        let stats = ask(at(0, 10_931), RequestCode::GetTopicStatsInfo, &topic, &[])
            .unwrap_or_default()
            .1;
        let parts = ["broker-a", "broker-b", "Shop", "\"writeQueueNums\":3"];
        parts.iter().all(|part| route.contains(part))
            && stats
                .replace("\"maxOffset\":0", "")
                .contains("\"maxOffset\":")
    });
}
