//! ActiveMQ's destination policies in transcripts: `destinations queue=A.> prioritized`.

use gateway::access::Action;
use gateway::guard::{AuthorizationEntry, AuthorizedPlaces};
use jms::ActivemqSettings;
use jms::policy::{
    DeadLetterPolicy, DeadLetterQueues, DestinationPolicy, DispatchPolicy, OptionalAdvisories,
    PendingLimit, RecoveryPolicy, SlowAckPolicy,
};

use crate::transcript_words::{TranscriptWords, duration};

/// Adds to the settings. `destinations none` removes all.
pub fn add(settings: &mut ActivemqSettings, words: &mut TranscriptWords<'_>) {
    if words.has("none") {
        *settings = ActivemqSettings::default();
    }
    settings
        .queues
        .extend(words.value("create-queue").map(String::from));
    settings
        .topics
        .extend(words.value("create-topic").map(String::from));
    let limits = &mut settings.system_limits;
    limits.store = words.numbered("store").or(limits.store);
    limits.temp = words.numbered("temp").or(limits.temp);
    let policies = &mut settings.policies;
    if let Some(time) = words.value("offline") {
        policies.offline_subscriber_ms = Some(duration(time));
    }
    if let Some(pattern) = words.value("queue") {
        policies.queues.push((pattern.into(), policy(words)));
    } else if let Some(pattern) = words.value("topic") {
        policies.topics.push((pattern.into(), policy(words)));
    }
}

/// `rights read queue://a.> topic://b` gives every client a right. What has none is closed.
pub fn grant(settings: &mut ActivemqSettings, words: &mut TranscriptWords<'_>) {
    let action = match words.word() {
        "read" => Action::Read,
        "write" => Action::Write,
        "admin" => Action::Configure,
        other => panic!("unknown right {other:?}"),
    };
    let added = words.rest().into_iter().map(|name| AuthorizationEntry {
        places: match name.split_once("://") {
            Some(("queue", pattern)) => AuthorizedPlaces::Queues(pattern.into()),
            Some(("topic", pattern)) => AuthorizedPlaces::Topics(pattern.into()),
            _ => panic!("{name:?} is no qualified name"),
        },
        action,
        tags: ["*".into()].into(),
    });
    let known = settings.authorization.take().unwrap_or_default();
    settings.authorization = Some(known.iter().cloned().chain(added).collect());
}

fn policy(words: &mut TranscriptWords<'_>) -> DestinationPolicy {
    let recoveries = [
        words.numbered("recover-count").map(RecoveryPolicy::Count),
        words.numbered("recover-bytes").map(RecoveryPolicy::Bytes),
        words
            .value("recover-age")
            .map(duration)
            .map(RecoveryPolicy::AgeMs),
    ];
    let queues = match words.value("dead-letters") {
        None => DeadLetterQueues::default(),
        Some("none") => DeadLetterQueues::None,
        Some("individual") => DeadLetterQueues::Individual {
            of_queue: ("DLQ.".into(), String::new()),
            of_topic: ("DLT.".into(), ".end".into()),
            is_per_subscriber: words.has("per-subscriber"),
        },
        Some(queue) => DeadLetterQueues::Shared(queue.into()),
    };
    DestinationPolicy {
        is_prioritized: words.has("prioritized"),
        is_exclusive: words.has("exclusive"),
        memory_bytes_max: words.numbered("memory"),
        counts_queued: words.has("vm-cursor"),
        space_timeout_ms: words.value("fail-after").map(duration),
        idle_ms: words.value("idle").map(duration),
        pending: words
            .numbered("pending")
            .map_or(PendingLimit::Unlimited, PendingLimit::Count),
        is_retroactive: words.has("retroactive"),
        recovery: recoveries.into_iter().flatten().next(),
        dead_letters: DeadLetterPolicy {
            queues,
            drops_expired: words.has("drop-expired"),
            keeps_non_persistent: words.has("keep-volatile"),
            ttl_ms: words.value("dead-letter-ttl").map(duration),
        },
        advisories: OptionalAdvisories {
            no_consumer: words.has("advise-no-consumer"),
            delivered: words.has("advise-delivered"),
            dispatched: words.has("advise-dispatched"),
            consumed: words.has("advise-consumed"),
            discarded: words.has("advise-discarded"),
            slow_consumer: words.has("advise-slow"),
            fast_producer: words.has("advise-fast"),
            full: words.has("advise-full"),
            with_body: words.has("with-body"),
        },
        dispatch: DispatchPolicy {
            queue_prefetch: words.numbered("prefetch"),
            browser_prefetch: words.numbered("browser-prefetch"),
            topic_prefetch: words.numbered("topic-prefetch"),
            durable_prefetch: words.numbered("durable-prefetch"),
            has_fixed_window: words.has("fixed-window"),
            ignores_priority: words.has("no-priority"),
            has_strict_order: words.has("strict-order"),
            start: None,
            slow_ack: words.value("slow-ack").map(|time| SlowAckPolicy {
                timeout_ms: duration(time),
                closes_connection: words.has("closing"),
            }),
        },
    }
}
