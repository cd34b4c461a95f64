//! With `limits.disk_cleaning_percent`, a topic takes more messages than its disk holds.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use remoting::RequestCode;

use crate::control::troika;
use crate::machine::{may_mount, shell_with_own_mounts};
use crate::mq_scripts::ask;
use crate::server::{OperatorServer, free_address};
use crate::waiting::until;

const MB: u64 = 1 << 20;
const SENT_MB: u64 = 130;
const CLEANING: &str = "limits = { disk_free_bytes = 4000000, disk_cleaning_percent = 60 }";

/// The small disk has 120 MB.
fn start_on_small_disk(dir: &Path, config: &str) -> OperatorServer {
    fs::create_dir(dir.join("disk")).unwrap();
    fs::write(dir.join("troika.toml"), format!("{config}\n{CLEANING}")).unwrap();
    let mut command = shell_with_own_mounts();
    command.arg(
        "mount -t tmpfs -o size=120m disk disk && exec \"$0\" serve --data-dir disk/data \"$@\"",
    );
    command.arg(env!("CARGO_BIN_EXE_troika")).current_dir(dir);
    crate::ports::choose(&mut command, 0);
    OperatorServer::of(command, dir.join("log"))
}

fn broker_of(server: &mut OperatorServer) -> SocketAddr {
    let ready = server.line();
    let found = ready
        .split_whitespace()
        .find_map(|it| it.strip_prefix("remoting="));
    found
        .unwrap_or_else(|| panic!("{}", server.log()))
        .parse()
        .unwrap()
}

/// Sends no faster than `small` makes room.
fn overfill(broker: SocketAddr, small: &OperatorServer) {
    let disk = format!("/proc/{}/cwd/disk", small.process.id());
    let free_bytes = || {
        let disk = rustix::fs::statvfs(&disk).unwrap();
        disk.f_bavail * disk.f_frsize
    };
    let fields = [
        ("a", "PG"),
        ("b", "T"),
        ("c", "TBW102"),
        ("d", "1"),
        ("e", "0"),
        ("f", "0"),
        ("g", "1"),
        ("h", "0"),
    ];
    let body = vec![0; MB as usize];
    for _ in 0..SENT_MB {
        until("the topic has made room", || free_bytes() > 16 * MB);
        until("the message is confirmed", || {
            ask(broker, RequestCode::SendMessageV2, &fields, &body)
                .is_some_and(|(code, _)| code == 0)
        });
    }
    let (_, stats) = ask(
        broker,
        RequestCode::GetTopicStatsInfo,
        &[("topic", "T")],
        &[],
    )
    .unwrap();
    let [first, next] = ["\"minOffset\":", "\"maxOffset\":"].map(|name| {
        let (_, rest) = stats.split_once(name).unwrap();
        rest.split([',', '}'])
            .next()
            .unwrap()
            .parse::<u64>()
            .unwrap()
    });
    assert!(
        first > 0 && next >= SENT_MB && next - first >= 15,
        "{stats}"
    );
}

#[test]
fn the_oldest_messages_of_a_topic_make_room() {
    if !may_mount("the_oldest_messages_of_a_topic_make_room") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut server = start_on_small_disk(dir.path(), "");
    overfill(broker_of(&mut server), &server);
    server.says("messages of topics were deleted before the end of their retention");
}

#[test]
fn the_leader_makes_room_for_a_follower() {
    if !may_mount("the_leader_makes_room_for_a_follower") {
        return;
    }
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let nodes = [(); 3].map(|()| free_address().to_string());
    let mut servers = [0, 1, 2].map(|at| {
        let (dir, own) = (dirs[at].path(), &nodes[at]);
        fs::write(dir.join("secret"), "0123456789abcdef").unwrap();
        let config = format!("cluster = {{ nodes = {nodes:?}, advertise = {own:?}, listen = {own:?}, secret_file = 'secret' }}");
        if at == 2 {
            return start_on_small_disk(dir, &config);
        }
        fs::write(dir.join("troika.toml"), config).unwrap();
OperatorServer::start(dir, "log", &[])
});
    let brokers = servers.each_mut().map(broker_of);
    until("any one node can fail", || {
        let status = troika(dirs[0].path(), "cluster status");
        String::from_utf8_lossy(&status.stdout).contains("any one node can fail")
    });
    overfill(brokers[0], &servers[2]);
}
