//! One table: each layout of brokers, with the proxy of a broker and with a separate one, over gRPC and remoting.
//! `xtask/tests/containers/trials/rocketmq_proxies.py` has the same for the image.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, SystemTime};

use grpc::proto::{self, code};
use remoting::{RequestCode, ResponseCode};
use rustix::process::Signal;

use super::client::{GrpcCaller, framed};
use super::consume::{receive, receive_request};
use super::installation::{Installation, RemotingCaller, SEPARATE};
use super::{named, route_of, send_to};
use crate::waiting::{dial, until};

type Masters = BTreeMap<String, SocketAddr>;
type Caller = GrpcCaller<TcpStream>;

const TWO_MASTERS: [&str; 2] = ["brokerName=broker-a", "brokerName=broker-b"];

fn start(brokers: &[&str]) -> (Installation, Masters) {
    let mut all = Installation::new();
    for (number, keys) in brokers.iter().enumerate() {
        all.start_broker(number, keys, "");
    }
    all.start_proxy("", "");
    let masters = all.listed(brokers.len());
    (all, masters)
}

/// The proxy of the last broker is that of a slave, or of a follower, if there is one.
fn check_layout(brokers: &[&str]) {
    let (all, masters) = start(brokers);
    let proxies = [brokers.len() - 1, SEPARATE].map(|number| all.proxy(number));
    for (number, [at, other]) in [proxies, [proxies[1], proxies[0]]].into_iter().enumerate() {
        let topic = |name: &str| {
            let topic = format!("{name}-{number}");
            all.declare(&topic, &masters);
            topic
        };
        let caller = |at| GrpcCaller::new(dial(at));
        grpc_reaches_each_broker(&topic("plain"), &masters, caller(at), caller(other));
        grpc_keeps_groups_and_recalls(&topic("special"), &masters, caller(at), caller(other));
        grpc_is_checked_back(&topic("halves"), &masters, at, caller(other));
        remoting_reaches_each_broker(&topic("remoting"), &masters, at);
    }
}

#[test]
fn one_broker() {
    check_layout(&TWO_MASTERS[..1]);
}

#[test]
fn two_masters() {
    check_layout(&TWO_MASTERS);
}

#[test]
fn two_masters_with_slaves() {
    let [a, b] = TWO_MASTERS.map(|name| format!("{name}\nbrokerRole=ASYNC_MASTER"));
    let slaves = TWO_MASTERS.map(|name| format!("{name}\nbrokerId=1\nbrokerRole=SLAVE"));
    check_layout(&[&a, &b, &slaves[0], &slaves[1]]);
}

#[test]
fn messages_pass_over_the_slave_of_a_dead_master() {
    let master = "brokerName=broker-a\nbrokerRole=ASYNC_MASTER";
    let slave = "brokerName=broker-a\nbrokerId=1\nbrokerRole=SLAVE";
    let (mut all, masters) = start(&[master, TWO_MASTERS[1], slave]);
    all.declare("T", &masters);
    let (at, message) = (all.proxy(SEPARATE), send_to("T", b"m", |_| {}));
    let (mut caller, mut remoting) = (GrpcCaller::new(dial(at)), RemotingCaller::new(at));
    fill(&mut caller, &message, &masters);
    all.servers.get_mut(&0).unwrap().process.kill();
    // That renews the proxy's list of brokers, but not its route.
    let dead = all.broker(0).to_string();
    until("the proxy has lost the master", || {
        let listed = remoting.call(RequestCode::GetBrokerClusterInfo, &[], "");
        !listed.body.contains(&dead)
    });
    // Each message of a call takes a turn, before the route is renewed.
    let mut batch = message.clone();
    batch.messages = vec![message.messages[0].clone(); 8];
    send(&mut caller, &batch);
    (0..8).for_each(|_| drop(send(&mut caller, &message)));
}

#[test]
fn the_routes_of_a_slave_lead_to_its_master_while_that_answers() {
    let master = "brokerName=broker-a\nbrokerRole=ASYNC_MASTER";
    let slave = "brokerName=broker-a\nbrokerId=1\nbrokerRole=SLAVE";
    let (mut all, masters) = start(&[master, TWO_MASTERS[1], slave]);
    all.declare("T", &masters);
    let (of_master, of_slave) = (all.proxy(0), all.proxy(2));
    let mut caller = GrpcCaller::new(dial(of_slave));
    let mut leads_to = |port: u16| {
        let route: proto::QueryRouteResponse = caller.call("QueryRoute", &route_of("T"));
        let wanted = grpc::translate::route::endpoint(&of_master.ip().to_string(), port.into());
        let brokers = route.message_queues.into_iter().filter_map(|it| it.broker);
        let named = Vec::from_iter(brokers.filter_map(|it| it.endpoints));
        !named.is_empty() && named.iter().all(|it| *it == wanted)
    };
    until("the route names the master", || {
        leads_to(of_master.port() + 1)
    });
    all.servers.get_mut(&0).unwrap().process.kill();
    until("the route names the slave", || leads_to(of_slave.port()));
}

#[test]
fn a_cluster_of_three() {
    let keys = [0, 1, 2].map(|number| {
        format!(
            "brokerName=east\nenableDLegerCommitLog=true\ndLegerGroup=east\n\
             dLegerPeers=n0-IP:20911;n1-IP:20912;n2-IP:20913\ndLegerSelfId=n{number}"
        )
    });
    check_layout(&[&keys[0], &keys[1], &keys[2]]);
}

fn send(caller: &mut Caller, request: &proto::SendMessageRequest) -> proto::SendResultEntry {
    let mut sent: proto::SendMessageResponse = caller.call("SendMessage", request);
    assert_eq!(sent.status.as_ref().unwrap().code, code::OK, "{sent:?}");
    sent.entries.remove(0)
}

/// Sends until each queue has one message. A proxy passes over a broker that is slow to greet it.
fn fill(
    caller: &mut Caller,
    request: &proto::SendMessageRequest,
    masters: &Masters,
) -> Vec<proto::SendResultEntry> {
    let (mut sent, mut firsts) = (Vec::new(), 0);
    until("each queue has a message", || {
        sent.push(send(caller, request));
        firsts += usize::from(sent.last().unwrap().offset == 0);
        firsts == 2 * masters.len()
    });
    sent
}

/// All messages that a group can get from a broker now.
fn drain(
    caller: &mut Caller,
    topic: &str,
    group: &str,
    broker: &str,
) -> Vec<proto::SystemProperties> {
    let mut request = receive_request(topic, group, broker);
    (request.batch_size, request.long_polling_timeout) = (32, Some(proto::Duration::of_millis(0)));
    let mut all = Vec::new();
    while caller.code("ReceiveMessage", &request) == code::OK {
        while let Some(response) = caller.next::<proto::ReceiveMessageResponse>().unwrap() {
            all.extend(response.message.and_then(|it| it.system_properties));
        }
    }
    all
}

/// Each receipt is used at the other proxy.
fn grpc_reaches_each_broker(topic: &str, masters: &Masters, mut caller: Caller, mut other: Caller) {
    let route: proto::QueryRouteResponse = caller.call("QueryRoute", &route_of(topic));
    let routed = route
        .message_queues
        .into_iter()
        .map(|it| it.broker.unwrap().name);
    let expected = masters.keys().flat_map(|name| [name.clone(), name.clone()]);
    assert_eq!(Vec::from_iter(routed), Vec::from_iter(expected));
    let mut missing = fill(&mut caller, &send_to(topic, b"m", |_| {}), masters).len();
    for broker in masters.keys() {
        let mut got = drain(&mut caller, topic, topic, broker);
        missing -= got.len();
        let mut receipt = || got.pop().unwrap().receipt_handle.unwrap();
        let longer = proto::ChangeInvisibleDurationRequest {
            group: named(topic),
            topic: named(topic),
            receipt_handle: receipt(),
            invisible_duration: Some(proto::Duration::of_millis(600_000)),
            ..Default::default()
        };
        let changed: proto::ChangeInvisibleDurationResponse =
            other.call("ChangeInvisibleDuration", &longer);
        let mut ack = |receipt_handle| {
            let entry = proto::AckMessageEntry {
                receipt_handle,
                ..Default::default()
            };
            let (group, topic, entries) = (named(topic), named(topic), vec![entry]);
            other.code(
                "AckMessage",
                &proto::AckMessageRequest {
                    group,
                    topic,
                    entries,
                },
            )
        };
        // Only the broker of the lease knows that the first receipt is replaced.
        assert_eq!(ack(longer.receipt_handle), code::INVALID_RECEIPT_HANDLE);
        assert_eq!(ack(changed.receipt_handle), code::OK);
        let dead = proto::ForwardMessageToDeadLetterQueueRequest {
            group: named(topic),
            topic: named(topic),
            receipt_handle: receipt(),
            ..Default::default()
        };
        assert_eq!(
            other.code("ForwardMessageToDeadLetterQueue", &dead),
            code::OK
        );
        let letter = receive(&mut caller, &format!("%DLQ%{topic}"), "undertaker", broker);
        assert_eq!(letter.dead_letter_queue.unwrap().topic, topic);
    }
    assert_eq!(missing, 0);
}

fn grpc_keeps_groups_and_recalls(
    topic: &str,
    masters: &Masters,
    mut caller: Caller,
    mut other: Caller,
) {
    for number in 0..24 {
        let request = send_to(topic, b"m", |it| {
            (it.message_group, it.message_id) =
                (Some(format!("g{}", number / 2)), number.to_string());
        });
        send([&mut caller, &mut other][number % 2], &request);
    }
    let mut places = BTreeMap::<_, Vec<_>>::new();
    for broker in masters.keys() {
        let got = drain(&mut caller, topic, topic, broker);
        assert!(!got.is_empty(), "{broker} has no message group");
        for it in got {
            let place = (broker, it.queue_id, it.message_id.parse::<u32>().unwrap());
            places.entry(it.message_group).or_default().push(place);
        }
    }
    assert_eq!(places.len(), 12);
    for (group, got) in places {
        assert_eq!(got[1], (got[0].0, got[0].1, got[0].2 + 1), "{group:?}");
    }
    let due = SystemTime::UNIX_EPOCH.elapsed().unwrap() + Duration::from_secs(3600);
    let due = Some(proto::Timestamp::of_millis(due.as_millis() as i64));
    for _ in 0..2 * masters.len() {
        let sent = send(
            &mut caller,
            &send_to(topic, b"m", |it| it.delivery_timestamp = due.clone()),
        );
        let recall = proto::RecallMessageRequest {
            topic: named(topic),
            recall_handle: sent.recall_handle,
        };
        assert_eq!(other.code("RecallMessage", &recall), code::OK);
    }
}

fn grpc_is_checked_back(topic: &str, masters: &Masters, at: SocketAddr, mut other: Caller) {
    let publishing = proto::Publishing {
        topics: vec![proto::Resource::named(topic)],
        ..Default::default()
    };
    let settings = Some(proto::Settings {
        client_type: Some(proto::client_type::PRODUCER),
        publishing: Some(publishing),
        ..Default::default()
    });
    let mut checked = GrpcCaller::new(dial(at));
    checked.open(
        "Telemetry",
        &framed(&proto::TelemetryCommand {
            settings,
            ..Default::default()
        }),
    );
    checked.next::<proto::TelemetryCommand>().unwrap().unwrap();
    let half = send_to(topic, b"m", |it| {
        it.message_type = proto::message_type::TRANSACTION
    });
    let mut open = BTreeSet::new();
    until("each broker has a half message", || {
        open.insert(send(&mut other, &half).transaction_id);
        masters
            .keys()
            .all(|name| open.iter().any(|id| id.ends_with(name)))
    });
    let mut missing = open.len();
    while !open.is_empty() {
        let command: proto::TelemetryCommand = checked.next().unwrap().unwrap();
        let transaction_id = command
            .recover_orphaned_transaction_command
            .unwrap()
            .transaction_id;
        if open.remove(&transaction_id) {
            let commit = proto::EndTransactionRequest {
                topic: named(topic),
                transaction_id,
                resolution: proto::transaction_resolution::COMMIT,
                ..Default::default()
            };
            assert_eq!(other.code("EndTransaction", &commit), code::OK);
        }
    }
    until("all are committed", || {
        missing -= masters
            .keys()
            .map(|it| drain(&mut other, topic, topic, it).len())
            .sum::<usize>();
        missing == 0
    });
}

fn remoting_reaches_each_broker(topic: &str, masters: &Masters, at: SocketAddr) {
    use RequestCode as Code;
    let mut caller = RemotingCaller::new(at);
    let route = caller
        .call(Code::GetRouteInfoByTopic, &[("topic", topic)], "")
        .body;
    assert_eq!(
        route.matches(&format!(r#"{{"0":"{at}"}}"#)).count(),
        masters.len(),
        "{route}"
    );
    let heartbeat = format!(
        r#"{{"clientID":"me","producerDataSet":[{{"groupName":"{topic}"}}],"consumerDataSet":[{{"groupName":"{topic}",
        "consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING",
        "subscriptionDataSet":[{{"topic":"{topic}","subString":"*"}}]}}]}}"#
    );
    assert_eq!(caller.call(Code::HeartBeat, &[], &heartbeat).code, 0);
    let group = ("consumerGroup", topic);
    for (name, master) in masters {
        let members =
            || RemotingCaller::new(*master).call(Code::GetConsumerListByGroup, &[group], "");
        until("the broker knows the client", || {
            members().body.contains("me")
        });
        assert_eq!(caller.send(topic, name, "plain").fields["queueOffset"], "0");

        let properties =
            format!("TRAN_MSG\u{1}true\u{2}PGROUP\u{1}{topic}\u{2}UNIQ_KEY\u{1}{name}");
        let half = caller.post_message(topic, name, "half", &[("f", "4"), ("i", &properties)]);
        assert_eq!(caller.answer_to(half).code, 0);
        let check = caller
            .next(|it| it.code == 39 && it.fields["msgId"] == *name)
            .fields;
        let mut commit = Vec::from_iter(check.iter().map(|(key, value)| (&**key, &**value)));
        commit.extend([("producerGroup", topic), ("commitOrRollback", "8")]);
        assert_eq!(caller.call(Code::EndTransaction, &commit, "").code, 0);

        let pull = [
            group,
            ("topic", topic),
            ("bname", name),
            ("queueId", "0"),
            ("queueOffset", "1"),
            ("maxMsgNums", "9"),
            ("sysFlag", "2"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "20000"),
            ("subVersion", "0"),
        ];
        assert!(
            caller
                .call(Code::PullMessage, &pull, "")
                .body
                .contains("half")
        );
        let queue = format!(r#"{{"brokerName":"{name}","queueId":0,"topic":"{topic}"}}"#);
        let lock =
            |id| format!(r#"{{"clientId":"{id}","consumerGroup":"{topic}","mqSet":[{queue}]}}"#);
        assert!(
            caller
                .call(Code::LockBatchMq, &[], &lock("me"))
                .body
                .contains(topic)
        );
        let mut tool = RemotingCaller::new(*master);
        assert!(
            !tool
                .call(Code::LockBatchMq, &[], &lock("rival"))
                .body
                .contains(topic)
        );

        let asked = tool.post(
            Code::GetConsumerRunningInfo,
            &[group, ("clientId", "me")],
            "",
        );
        let (question, mut out) = (caller.next(|it| it.code == 307), Vec::new());
        caller.client.respond(
            question.opaque,
            ResponseCode::Success,
            name.as_bytes(),
            &mut out,
        );
        caller.stream.write_all(&out).unwrap();
        assert_eq!(tool.answer_to(asked).body, *name);
    }
    assert!(
        caller
            .call(Code::GetConsumerListByGroup, &[group], "")
            .body
            .contains("me")
    );
    let unnamed = caller.send(topic, "", "old").code;
    assert_eq!(unnamed, if masters.len() == 1 { 0 } else { 15 });
}

#[test]
fn clients_that_read_nothing_stay_within_the_memory_limit_and_give_way() {
    const LIMIT: usize = 100 << 20;
    const CROWD: usize = 40;
    let (mut all, masters) = start(&TWO_MASTERS[..1]);
    let (at, body) = (all.proxy(SEPARATE), "m".repeat(4_000_000));
    all.declare("large", &masters);
    all.declare("small", &masters);
    let mut producer = RemotingCaller::new(all.broker(0));
    assert_eq!(producer.send("large", "broker-a", &body).code, 0);
    let pull = [
        ("consumerGroup", "G"),
        ("topic", "large"),
        ("bname", "broker-a"),
        ("queueId", "0"),
        ("queueOffset", "0"),
        ("maxMsgNums", "1"),
        ("sysFlag", "4"),
        ("subscription", "*"),
        ("commitOffset", "0"),
        ("suspendTimeoutMillis", "0"),
        ("subVersion", "0"),
    ];
    for is_grpc in [false, true] {
        all.start_proxy("", &format!("limits.memory_bytes = {LIMIT}"));
        let status = format!("/proc/{}/status", all.servers[&SEPARATE].process.id());
        let peak = || {
            let status = std::fs::read_to_string(&status).unwrap();
            let mut words = status.split_whitespace().skip_while(|it| *it != "VmHWM:");
            words.nth(1).unwrap().parse::<usize>().unwrap() << 10
        };
        let mut bystander = GrpcCaller::new(dial(at));
        send(&mut bystander, &send_to("small", b"m", |_| {}));
        let before = peak();
        let ask = |number| {
            if is_grpc {
                let mut caller = GrpcCaller::new(dial(at));
                let request = receive_request("large", &format!("G{number}"), "broker-a");
                caller.close_windows();
                caller.open("ReceiveMessage", &framed(&request));
                caller.end();
                return caller.stream;
            }
            let mut caller = RemotingCaller::new(at);
            (0..2).for_each(|_| _ = caller.post(RequestCode::PullMessage, &pull, ""));
            caller.stream
        };
        let _crowd = Vec::from_iter((0..CROWD).map(ask));
        until("the first of the crowd are closed", || {
            send(&mut bystander, &send_to("small", b"m", |_| {}));
            let log = all.servers[&SEPARATE].log();
            log.contains("unread answers of all clients of a proxy")
        });
        let pulled = RemotingCaller::new(at).call(RequestCode::PullMessage, &pull, "");
        assert!(pulled.body.contains(&body), "{}", pulled.remark);
        let grown = peak() - before;
        assert!(grown < LIMIT, "{grown} bytes, gRPC: {is_grpc}");
    }
}

/// The callers wait for each answer, so a request for the stopped broker would fail them.
#[test]
fn a_broker_that_hangs_or_is_killed_delays_no_other_and_is_used_again() {
    let (mut all, masters) = start(&TWO_MASTERS);
    all.declare("T", &masters);
    let proxies = [1, SEPARATE].map(|number| all.proxy(number));
    let mut remoting = proxies.map(RemotingCaller::new);
    for caller in &mut remoting {
        assert_eq!(caller.send("T", "broker-a", "m").code, 0);
    }
    all.servers[&0].process.signal(Signal::STOP);
    let mut callers = proxies.map(|at| GrpcCaller::new(dial(at)));
    for caller in &mut callers {
        assert_eq!(caller.code("QueryRoute", &route_of("T")), code::OK);
        (0..8).for_each(|_| drop(send(caller, &send_to("T", b"m", |_| {}))));
        assert_eq!(drain(caller, "T", "G", "broker-b").len(), 8);
    }
    let stuck = remoting
        .each_mut()
        .map(|it| it.post_message("T", "broker-a", "m", &[]));
    for caller in &mut remoting {
        assert_eq!(
            caller
                .call(RequestCode::HeartBeat, &[], r#"{"clientID":"me"}"#)
                .code,
            0
        );
        assert_eq!(caller.send("T", "broker-b", "m").code, 0);
    }
    all.servers.get_mut(&0).unwrap().process.kill();
    for (caller, stuck) in remoting.iter_mut().zip(stuck) {
        assert_eq!(
            caller.answer_to(stuck).code,
            ResponseCode::ServiceNotAvailable.to_wire()
        );
    }
    all.start_broker(0, TWO_MASTERS[0], "");
    for (caller, remoting) in callers.iter_mut().zip(&mut remoting) {
        until("the broker is back", || {
            remoting.send("T", "broker-a", "m").code == 0
        });
        until("it delivers", || {
            !drain(caller, "T", "G", "broker-a").is_empty()
        });
    }
}
