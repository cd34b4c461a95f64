//! The commands of `mqadmin` that guides teach, and `tools.sh`, with two masters.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, iter, thread};

use ::mqadmin::connection::{RemotingAnswer, RemotingConnection};
use remoting::client::RemotingClient;
use remoting::message::deflate;
use remoting::{RequestCode, ResponseCode, Version};

use crate::mqadmin::{AdminWorld, start};
use crate::server::OperatorServer;
use crate::waiting::until;

const TRANSCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/operator/mqadmin.txt");
/// Names Apache's `mqadmin`, which then has to give the answers of the transcript instead of ours.
const ORIGINAL: &str = "TROIKA_APACHE_MQADMIN";
/// The same for the commands that only version 4 has.
const ORIGINAL_4: &str = "TROIKA_APACHE_MQADMIN_4";
const WAIT_MAX: Duration = Duration::from_secs(60);
const QUICK_START: &str = "tools.sh org.apache.rocketmq.example.quickstart";
const QUICK_GROUP: &str = "please_rename_unique_group_name_4";
/// What a Java consumer tells about itself.
const RUNNING_INFO: &str = r#"{"jstack":"main TID: 1 STATE: WAITING\n",
    "mqPopTable":{{"brokerName":"broker-b","queueId":0,"topic":"T"}:{"lastPopTimestamp":7,"waitAckCount":2}},
    "mqTable":{{"brokerName":"broker-a","queueId":1,"topic":"T"}:{"cachedMsgCount":2,"cachedMsgMaxOffset":2,
        "cachedMsgMinOffset":1,"commitOffset":1,"lastConsumeTimestamp":1700000000123,"locked":false}},
    "properties":{"PROP_CONSUMER_START_TIMESTAMP":"1700000000000","PROP_CONSUME_TYPE":"CONSUME_PASSIVELY"},
    "statusTable":{"T":{"consumeFailedMsgs":3,"consumeOKTPS":0.2,"consumeRT":1.5,"pullRT":12.0,"pullTPS":0.25}},
    "subscriptionSet":[{"subString":"A","tagsSet":["A"],"topic":"T"}],"userConsumerInfo":{"zone":"west"}}"#;

struct TwoMasters {
    world: AdminWorld,
    second: OperatorServer,
    addresses: [SocketAddr; 2],
}

fn connect(address: SocketAddr) -> RemotingConnection {
    RemotingConnection::open(
        RemotingClient::new(Version::V5_3_3),
        &address.to_string(),
        WAIT_MAX,
    )
    .unwrap()
}

fn call(
    connection: &mut RemotingConnection,
    code: RequestCode,
    fields: &[(&str, &str)],
    body: &[u8],
) -> RemotingAnswer {
    connection
        .call((code, fields, body))
        .unwrap()
        .successful()
        .unwrap()
}

impl TwoMasters {
    /// Each broker has two queues of these topics.
    fn with(topics: &[&str]) -> TwoMasters {
        let world = AdminWorld::new("");
        world.home.write("b.conf", "brokerName=broker-b\n");
        let line = format!("mqbroker -c b.conf --data-dir b -n {}", world.name_server);
        let (second, address) = start(&world.home, &line, "remoting", "b.log");
        for topic in topics {
            world.check(&format!(
                "updateTopic -c DefaultCluster -t {topic} -r 2 -w 2 => 0 success"
            ));
        }
        let addresses = [world.broker, address];
        TwoMasters {
            world,
            second,
            addresses,
        }
    }

    /// Stores a message whose properties are written `KEY=VALUE,…`, and returns its offset id. The four queues are
    /// counted across both brokers.
    fn store(
        &self,
        topic: &str,
        queue: usize,
        properties: &str,
        (flags, body): (i32, &[u8]),
    ) -> String {
        let fields = [
            ("a", "PG"),
            ("b", topic),
            ("c", "TBW102"),
            ("d", "4"),
            ("e", &(queue % 2).to_string()),
            ("f", &flags.to_string()),
            ("g", "1700000000123"),
            ("h", "0"),
            ("i", &properties.replace('=', "\u{1}").replace(',', "\u{2}")),
        ];
        let mut connection = connect(self.addresses[queue / 2]);
        call(&mut connection, RequestCode::SendMessageV2, &fields, body).fields["msgId"].clone()
    }

    /// Connects a client `GROUP@1` to both brokers. It has consumed one message of each queue of `T`, wants the tag
    /// `A`, and answers requests until the brokers end. Without a `kind`, it is a producer.
    fn join(&self, group: &str, kind: Option<(&str, &str)>) {
        let member = match kind {
            Some((kind, model)) => format!(
                r#""consumerDataSet":[{{"groupName":"{group}","consumeType":"{kind}","messageModel":"{model}",
                "subscriptionDataSet":[{{"topic":"T","subString":"A","tagsSet":["A"],"codeSet":[65]}}]}}]"#
            ),
            None => format!(r#""producerDataSet":[{{"groupName":"{group}"}}]"#),
        };
        for address in self.addresses {
            let (mut connection, body) = (
                connect(address),
                format!(r#"{{"clientID":"{group}@1",{member}}}"#),
            );
            call(
                &mut connection,
                RequestCode::HeartBeat,
                &[],
                body.as_bytes(),
            );
            for queue in ["0", "1"].into_iter().filter(|_| kind.is_some()) {
                let fields = [
                    ("consumerGroup", group),
                    ("topic", "T"),
                    ("queueId", queue),
                    ("commitOffset", "1"),
                ];
                call(
                    &mut connection,
                    RequestCode::UpdateConsumerOffset,
                    &fields,
                    &[],
                );
            }
            thread::spawn(move || while answer_as_consumer(&mut connection).is_ok() {});
        }
    }

    fn spawn(&self, line: &str, log: &str) -> OperatorServer {
        OperatorServer::of(self.world.script(line), self.world.home.0.path().join(log))
    }
}

fn answer_as_consumer(connection: &mut RemotingConnection) -> Result<(), String> {
    let Some(request) = connection.receive(Instant::now() + WAIT_MAX)? else {
        return Ok(());
    };
    let body = match RequestCode::from_wire(request.code) {
        Some(RequestCode::GetConsumerRunningInfo) => RUNNING_INFO,
        Some(RequestCode::ConsumeMessageDirectly) => {
            r#"{"consumeResult":"CR_LATER","spentTimeMills":3}"#
        }
        Some(RequestCode::GetConsumerStatusFromClient) => {
            r#"{"messageQueueTable":{{"brokerName":"broker-a","queueId":1,"topic":"T"}:1}}"#
        }
        _ => return Ok(()),
    };
    connection.respond(&request, ResponseCode::Success, body.as_bytes())
}

/// `…` stands for any text.
fn is_like(line: &str, pattern: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else {
        return line == pattern;
    };
    line.strip_prefix(start).is_some_and(|line| {
        (0..=line.len()).any(|at| line.get(at..).is_some_and(|end| is_like(end, rest)))
    })
}

/// Its lines without spaces at their ends, and `fails` after them if it has written an error.
fn answer_of(mut command: Command, is_ours: bool) -> Vec<String> {
    let output = command.output().unwrap();
    let has_failed = !output.stderr.is_empty();
    assert_eq!(
        output.status.code(),
        Some((is_ours && has_failed).into()),
        "{output:?}"
    );
    let text = String::from_utf8(output.stdout).unwrap();
    let lines = text
        .lines()
        .map(str::trim_end)
        .chain(has_failed.then_some("fails"));
    Vec::from_iter(lines.map(String::from))
}

#[test]
fn the_answers_are_those_of_apaches_tool() {
    let masters = TwoMasters::with(&["T", "Odd", "P", "%RETRY%G"]);
    let ids = Vec::from_iter((0..8).map(|n| {
        let tag = if n % 3 == 0 { "A" } else { "B" };
        let properties = format!(
            "UNIQ_KEY={},KEYS=k{n} all,TAGS={tag},n={n}",
            format!("C{n}").repeat(16)
        );
        masters.store("T", n % 4, &properties, (0, format!("m{n}").as_bytes()))
    }));
    masters.store("Odd", 0, "UNIQ_KEY=D0", (0x301, &deflate(b"deflated")));
    masters.store("Odd", 0, "UNIQ_KEY=D1,KEYS=你好", (0, b"\xc4\xe3\xba\xc3"));
    masters.join("G", Some(("CONSUME_PASSIVELY", "CLUSTERING")));
    masters.join("Puller", Some(("CONSUME_ACTIVELY", "CLUSTERING")));
    masters.join("PG", None);
    let [a, b, names] = [
        masters.addresses[0],
        masters.addresses[1],
        masters.world.name_server,
    ]
    .map(|it| it.to_string());
    let values = [
        ("{a}", &a),
        ("{b}", &b),
        ("{names}", &names),
        ("{id0}", &ids[0]),
        ("{id1}", &ids[1]),
        ("{id7}", &ids[7]),
    ];
    let filled = |text: &str| {
        values.iter().fold(text.to_owned(), |text, (name, value)| {
            text.replace(name, value)
        })
    };
    let originals = [ORIGINAL, ORIGINAL_4].map(|name| {
        let link = masters.world.home.0.path().join("bin").join(name);
        symlink(env::var_os(name)?, link).unwrap();
        Some(name)
    });
    let transcript = fs::read_to_string(TRANSCRIPT).unwrap();
    let (mut lines, mut wrong) = (
        transcript
            .lines()
            .filter(|it| !it.starts_with('#'))
            .peekable(),
        String::new(),
    );
    let mut commands = 0;
    while let Some(line) = lines.next() {
        let Some((sign, words)) = line.split_once(' ') else {
            continue;
        };
        commands += 1;
        let mut expected = Vec::new();
        while let Some(answer) = lines.next_if(|it| it.starts_with('|')) {
            expected.push(filled(answer.get(2..).unwrap_or_default()));
        }
        let original = originals[usize::from(sign == "4")].filter(|_| sign != "!");
        let (program, is_ours) = (original.unwrap_or("mqadmin"), original.is_none());
        let found = answer_of(
            masters
                .world
                .script(&format!("{program} {}", filled(words))),
            is_ours,
        );
        let is_found = |(at, pattern): (usize, &String)| {
            is_like(&found[at], pattern)
                || sign == "~" && found.iter().any(|it| is_like(it, pattern))
        };
        if found.len() != expected.len() || !expected.iter().enumerate().all(is_found) {
            let found = String::from_iter(found.iter().map(|it| format!("| {it}\n")));
            wrong += &values
                .iter()
                .fold(format!("{line}\n{found}"), |text, (name, value)| {
                    text.replace(*value, name)
                });
        }
    }
    assert!(commands > 80, "only {commands} commands are read");
    assert!(wrong.is_empty(), "these answers differ:\n{wrong}");
}

#[test]
fn a_client_chooses_neither_the_folder_of_a_file_nor_what_the_terminal_does() {
    let masters = TwoMasters::with(&["T"]);
    let home = masters.world.home.0.path();
    masters.store("T", 0, "UNIQ_KEY=../../b.conf", (0, b"\x1b[2J\xff"));
    masters.store("T", 0, "UNIQ_KEY=link", (1, b"not zlib"));
    let bodies = home.join("rocketmq/msgbodys");
    fs::create_dir_all(&bodies).unwrap();
    symlink(home.join("b.conf"), bodies.join("link")).unwrap();
    masters.world.check(
        r"queryMsgByOffset -t T -b broker-a -i 0 -o 0 -f UTF-8 => 0 msgbodys/.._.._b.conf Message Body: \u{1b}[2J
        queryMsgByOffset -t T -b broker-a -i 0 -o 1 => 1 the body of link stays compressed",
    );
    assert_eq!(
        fs::read(bodies.join(".._.._b.conf")).unwrap(),
        b"\x1b[2J\xff"
    );
    assert_eq!(fs::read(bodies.join("link")).unwrap(), b"not zlib");
    let mode = bodies.join("link").metadata().unwrap().permissions();
    assert_eq!(
        std::os::unix::fs::PermissionsExt::mode(&mode) & 0o777,
        0o600
    );
    assert_eq!(
        fs::read(home.join("b.conf")).unwrap(),
        b"brokerName=broker-b\n"
    );
}

#[test]
fn commands_serve_the_other_broker_and_fail_when_one_is_down() {
    let mut masters = TwoMasters::with(&["T", "%RETRY%G"]);
    for queue in [0, 0, 1, 2] {
        masters.store("T", queue, "KEYS=k", (0, b"m"));
    }
    masters.join("G", Some(("CONSUME_PASSIVELY", "CLUSTERING")));
    let mut monitor = masters.spawn("mqadmin startMonitoring", "monitor.log");
    let lines = iter::repeat_with(|| monitor.line());
    let round = String::from_iter(lines.take_while(|it| !it.contains("endRound")));
    for part in [
        "beginRound",
        "topic=T, undoneMsgsTotal=1, undoneMsgsSingleMQ=1",
        "G@1 MessageQueue [topic=T",
    ] {
        assert!(round.contains(part), "{part}: {round}");
    }
    // A name server forgets a broker whose connection ends, so this one is listed by the test.
    masters.second.process.kill();
    until("the name server has forgotten it", || {
        !masters.world.run("topicRoute -t T").1.contains("broker-b")
    });
    let (mut registration, down) = (
        connect(masters.world.name_server),
        crate::server::free_address().to_string(),
    );
    let fields = [
        ("brokerName", "broker-b"),
        ("brokerAddr", &*down),
        ("clusterName", "DefaultCluster"),
        ("haServerAddr", &down),
        ("brokerId", "0"),
    ];
    let topics = r#"{"topicConfigSerializeWrapper":{"dataVersion":{"counter":1},"topicConfigTable":{
        "T":{"topicName":"T","readQueueNums":2,"writeQueueNums":2},"broker-b":{"topicName":"broker-b"}}}}"#;
    call(
        &mut registration,
        RequestCode::RegisterBroker,
        &fields,
        topics.as_bytes(),
    );
    masters.world.check(
        "printMsg -t T => 1 BODY: m
        queryMsgByKey -t T -k k => 1 #IndexKey
        statsAll -t T => 1 #OutMsg24Hour T G 1
        resetOffsetByTime -g G -t T -s now => 1 broker-a 0 2
        checkMsgSendRT -t T -a 3 => 1 broker-b 0 false
        cleanExpiredCQ => 1 failed: Connection refused",
    );
    let mut timer = masters.spawn("mqadmin clusterRT -a 2", "timer.log");
    let [_, up, down] = [(); 3]
        .map(|()| Vec::from_iter(timer.line().split_whitespace().map(String::from)).join(" "));
    assert!(is_like(&up, "DefaultCluster broker-a … 2 0"), "{up}");
    assert!(is_like(&down, "DefaultCluster broker-b … 0 2"), "{down}");
}

/// Reads so many lines of a consumer, and returns their bodies.
fn received(consumer: &mut OperatorServer, count: usize) -> BTreeSet<String> {
    let pattern = format!(
        "ConsumeMessageThread_{QUICK_GROUP}_1 Receive New Messages: [MessageExt [brokerName=broker-…\
         toString()=Message{{topic='TopicTest', flag=0, properties={{CONSUME_START_TIME=…"
    );
    BTreeSet::from_iter((0..count).map(|_| {
        let line = consumer.line();
        assert!(is_like(&line, &pattern), "{line} {}", consumer.log());
        let (_, body) = line.split_once("body=[").unwrap();
        let bytes = body.split(']').next().unwrap().split(", ");
        String::from_iter(bytes.map(|it| char::from(it.parse::<u8>().unwrap())))
    }))
}

#[test]
fn the_quick_start_sends_and_receives_a_thousand_messages() {
    let masters = TwoMasters::with(&[]);
    let mut consumer = masters.spawn(&format!("{QUICK_START}.Consumer"), "first.log");
    assert_eq!(consumer.line(), "Consumer Started.\n");
    let sent = answer_of(
        masters.world.script(&format!("{QUICK_START}.Producer")),
        true,
    );
    let result = "SendResult [sendStatus=SEND_OK, msgId=…, offsetMsgId=…, messageQueue=MessageQueue \
                  [topic=TopicTest, brokerName=broker-…, queueId=…], queueOffset=…, recallHandle=null]";
    assert!(
        sent.len() == 1000 && sent.iter().all(|it| is_like(it, result)),
        "{:?}",
        sent.last()
    );
    let all = BTreeSet::from_iter((0..1000).map(|n| format!("Hello RocketMQ {n}")));
    assert_eq!(received(&mut consumer, 1000), all);
    let progress = |part: &str| {
        masters
            .world
            .run(&format!("consumerProgress -g {QUICK_GROUP}"))
            .1
            .contains(part)
    };
    until("it has committed", || progress("Diff Total: 0"));

    masters.world.check(&format!(
        "resetOffsetByTime -g {QUICK_GROUP} -t TopicTest -s 0 => 0 broker-b 3 0"
    ));
    assert_eq!(received(&mut consumer, 1000), all);

    // A second member takes the queues of one broker.
    until("it has committed again", || progress("Diff Total: 0"));
    let mut other = masters.spawn(&format!("{QUICK_START}.Consumer"), "second.log");
    assert_eq!(other.line(), "Consumer Started.\n");
    until("each has four queues", || {
        let (_, text) = masters
            .world
            .run(&format!("getConsumerStatus -g {QUICK_GROUP} -t TopicTest"));
        [&consumer, &other]
            .iter()
            .all(|it| text.matches(&format!("@{}#", it.process.id())).count() == 4)
    });
    for broker in ["a", "b"] {
        masters.world.check(&format!(
            "sendMessage -t TopicTest -p {broker} -b broker-{broker} => 0 SEND_OK"
        ));
    }
    let both = &received(&mut consumer, 1) | &received(&mut other, 1);
    assert_eq!(Vec::from_iter(both), ["a", "b"]);
}

#[test]
fn tools_sh_names_the_classes_that_it_has() {
    let world = AdminWorld::new("");
    let refusal = crate::server::refusal(
        world.script("tools.sh org.apache.rocketmq.example.benchmark.Producer"),
    );
    assert!(
        refusal.contains("cannot run") && refusal.contains("quickstart.Consumer"),
        "{refusal}"
    );
    let mut unnamed = world.script(&format!("{QUICK_START}.Producer"));
    unnamed.env_remove("NAMESRV_ADDR");
    assert!(crate::server::refusal(unnamed).contains("export NAMESRV_ADDR"));
    let admin = world.script(
        "tools.sh org.apache.rocketmq.tools.command.MQAdminStartup topicClusterList -t TBW102",
    );
    assert_eq!(answer_of(admin, true), ["DefaultCluster"]);
}
