//! Servers that start with ActiveMQ's files.

use std::fs;
use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::default_passwords::troika;
use crate::http::{call, start, start_at};
use crate::jms_producer::send_scheduled;
use crate::server::{command, free_address, refusal};
use crate::waiting::accepts;

#[path = "../../../../fuzz/targets/key_store.rs"]
mod key_store;

/// A folder of ActiveMQ. Its broker is stopped at the end of the test.
struct ActivemqFolder(tempfile::TempDir);

impl ActivemqFolder {
    fn new(openwire: u16, web: u16) -> ActivemqFolder {
        let folder = ActivemqFolder(tempfile::tempdir().unwrap());
        fs::create_dir(folder.0.path().join("conf")).unwrap();
        let connector = format!("<transportConnector uri='tcp://127.0.0.1:{openwire}'/>");
        let broker =
            format!("<broker><transportConnectors>{connector}</transportConnectors></broker>");
        folder.write(
            "activemq.xml",
            &format!("<beans>{broker}<import resource='jetty.xml'/></beans>"),
        );
        let host = "<property name='host' value='127.0.0.1'/>";
        let port =
            format!("<bean id='jettyPort'>{host}<property name='port' value='{web}'/></bean>");
        folder.write("jetty.xml", &format!("<beans>{port}</beans>"));
        folder
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.0.path().join("conf").join(name), text).unwrap();
    }

    /// The first word of `task` may set a variable.
    fn run(&self, task: &str) -> (Option<i32>, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command
            .current_dir(&self.0)
            .arg("activemq")
            .args(
                task.split(' ')
                    .filter(|word| !word.starts_with("ACTIVEMQ_")),
            )
            .envs(
                task.split(' ')
                    .take(1)
                    .filter_map(|word| word.split_once('=')),
            );
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat());
        (output.status.code(), text.unwrap())
    }

    #[track_caller]
    fn says(&self, task: &str, code: i32, part: &str) {
        let (found, text) = self.run(task);
        assert!(
            found == Some(code) && text.contains(part),
            "{task}: {found:?} {text}"
        );
    }
}

impl Drop for ActivemqFolder {
    fn drop(&mut self) {
        self.run("stop");
    }
}

#[test]
fn queries_read_the_mbeans_and_fail_without_a_broker() {
    const HEALTH: &str = "query --objname type=Broker,brokerName=*,service=Health";
    let [openwire, web] = [(); 2].map(|()| free_address().port());
    let folder = ActivemqFolder::new(openwire, web);
    // It restricts Jolokia, and not the script.
    folder.write("troika.toml", "jolokia.commands = ['version']");
    folder.says("start", 0, "runs as process");
    for line in [
        "queue declare orders",
        "queue declare other",
        "send queue://orders --body a",
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command.current_dir(&folder.0).args(line.split(' '));
        assert!(
            command
                .arg("--data-dir=data/troika")
                .output()
                .unwrap()
                .status
                .success()
        );
    }
    let local = "--jmxurl service:jmx:rmi:///jndi/rmi://localhost:1099/jmxrmi";
    folder.says(HEALTH, 0, "\nCurrentStatus = Good\n");
    folder.says(
        &format!("{HEALTH} | grep Good"),
        0,
        "CurrentStatus = Good\n",
    );
    folder.says(
        &format!("list {local} --jmxuser a --jmxpassword b"),
        0,
        "brokerName = localhost\n",
    );
    folder.says(
        &format!("list {}", local.replace("localhost", "mq.example")),
        2,
        "has no JMX",
    );
    folder.says("query -QConnector=openwire", 0, "StatisticsEnabled = true");
    folder.says("query -QNetworkConnector=*", 2, "must begin with Broker");
    folder.says("query --objname broken", 1, "Invalid object name");
    folder.says("bstat", 0, "TotalMessageCount = 1\n");
    folder.says(
        "dstat queues",
        0,
        &format!("\n{:50}{:>12}{:>12}", "orders", 1, 0),
    );
    let (_, text) = folder.run("query -QQueue=o* -xQQueue=other --view Name,QueueSize");
    assert_eq!(text, "Name = orders\nQueueSize = 1\n\n");
    folder.says("stop", 0, "has stopped");
    for task in [HEALTH, "bstat", "dstat", "list"] {
        folder.says(task, 1, "not running");
    }
}

#[test]
fn two_folders_run_beside_each_other_and_stop_alone() {
    let addresses = [(); 4].map(|()| free_address());
    let [a, b, c, d] = addresses.map(|address| address.port());
    let (first, second) = (ActivemqFolder::new(a, b), ActivemqFolder::new(c, d));
    let listening = || addresses.map(accepts);
    first.says("status", 1, "not running");
    first.says("start", 0, "runs as process");
    second.says("restart", 0, "runs as process");
    first.says("start", 0, "already running");
    assert_eq!(listening(), [true; 4]);
    first.write("activemq.xml", "<broker>");
    first.says("restart", 1, "its last closing tag");
    first.says("status", 0, "ActiveMQ is running");
    first.says("stop", 0, "has stopped");
    assert_eq!(listening(), [false, false, true, true]);
    assert!(second.0.path().join("data/troika").is_dir());
}

#[test]
fn the_script_takes_properties_and_has_a_pid_file() {
    let (folder, web) = (ActivemqFolder::new(0, 0), free_address());
    folder.says(
        &format!("start -Dflag -Djetty.port={}", web.port()),
        0,
        "runs as process",
    );
    assert!(accepts(web));
    let file = folder.0.path().join("data/activemq.pid");
    let process = fs::read_to_string(&file).unwrap();
    folder.says(
        "status",
        0,
        &format!("ActiveMQ is running (pid '{}')", process.trim()),
    );
    folder.says("kill", 0, "has stopped");
    folder.says("status", 1, "ActiveMQ not running");
    folder.says("purge orders", 1, "troika queue purge");
}

#[test]
fn the_script_finds_a_broker_whose_start_has_created_the_folder_of_its_pid_file() {
    let folder = ActivemqFolder::new(0, 0);
    let store = "<persistenceAdapter><kahaDB directory='store'/></persistenceAdapter></broker>";
    let xml = fs::read_to_string(folder.0.path().join("conf/activemq.xml")).unwrap();
    folder.write("activemq.xml", &xml.replace("</broker>", store));
    let file = folder.0.path().join("new/folder/pid");
    let task = |task| format!("ACTIVEMQ_PIDFILE={} {task}", file.display());
    folder.says(&task("start"), 0, "runs as process");
    folder.says(&task("start"), 0, "already running");
    folder.says(&task("stop"), 0, "has stopped");
    assert!(!file.exists());
}

#[test]
fn the_start_its_log_and_the_status_name_the_port_that_the_system_has_chosen() {
    let folder = ActivemqFolder::new(0, 0);
    let (_, started) = folder.run("start");
    let word = started
        .split_whitespace()
        .find(|word| word.starts_with("openwire="));
    let word = word.unwrap_or_else(|| panic!("{started}"));
    assert!(accepts((
        [127, 0, 0, 1],
        word["openwire=".len()..].parse::<u16>().unwrap()
    )));
    let data = folder.0.path().join("data");
    assert!(
        fs::read_to_string(data.join("troika.log"))
            .unwrap()
            .contains(word)
    );
    let mut status = Command::new(env!("CARGO_BIN_EXE_troika"));
    let status = status
        .arg("--data-dir")
        .arg(data.join("troika"))
        .arg("status")
        .output();
    assert!(String::from_utf8_lossy(&status.unwrap().stdout).contains(word));
}

#[test]
fn the_users_of_the_file_cannot_get_around_its_rights_over_amqp() {
    let dir = tempfile::tempdir().unwrap();
    let xml =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/conformance/activemq/secured.xml");
    let users = [
        ("jms", "'management', 'activemq-only'"),
        ("any", "'management'"),
    ]
    .map(|(name, tags)| format!("[[users]]\nname = '{name}'\npassword = 'p'\ntags = [{tags}]\n"));
    let own = format!("activemq.file = '{}'\n{}", xml.display(), users.concat());
    fs::write(dir.path().join("troika.toml"), own).unwrap();
    let (server, api) = start(dir.path());
    server.says("<authorizationPlugin> is taken as activemq.authorization");
    assert!(!server.log().contains("sesame"));
    assert!(troika(dir.path(), "list users").contains("activemq-only"));
    troika(dir.path(), "queue declare secret");
    let get = |user: &str| {
        let body = r#"{"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}"#;
        call(
            api,
            &STANDARD.encode(user),
            "POST",
            "/queues/%2F/secret/get",
            body,
        )
        .status
    };
    assert_eq!((get("any:p"), get("jms:p") >= 400), (200, true));
}

#[test]
fn a_start_deletes_only_in_data_that_has_always_had_that_setting() {
    const ON: &str = "[openwire]\ndelete_queues_at_start = true\ndelete_jobs_at_start = true";
    // The settings of a start, whether it finds messages, and whether it sends some.
    #[rustfmt::skip]
    let histories = [
        &[(ON, false, true), (ON, false, true), ("", true, true), (ON, true, true), (ON, true, false)][..],
        &[("", false, false), (ON, false, true), (ON, true, false)],
    ];
    for history in histories {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        for &(settings, is_kept, sends) in history {
            fs::write(dir.join("troika.toml"), settings).unwrap();
            let (_server, at) = start_at(dir, "openwire");
            let lists = ["list queues", "scheduled list"].map(|words| troika(dir, words));
            let found = [lists[0].contains("orders"), lists[1].contains("later")];
            assert_eq!(found, [is_kept; 2], "{lists:?}");
            if sends {
                send_scheduled(at.port(), "orders", &[], 1, 1);
                let delay = [("AMQ_SCHEDULED_DELAY", "3600000")];
                send_scheduled(at.port(), "later", &delay, 1, 1);
            }
        }
    }
}

#[test]
fn replication_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let xml = b"<!-- caf\xe9 -->\n<broker><persistenceAdapter><replicatedLevelDB/></persistenceAdapter></broker>";
    fs::write(dir.path().join("broker.conf"), xml).unwrap();
    let mut command = command(dir.path());
    command.args(["--config", "broker.conf"]);
    assert!(refusal(command).contains("broker.conf:2: <replicatedLevelDB> is refused"));
}

#[test]
fn key_store_corpus() {
    support::corpus::replay("key_store", key_store::run);
}

/// Jetty's host becomes such a port.
#[test]
fn a_further_port_whose_host_is_not_known_here_stops_no_start() {
    let dir = tempfile::tempdir().unwrap();
    // A label of 64 bytes fails without a request to a name server.
    let host = "x".repeat(64);
    let settings = format!("listeners.further_of.activemq_api = ['{host}.invalid:8161']");
    fs::write(dir.path().join("troika.toml"), settings).unwrap();
    let (server, _) = start(dir.path());
    server.says("is skipped until the next start");
}
