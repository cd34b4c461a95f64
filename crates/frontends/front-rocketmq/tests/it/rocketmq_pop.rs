//! Tests of POP. The scripts of the broker test the leases themselves.

use remoting::RequestCode as Code;
use remoting::body::{ConsumeStats, QueryAssignmentResponse, from_slice};

use testbed::amqp_client::{AmqpTestClient, PLAIN};
use testbed::broker_groups::two_groups;
use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{PopFields, pop_fields};
use testbed::rocketmq_client::{ReceivedCommand, RocketmqTestClient, frontends, harness};

struct PopTest {
    world: GatewayHarness,
    client: RocketmqTestClient,
}

impl PopTest {
    /// Queue 0 has the messages `m0`, `m1` and so on.
    fn with(messages: usize) -> PopTest {
        let mut world = harness();
        let mut client = RocketmqTestClient::new(&mut world);
        for number in 0..messages {
            let properties = format!("TAGS\u{1}t{}\u{2}n\u{1}{number}\u{2}", number % 2);
            client.send(&mut world, "T", 0, &properties, &format!("m{number}"));
        }
        PopTest { world, client }
    }

    fn ask(&mut self, code: Code, changed: PopFields<'_>) -> ReceivedCommand {
        self.client
            .request(&mut self.world, code, &pop_fields(changed), &[])
    }

    fn post(&mut self, code: Code, body: &str) -> ReceivedCommand {
        self.client
            .request(&mut self.world, code, &[], body.as_bytes())
    }

    fn pop(&mut self, changed: PopFields<'_>) -> ReceivedCommand {
        self.ask(Code::PopMessage, changed)
    }

    /// Sends a request with the handle that `answer` gives for an offset.
    fn with_handle(
        &mut self,
        code: Code,
        answer: &ReceivedCommand,
        more: PopFields<'_>,
    ) -> ReceivedCommand {
        let (time, revive) = (answer.field("popTime"), answer.field("reviveQid"));
        let offset = more.iter().find(|(name, _)| *name == "offset");
        let offset = offset.map_or("0", |(_, value)| value);
        let handle = format!("0 {time} 10000 {revive} 0 broker-a 0 {offset}");
        self.ask(code, &[more, &[("extraInfo", handle.as_str())]].concat())
    }

    fn ack(&mut self, answer: &ReceivedCommand, offset: &str) -> i32 {
        self.with_handle(Code::AckMessage, answer, &[("offset", offset)])
            .code
    }

    /// The consumer offset and the pull offset of queue 0.
    fn progress(&mut self) -> (i64, i64) {
        let stats: ConsumeStats = from_slice(&self.ask(Code::GetConsumeStats, &[]).body).unwrap();
        let first = stats.offset_table.values().next().unwrap();
        (first.consumer_offset, first.pull_offset.unwrap())
    }

    fn restart(&mut self) {
        self.world.crash(frontends());
        self.client = RocketmqTestClient::new(&mut self.world);
    }
}

fn batch_of(answer: &ReceivedCommand, start: &str, bits: &str) -> String {
    let time = answer.field("popTime");
    format!(
        r#"{{"acks":[{{"b":"{bits}","c":"CG","it":1,"pt":{time},"q":0,"r":"0","rq":0,"so":{start},"t":"T"}}]}}"#
    )
}

#[test]
fn unacknowledged_messages_come_again_with_their_handle_and_a_count() {
    let mut test = PopTest::with(5);
    test.client.send(&mut test.world, "T", 2, "", "other");
    let first = test.pop(&[("maxMsgNums", "3")]);
    assert_eq!(
        (first.bodies(), first.field("restNum")),
        (vec!["m0", "m1", "m2"], "2")
    );
    assert_eq!([test.ack(&first, "0"), test.ack(&first, "2")], [0, 0]);
    test.restart();
    assert_eq!(test.progress(), (1, 3));
    test.world.advance_time(10_000);
    let again = test.pop(&[("queueId", "-1")]);
    assert_eq!(again.bodies(), ["m1", "m3", "m4", "other"]);
    let offsets = ["startOffsetInfo", "msgOffsetInfo"].map(|name| again.field(name));
    assert_eq!(offsets, ["0 0 3;0 2 0", "0 0 1,3,4;0 2 0"]);
    let records = again.records();
    let handle = format!("1 {} 10000 0 0 broker-a 0 1", again.field("popTime"));
    let added = records[0].properties().values(["POP_CK", "1ST_POP_TIME"]);
    assert_eq!(added, [handle.as_str(), first.field("popTime")]);
    assert_eq!(
        [records[0].reconsume_times, records[1].reconsume_times],
        [1, 0]
    );
    assert_eq!((test.ack(&first, "1"), test.progress()), (0, (1, 5)));
    // Bits 0 and 2: the offsets 1 and 3.
    assert_eq!(
        test.post(Code::BatchAckMessage, &batch_of(&again, "1", "BQ=="))
            .code,
        0
    );
    assert_eq!(test.progress(), (4, 5));
    let reset = [
        ("group", "CG"),
        ("offset", "0"),
        ("timestamp", "0"),
        ("isForce", "true"),
    ];
    test.ask(Code::InvokeBrokerToResetOffset, &reset);
    assert_eq!((test.ack(&again, "4"), test.progress()), (0, (0, 0)));
}

#[test]
fn a_changed_invisible_time_replaces_the_handle_unless_it_is_kept() {
    let mut test = PopTest::with(1);
    let (popped, change) = (test.pop(&[]), Code::ChangeMessageInvisibleTime);
    let kept = test.with_handle(change, &popped, &[("keepHandle", "true")]);
    assert_eq!(kept.field("popTime"), popped.field("popTime"));
    let changed = test.with_handle(change, &popped, &[("invisibleTime", "30000")]);
    assert_eq!(test.with_handle(change, &popped, &[]).code, 208);
    test.ack(&popped, "0");
    test.world.advance_time(29_000);
    assert_eq!((test.pop(&[]).code, test.progress()), (210, (0, 1)));
    test.ack(&changed, "0");
    assert_eq!(test.progress(), (1, 1));
}

#[test]
fn a_handle_settles_no_other_message_of_its_pop() {
    let mut test = PopTest::with(2);
    let time = test.pop(&[]).field("popTime").to_owned();
    for place in ["0 1", "1 0"] {
        let handle = format!("0 {time} 10000 0 0 broker-a {place}");
        assert_eq!(
            test.ask(Code::AckMessage, &[("extraInfo", &handle)]).code,
            0
        );
    }
    assert_eq!(test.progress(), (0, 2));
}

#[test]
fn a_pop_is_in_time_after_the_clock_was_set_back() {
    let mut test = PopTest::with(1);
    test.world.set_clock_back(3_600_000);
    let born = (test.world.now().0 - 3_600_000).to_string();
    assert_eq!(test.pop(&[("bornTime", &born)]).bodies(), ["m0"]);
}

#[test]
fn ordered_messages_block_their_queue() {
    let mut test = PopTest::with(3);
    let ordered = |attempt| {
        [
            ("order", "true"),
            ("maxMsgNums", "2"),
            ("attemptId", attempt),
        ]
    };
    let first = test.pop(&ordered("a"));
    assert_eq!(
        (first.field("reviveQid"), first.field("orderCountInfo")),
        ("999", "0 0 0")
    );
    assert_eq!(test.pop(&ordered("b")).code, 210);
    let repeated = test.pop(&ordered("a"));
    assert_eq!(
        (repeated.bodies(), repeated.field("orderCountInfo")),
        (vec!["m0", "m1"], "0 0 0")
    );
    assert_eq!([test.ack(&first, "1"), test.ack(&repeated, "0")], [0, 0]);
    test.world.advance_time(10_000);
    let again = test.pop(&ordered("c"));
    assert_eq!(
        (again.bodies(), again.field("orderCountInfo")),
        (vec!["m1", "m2"], "0 0 0;0 qo0%1 1")
    );
}

#[test]
fn an_ordered_retry_begins_at_the_first_unacknowledged_message() {
    let all = ["m0", "m1", "m2", "m3", "m4"];
    for count in [1, 3, 5] {
        let mut test = PopTest::with(5);
        let first = test.pop(&[("order", "true"), ("maxMsgNums", "3")]);
        assert_eq!([test.ack(&first, "1"), test.ack(&first, "2")], [0, 0]);
        test.world.advance_time(10_000);
        let again = test.pop(&[("order", "true"), ("maxMsgNums", &count.to_string())]);
        assert_eq!(again.bodies(), all[..count]);
        let ordered = [("order", "true"), ("maxMsgNums", "32")];
        for offset in (0..count).rev() {
            assert_eq!(test.pop(&ordered).code, 210);
            assert_eq!(test.ack(&again, &offset.to_string()), 0);
        }
        assert_eq!(test.progress().0, count as i64);
        if count < all.len() {
            assert_eq!(test.pop(&ordered).bodies(), all[count..]);
        }
    }
}

#[test]
fn ordered_acks_that_come_early_survive_a_crash_and_leave_skipped_messages_out() {
    let mut test = PopTest::with(6);
    let even = [("order", "true"), ("expType", "TAG"), ("exp", "t0")];
    let first = test.pop(&even);
    assert_eq!(test.ack(&first, "4"), 0);
    test.world.advance_time(10_000);
    let again = test.pop(&even);
    assert_eq!(again.bodies(), ["m0", "m2", "m4"]);
    assert_eq!([test.ack(&again, "4"), test.ack(&again, "2")], [0, 0]);
    test.restart();
    assert_eq!(test.ack(&again, "0"), 0);
    assert_eq!(test.progress(), (6, 6));
}

#[test]
fn pops_and_notifications_wait_for_matching_messages_and_for_the_log() {
    let mut test = PopTest::with(4);
    assert_eq!(
        test.ask(Code::PeekMessage, &[("maxMsgNums", "1")]).bodies(),
        ["m0"]
    );
    assert_eq!(
        test.pop(&[("expType", "SQL92"), ("exp", "n > 2")]).bodies(),
        ["m3"]
    );
    assert_eq!(test.ask(Code::PeekMessage, &[]).code, 19);
    assert_eq!(test.ask(Code::Notification, &[]).field("hasMsg"), "false");
    let mut waiting = RocketmqTestClient::new(&mut test.world);
    let fields = pop_fields(&[("pollTime", "5000"), ("exp", "wanted")]);
    for code in [Code::Notification, Code::PopMessage, Code::PopMessage] {
        waiting.send_request(&mut test.world, code, &fields, &[]);
    }
    assert_eq!(test.ask(Code::PollingInfo, &[]).field("pollingNum"), "3");
    for tag in ["other", "wanted"] {
        test.client
            .send(&mut test.world, "T", 0, &format!("TAGS\u{1}{tag}"), tag);
    }
    let answers = waiting.take(&mut test.world);
    assert_eq!(
        (answers[0].field("hasMsg"), answers[1].bodies()),
        ("true", vec!["wanted"])
    );
    test.world.advance_time(5000);
    assert_eq!(waiting.take(&mut test.world)[0].code, 210);
    test.world.advance_time(5000);
    test.world.stop_log();
    waiting.send_request(&mut test.world, Code::PopMessage, &fields, &[]);
    assert_eq!(waiting.take(&mut test.world), []);
    test.world.continue_log();
    assert_eq!(waiting.take(&mut test.world)[0].bodies(), ["m3", "wanted"]);
}

#[test]
fn bad_requests_are_refused_and_settle_nothing() {
    let mut test = PopTest::with(2);
    let popped = test.pop(&[]);
    let (pop, ack, change) = (
        Code::PopMessage,
        Code::AckMessage,
        Code::ChangeMessageInvisibleTime,
    );
    for (code, name, value, expected) in [
        (pop, "maxMsgNums", "33", 29),
        (pop, "maxMsgNums", "0", 29),
        (pop, "invisibleTime", "-1", 29),
        (pop, "invisibleTime", "9223372036854775807", 29),
        (pop, "queueId", "4", 29),
        (pop, "topic", "Unknown", 17),
        (pop, "consumerGroup", "CID_RMQ_SYS_TRANS", 26),
        (pop, "exp", "||", 23),
        (pop, "bornTime", "1", 210),
        (pop, "pollTime", "-9223372036854775808", 210),
        (ack, "topic", "Unknown", 17),
        (ack, "queueId", "-1", 13),
        (ack, "offset", "9223372036854775807", 208),
        (ack, "offset", "-1", 208),
        (ack, "extraInfo", "0 1 2", 1),
        (ack, "extraInfo", "0 -1 1 0 0 b 0 0", 1),
        (ack, "consumerGroup", "Unknown", 0),
        (ack, "offset", "0", 0),
        (change, "offset", "2", 208),
        (change, "offset", "0", 208),
        (change, "invisibleTime", "-1", 29),
    ] {
        let answer = test.ask(code, &[(name, value)]);
        assert_eq!(
            answer.code, expected,
            "{code:?} {name}={value}: {}",
            answer.remark
        );
        assert!(code == ack || !answer.field("popTime").is_empty());
    }
    for (body, expected) in [
        (String::new(), 208),
        ("[".into(), 1),
        (batch_of(&popped, "0", "?"), 1),
        (batch_of(&popped, "-1", "Bw=="), 1),
        (batch_of(&popped, "0", &"/".repeat(4000)), 29),
        (batch_of(&popped, "0", &"A".repeat(1 << 20)), 29),
        (batch_of(&popped, "9223372036854775807", "/w=="), 0),
        (
            batch_of(&popped, "0", "Aw==").replace("\"q\":0", "\"q\":1"),
            0,
        ),
    ] {
        assert_eq!(
            test.post(Code::BatchAckMessage, &body).code,
            expected,
            "{body:.80}"
        );
    }
    assert_eq!(test.progress(), (0, 2));
}

#[test]
fn the_consume_mode_is_durable_and_ends_with_its_topic() {
    let mut test = PopTest::with(1);
    let set = |topic: &str, mode: &str| {
        format!(
            r#"{{"consumerGroup":"CG","mode":"{mode}","popShareQueueNum":8,"topic":"{topic}"}}"#
        )
    };
    let assigned = |test: &mut PopTest| {
        test.client.heartbeat(&mut test.world, "one", "CG", &["T"]);
        let ask = r#"{"topic":"T","consumerGroup":"CG","clientId":"one","strategyName":"AVG",
            "messageModel":"CLUSTERING"}"#;
        let answer: QueryAssignmentResponse =
            from_slice(&test.post(Code::QueryAssignment, ask).body).unwrap();
        let queues = answer.message_queue_assignments.unwrap().into_iter();
        let shown =
            queues.map(|one| format!("{}{}", one.mode.unwrap().name(), one.message_queue.queue_id));
        shown.collect::<Vec<_>>()
    };
    for (topic, mode, code) in [
        ("%RETRY%CG", "POP", 16),
        ("U", "POP", 17),
        ("T", "X", 29),
        ("T", "POP", 0),
    ] {
        assert_eq!(
            test.post(Code::SetMessageRequestMode, &set(topic, mode))
                .code,
            code
        );
    }
    test.restart();
    assert_eq!(assigned(&mut test), ["POP-1"]);
    let all = format!(
        r#"{{"messageRequestModeMap":{{"T":{{"CG":{}}}}}}}"#,
        set("T", "POP")
    );
    assert_eq!(test.post(Code::GetAllMessageRequestMode, "").text(), all);
    test.ask(Code::DeleteTopicInBroker, &[]);
    test.client.send(&mut test.world, "T", 0, "", "new");
    assert_eq!(assigned(&mut test), ["PULL0", "PULL1", "PULL2", "PULL3"]);
    for (mode, parameters) in [("POP", 1), ("PULL", 0)] {
        test.post(Code::SetMessageRequestMode, &set("T", mode));
        let stored = test.world.topology().parameters();
        let stored =
            stored.filter(|(name, _)| !name.starts_with(gateway::resume::SOFT_STATE_PREFIX));
        assert_eq!(stored.count(), parameters);
    }
}

#[test]
fn each_broker_group_has_its_own_leases() {
    let (mut world, [mut a, mut b]) = two_groups();
    a.send(&mut world, "T", 0, "", "a0");
    b.send(&mut world, "T", 3, "", "b0");
    let fields = pop_fields(&[("queueId", "-1")]);
    for (client, body, offsets) in [(&mut b, "b0", "0 3 0"), (&mut a, "a0", "0 0 0")] {
        let popped = client.request(&mut world, Code::PopMessage, &fields, &[]);
        assert_eq!(
            (popped.bodies(), popped.field("msgOffsetInfo")),
            (vec![body], offsets)
        );
    }
}

#[test]
fn a_message_of_another_protocol_is_popped_and_redelivered() {
    let mut world = testbed::transcript::harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.send(&mut world, "T", 0, "", "skipped");
    AmqpTestClient::open(&mut world).publish(&mut world, "T", "TagA", &PLAIN, b"foreign");
    let fields = pop_fields(&[("queueId", "-1"), ("exp", "TagA"), ("invisibleTime", "0")]);
    for count in 0..2 {
        let popped = client.request(&mut world, Code::PopMessage, &fields, &[]);
        assert_eq!(
            (popped.bodies(), popped.records()[0].reconsume_times),
            (vec!["foreign"], count)
        );
    }
}
