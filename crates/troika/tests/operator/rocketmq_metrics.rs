//! `metricsExporterType=PROM`, compared with a scrape of Apache's broker after the same requests.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use remoting::client::RemotingClient;
use remoting::{RequestCode as Code, Version};

use crate::control::done;
use crate::holding_consumer::listener;
use crate::http;
use crate::mq_scripts::{ScriptHome, own_address};
use crate::waiting::{dial, until};

const APACHE: &str = include_str!("rocketmq-5.5.0-metrics.txt");
const HEARTBEAT: &str = r#"{"clientID":"c1","producerDataSet":[{"groupName":"p"}],"consumerDataSet":[{"groupName":"g",
    "consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING","consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET",
    "subscriptionDataSet":[{"topic":"rows","subString":"*","subVersion":1,"expressionType":"TAG"}]}]}"#;

/// Stays connected, so that it is a member of its groups.
struct ConnectedClient(TcpStream, RemotingClient);

impl ConnectedClient {
    /// `fields` are words of the form `name=value`. Returns those of the response, which must be a success.
    #[track_caller]
    fn ask(&mut self, code: Code, fields: &str, body: &[u8]) -> BTreeMap<String, String> {
        let fields = Vec::from_iter(fields.split(' ').filter_map(|it| it.split_once('=')));
        let (mut out, mut answer, mut buffer) = (Vec::new(), None, [0; 4096]);
        self.1.request_fields(code, &fields, body, &mut out);
        self.0.write_all(&out).unwrap();
        while answer.is_none() {
            let count = self.0.read(&mut buffer).unwrap();
            assert_ne!(count, 0);
            let received = self.1.receive(&buffer[..count], |command| {
                if command.is_response() {
                    assert_eq!(command.code, 0, "{code:?}: {}", command.refusal());
                    answer = Some(
                        command
                            .ext
                            .iter()
                            .map(|(k, v)| (k.to_string(), v.to_string()))
                            .collect(),
                    );
                }
                Ok::<_, String>(())
            });
            received.unwrap();
        }
        answer.unwrap()
    }

    /// Returns the offsets of the message in its queue and in the log.
    fn send(&mut self, topic: &str, properties: &str, bytes: usize) -> (String, u64) {
        let flag = if properties.contains("TRAN_MSG") {
            4
        } else {
            0
        };
        let fields = format!("a=p b={topic} c=TBW102 d=1 e=0 f={flag} g=1 h=0 i={properties}");
        let mut answer = self.ask(Code::SendMessageV2, &fields, &vec![b'x'; bytes]);
        let id = &answer["msgId"];
        let in_log = u64::from_str_radix(&id[id.len() - 16..], 16).unwrap();
        (answer.remove("queueOffset").unwrap(), in_log)
    }
}

/// The value of each series, whose labels are sorted.
fn samples(text: &str) -> BTreeMap<String, &str> {
    let lines = text.lines().filter(|it| it.starts_with("rocketmq_"));
    let samples = lines.map(|line| {
        let (name, rest) = line.split_once('{').unwrap();
        let (labels, value) = rest.split_once("} ").unwrap();
        let mut labels = Vec::from_iter(labels.split(','));
        labels.sort_unstable();
        (format!("{name} {}", labels.join(" ")), value)
    });
    samples.collect()
}

fn scrape(at: SocketAddr) -> String {
    // Without chunks.
    let reply = http::send(at, b"GET /metrics HTTP/1.0\r\n\r\n");
    assert_eq!(reply.status, 200);
    reply.body
}

fn play(client: &mut ConnectedClient) {
    client.ask(Code::HeartBeat, "", HEARTBEAT.as_bytes());
    let (_, first) = client.send("rows", "", 100);
    for bytes in [100; 8].into_iter().chain([5000]) {
        client.send("rows", "", bytes);
    }
    let halves = [(); 4].map(|()| client.send("tx", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}p\u{2}", 1));
    for ((offset, in_log), decision) in halves.iter().zip([8, 8, 12]) {
        let fields = format!(
            "producerGroup=p tranStateTableOffset={offset} commitLogOffset={in_log} commitOrRollback={decision} \
             fromTransactionCheck=false msgId=m"
        );
        client.ask(Code::EndTransaction, &fields, &[]);
    }
    let queue = "consumerGroup=g topic=rows queueId=0";
    let pull =
        "queueOffset=0 maxMsgNums=6 sysFlag=0 commitOffset=0 suspendTimeoutMillis=0 subVersion=0";
    client.ask(Code::PullMessage, &format!("{queue} {pull}"), &[]);
    client.ask(
        Code::UpdateConsumerOffset,
        &format!("{queue} commitOffset=2"),
        &[],
    );
    let back = format!("offset={first} group=g delayLevel=-1 unitMode=false maxReconsumeTimes=16");
    client.ask(Code::ConsumerSendMsgBack, &back, &[]);
}

#[test]
fn the_port_for_prometheus_has_the_series_and_values_of_apaches_broker() {
    let (home, ip) = (ScriptHome::new(), own_address(0));
    let keys = "listenPort=14911\nmetricsExporterType=PROM\nmetricsLabel=env:prod,zone:a,bad";
    home.write("a.conf", &format!("brokerIP1={ip}\n{keys}"));
    let _broker = home.start(home.command("mqbroker -c a.conf"), "log");
    let began = Instant::now();
    let mut client = ConnectedClient(dial((ip, 14_911)), RemotingClient::new(Version::V4_9_7));
    play(&mut client);

    let (expected, mut text) = (samples(APACHE), String::new());
    until("the offset is stored", || {
        text = scrape((ip, 5557).into());
        let mut lags = text
            .lines()
            .filter(|it| it.starts_with("rocketmq_consumer_lag_messages"));
        lags.any(|it| it.ends_with(" 8"))
    });
    let found = samples(&text);
    assert_eq!(
        Vec::from_iter(found.keys()),
        Vec::from_iter(expected.keys())
    );
    let elapsed_ms = began.elapsed().as_millis() as f64;
    for (series, value) in expected {
        let own: f64 = found[&series].parse().unwrap();
        let range = match value.split_once("..") {
            _ if value == "age" => 0.0..=elapsed_ms + 1000.0,
            Some((min, max)) => min.parse().unwrap()..=max.parse().unwrap_or(f64::MAX),
            None => value.parse().unwrap()..=value.parse().unwrap(),
        };
        assert!(range.contains(&own), "{series} is {own}, not {value}");
    }
    let lag_age = |text: &str| {
        let line = text
            .lines()
            .find(|it| it.starts_with("rocketmq_consumer_lag_latency"));
        line.unwrap()
            .rsplit(' ')
            .next()
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    until("the lag grows older", || {
        lag_age(&scrape((ip, 5557).into())) > lag_age(&text)
    });
}

#[test]
fn a_lag_counts_the_queues_in_which_the_group_has_no_offset() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = http::start(dir);
    done(dir, "topic declare rows --queues 2");
    let socket = dial(listener(dir, "remoting"));
    let mut client = ConnectedClient(socket, RemotingClient::new(Version::V4_9_7));
    for queue in [0, 0, 0, 1, 1, 1, 1, 1] {
        let fields = format!("a=p b=rows c=TBW102 d=1 e={queue} f=0 g=1 h=0 i=");
        client.ask(Code::SendMessageV2, &fields, b"x");
    }
    let commit = "consumerGroup=g topic=rows queueId=0 commitOffset=1";
    done(dir, "group declare g");
    client.ask(Code::UpdateConsumerOffset, commit, &[]);

    let shown = || http::call(api, http::GUEST, "GET", "/troika/groups/%2F/g", "").json();
    until("the lag has both queues", || shown()["group"]["lag"] == 7);
    let unread = &shown()["offsets"][1];
    assert!(
        unread["consumer_offset"].is_null() && unread["lag"] == 5,
        "{unread}"
    );
    let request = b"GET /metrics/rocketmq HTTP/1.0\r\n\r\n";
    let text = http::send(listener(dir, "metrics"), request).body;
    let is_lag = |line: &str| line.starts_with("rocketmq_group_diff{") && line.ends_with(" 7");
    assert!(text.lines().any(is_lag), "{text}");
}
