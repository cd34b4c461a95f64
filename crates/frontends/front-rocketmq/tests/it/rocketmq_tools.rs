//! Tests of the lists and statistics that tools ask for.

use std::collections::BTreeSet;

use remoting::RequestCode as Code;
use remoting::body::{
    ConsumeStatsList, ConsumeTimeSpans, ConsumerOffsets, KvTable, QueryConsumeQueueResponse,
    SubscriptionGroupWrapper, TopicConfigAndMapping, from_slice,
};

use crate::rocketmq_tool_settings::AdministeredBroker;

fn topic_list(entries: &[&str]) -> String {
    let entries: Vec<_> = entries
        .iter()
        .map(|entry| format!("{{topicName:{entry}}}"))
        .collect();
    format!("{{topicConfigList:[{}]}}", entries.join(","))
}

/// Three messages in queue 0 of T, a second apart. CG has read two of them, and `slow` one.
fn with_offsets() -> (AdministeredBroker, i64) {
    let mut broker = AdministeredBroker::new();
    let began = broker.world.now().0 as i64;
    for body in ["a", "b", "c"] {
        broker.send("T", body);
        broker.world.advance_time(1000);
    }
    for (group, offset) in [("CG", 2), ("slow", 1)] {
        broker.succeed(
            Code::GetSubscriptionGroupConfig,
            &format!("group={group}"),
            "",
        );
        let fields = format!("consumerGroup={group} topic=T queueId=0 commitOffset={offset}");
        broker.succeed(Code::UpdateConsumerOffset, &fields, "");
    }
    (broker, began)
}

#[test]
fn a_list_with_a_wrong_entry_changes_nothing() {
    let mut broker = AdministeredBroker::new();
    for (wrong, remark) in [
        ("'a.b'", "a.b: The specified topic contains illegal"),
        ("'TBW102'", "TBW102: The topic[TBW102] is conflict"),
        ("'Good'", "the list has Good twice"),
        ("'forbidden'", "forbidden: no permission"),
        ("'T',readQueueNums:-1", "T: -1 queues"),
        (
            "'T',attributes:{'+cleanup.policy':'COMPACTION'}",
            "Troika has no compaction topics",
        ),
    ] {
        let answer = broker.ask(
            Code::UpdateAndCreateTopicList,
            "",
            &topic_list(&["'Good'", wrong]),
        );
        assert!(answer.remark.contains(remark), "{}", answer.remark);
    }
    let many = broker.ask(
        Code::UpdateAndCreateTopicList,
        "",
        &topic_list(&["'Good'"; 4097]),
    );
    assert!(many.remark.contains("at most 4096"), "{}", many.remark);
    assert_eq!(broker.ask(Code::UpdateAndCreateTopicList, "", "[").code, 1);
    assert_eq!(broker.ask(Code::GetTopicConfig, "topic=Good", "").code, 17);
    let groups = "{groupConfigList:[{groupName:'good'},{groupName:'a b'}]}";
    assert_eq!(
        broker
            .ask(Code::UpdateAndCreateSubscriptionGroupList, "", groups)
            .code,
        29
    );
    let all = broker.succeed(Code::GetAllSubscriptionGroupConfig, "", "");
    assert!(!all.text().contains("good"));
}

#[test]
fn a_list_is_deleted_only_if_all_of_it_may_be() {
    let mut broker = AdministeredBroker::new();
    broker.succeed(
        Code::UpdateAndCreateTopicList,
        "",
        &topic_list(&["'A'", "'B'"]),
    );
    for wrong in [
        "{topicList:['A','TBW102']}",
        "{topicList:['A','']}",
        "{topicList:[]}",
    ] {
        assert_eq!(
            broker.ask(Code::DeleteTopicInBrokerList, "", wrong).code,
            29,
            "{wrong}"
        );
    }
    broker.succeed(Code::GetTopicConfig, "topic=A", "");
    broker.succeed(
        Code::DeleteTopicInBrokerList,
        "",
        "{topicList:['A','B','A','Absent']}",
    );
    for fields in ["topic=A", "topic=B"] {
        assert_eq!(broker.ask(Code::GetTopicConfig, fields, "").code, 17);
    }
    let groups = "{groupConfigList:[{groupName:'gone'},{groupName:'kept'}]}";
    broker.succeed(Code::UpdateAndCreateSubscriptionGroupList, "", groups);
    let deleted = "{groupNameList:['gone','absent'],cleanOffset:true}";
    broker.succeed(Code::DeleteSubscriptionGroupList, "", deleted);
    let all = broker.succeed(Code::GetAllSubscriptionGroupConfig, "", "");
    assert!(all.text().contains("kept") && !all.text().contains("gone"));
}

#[test]
fn unit_topics_are_listed_by_their_flags() {
    let mut broker = AdministeredBroker::new();
    let list = topic_list(&[
        "'A',topicSysFlag:1",
        "'B',topicSysFlag:2",
        "'C',topicSysFlag:3",
    ]);
    broker.succeed(Code::UpdateAndCreateTopicList, "", &list);
    for (code, names) in [
        (Code::GetUnitTopicList, r#"["A","C"]"#),
        (Code::GetHasUnitSubTopicList, r#"["B","C"]"#),
        (Code::GetHasUnitSubUnunitTopicList, r#"["B"]"#),
    ] {
        assert_eq!(
            broker.succeed(code, "", "").text(),
            format!(r#"{{"topicList":{names}}}"#)
        );
    }
}

/// Asks as Apache's client does, which stops one entry early.
#[test]
fn pages_of_any_size_have_all_topics_and_groups() {
    let mut broker = AdministeredBroker::new();
    let groups =
        "{groupConfigList:[{groupName:'a'},{groupName:'b'},{groupName:'c'},{groupName:'d'}]}";
    broker.succeed(Code::UpdateAndCreateSubscriptionGroupList, "", groups);
    for size in [-1, 0, 1, 2, 3, 4, 11, i32::MAX] {
        let (mut topics, mut versions) = (BTreeSet::new(), BTreeSet::new());
        let mut total = usize::MAX;
        while topics.len() < total - 1 {
            let fields = format!("topicSeq={} maxTopicNum={size}", topics.len());
            let answer = broker.succeed(Code::GetAllTopicConfig, &fields, "");
            let page: TopicConfigAndMapping = from_slice(&answer.body).unwrap();
            assert!(size < 1 || page.topic_config_table.len() <= size as usize + 1);
            topics.extend(page.topic_config_table.into_keys());
            versions.insert(page.data_version.counter);
            total = answer.field("totalTopicNum").parse().unwrap();
            // Changes the topology, but not the topics.
            broker.succeed(
                Code::PutKvConfig,
                &format!("namespace=n key=k value={fields}"),
                "",
            );
        }
        assert_eq!((topics.len(), versions.len()), (total, 1));
    }
    for (start, names) in [(1, vec!["a", "b"]), (2, vec!["b", "c", "d"]), (99, vec![])] {
        let fields = format!("groupSeq={start} maxGroupNum=2");
        let answer = broker.succeed(Code::GetAllSubscriptionGroupConfig, &fields, "");
        let page: SubscriptionGroupWrapper = from_slice(&answer.body).unwrap();
        assert_eq!(
            Vec::from_iter(page.subscription_group_table.into_keys()),
            names
        );
    }
}

#[test]
fn offsets_are_listed_compared_and_copied() {
    let (mut broker, began) = with_offsets();
    let progress = broker.succeed(Code::GetBrokerConsumeStats, "isOrder=false", "");
    let progress: ConsumeStatsList = from_slice(&progress.body).unwrap();
    let queues = Vec::from_iter(
        progress.consume_stats_list[0]["CG"][0]
            .offset_table
            .values(),
    );
    assert_eq!(
        (progress.total_diff, queues.len(), queues[0].last_timestamp),
        (3, 4, began + 1000)
    );
    let ordered = broker.succeed(Code::GetBrokerConsumeStats, "isOrder=true", "");
    assert!(ordered.text().contains(r#""consumeStatsList":[]"#));
    broker.succeed(Code::CloneGroupOffset, "srcGroup=CG destGroup=copy", "");
    for (code, fields, part) in [
        (
            Code::GetAllConsumerOffset,
            "",
            r#"{"T@CG":{0:2},"T@copy":{0:2},"T@slow":{0:1}}"#,
        ),
        (
            Code::QueryTopicsByConsumer,
            "group=copy",
            r#""topicList":["T"]"#,
        ),
        (
            Code::QueryTopicsByConsumer,
            "group=unknown",
            r#""topicList":[]"#,
        ),
        (
            Code::QueryCorrectionOffset,
            "topic=T compareGroup=CG",
            "{0:1}",
        ),
        (
            Code::QueryCorrectionOffset,
            "topic=T compareGroup=CG filterGroups=slow,x",
            "{0:2}",
        ),
        (Code::GetAllDelayOffset, "", r#""offsetTable":{}"#),
    ] {
        let answer = broker.succeed(code, fields, "");
        assert!(answer.text().contains(part), "{}", answer.text());
    }
}

#[test]
fn offsets_beyond_one_part_are_listed() {
    let (mut broker, _) = with_offsets();
    let list = topic_list(&["'Wide',readQueueNums:5000,writeQueueNums:5000"]);
    broker.succeed(Code::UpdateAndCreateTopicList, "", &list);
    for queue in 0..5000 {
        let queue = queue.to_string();
        let fields = [
            ("consumerGroup", "CG"),
            ("topic", "Wide"),
            ("queueId", &queue),
            ("commitOffset", "0"),
        ];
        broker
            .client
            .oneway(&mut broker.world, Code::UpdateConsumerOffset, &fields, &[]);
    }
    let all: ConsumerOffsets =
        from_slice(&broker.succeed(Code::GetAllConsumerOffset, "", "").body).unwrap();
    assert_eq!(all.offset_table["Wide@CG"].len(), 5000);
    assert_eq!(
        broker
            .ask(Code::QueryConsumeTimeSpan, "topic=Wide group=CG", "")
            .code,
        2
    );
}

#[test]
fn times_and_entries_of_queues() {
    let (mut broker, began) = with_offsets();
    let spans = broker.succeed(Code::QueryConsumeTimeSpan, "topic=T group=CG", "");
    let spans = from_slice::<ConsumeTimeSpans>(&spans.body)
        .unwrap()
        .consume_time_span_set;
    let times = |at: usize| {
        let span = &spans[at];
        [
            span.min_time_stamp,
            span.consume_time_stamp,
            span.max_time_stamp,
            span.delay_time,
        ]
    };
    assert_eq!(
        [times(0), times(1)],
        [[began, began + 1000, began + 2000, 1000], [-1, -1, -1, 0]]
    );
    let runtime: KvTable =
        from_slice(&broker.succeed(Code::GetBrokerRuntimeInfo, "", "").body).unwrap();
    assert_eq!(runtime.table["earliestMessageTimeStamp"], began.to_string());

    broker
        .client
        .heartbeat(&mut broker.world, "c", "CG", &["T"]);
    let entries = broker.succeed(
        Code::QueryConsumeQueue,
        "topic=T queueId=0 index=1 count=9 consumerGroup=CG",
        "",
    );
    let entries: QueryConsumeQueueResponse = from_slice(&entries.body).unwrap();
    let tags = Vec::from_iter(entries.queue_data.iter().map(|entry| entry.tags_code));
    assert_eq!((entries.max_queue_index, tags), (3, vec![65, 65]));
    let subscribed = broker.succeed(Code::QuerySubscriptionByConsumer, "group=CG topic=T", "");
    assert!(
        entries.subscription_data.is_some()
            && subscribed.text().contains(r#""subscriptionData":{"#)
    );
    for (fields, code) in [
        ("queueId=4 index=0 count=1", 1),
        ("queueId=0 index=-1 count=1", 29),
        ("queueId=0 index=0 count=1025", 29),
        ("queueId=0 index=99 count=1", 0),
    ] {
        assert_eq!(
            broker
                .ask(Code::QueryConsumeQueue, &format!("topic=T {fields}"), "")
                .code,
            code
        );
    }
}

#[test]
fn statistics_need_the_permission_to_read() {
    let (mut broker, _) = with_offsets();
    for (code, fields) in [
        (Code::QueryTopicsByConsumer, "group=forbidden"),
        (Code::QuerySubscriptionByConsumer, "group=forbidden topic=T"),
        (Code::QueryConsumeTimeSpan, "group=forbidden topic=T"),
        (Code::QueryConsumeTimeSpan, "group=CG topic=forbidden"),
        (
            Code::QueryCorrectionOffset,
            "compareGroup=CG topic=forbidden",
        ),
        (
            Code::QueryConsumeQueue,
            "topic=forbidden queueId=0 index=0 count=1",
        ),
        (Code::CloneGroupOffset, "srcGroup=forbidden destGroup=CG"),
        (Code::CloneGroupOffset, "srcGroup=CG destGroup=forbidden"),
        (
            Code::UpdateAndGetGroupForbidden,
            "group=forbidden topic=T readable=true",
        ),
    ] {
        assert_eq!(broker.ask(code, fields, "").code, 16, "{code:?}");
    }
}

#[test]
fn missing_features_are_named() {
    let mut broker = AdministeredBroker::new();
    for (code, feature) in [
        (Code::UpdateAndCreateStaticTopic, "static topics"),
        (Code::GetColdDataFlowCtrInfo, "flow control for cold data"),
        (Code::AddBroker, "broker containers"),
        (Code::GetControllerConfig, "controller"),
        (Code::ExportRocksdbConfigToJson, "RocksDB"),
        (Code::GetTimerMetrics, "timer engines"),
    ] {
        let answer = broker.ask(code, "", "");
        let remark = format!("not supported: Troika has no {feature}");
        assert!(
            answer.code == 3 && answer.remark.contains(&remark),
            "{}",
            answer.remark
        );
    }
}
