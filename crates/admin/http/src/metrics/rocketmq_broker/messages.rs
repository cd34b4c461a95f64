//! The counters of sent, delivered and decided messages.

use declarations::rocketmq::topic;
use gateway::rocketmq_report::{Meter, MeterKey, MeteredStep, SIZE_BOUNDS};

use super::{BrokerPage, group_labels, system_label};
use crate::metrics::rocketmq::VhostLabels;
use crate::metrics::text::{MetricKind, ScrapeResult};

struct MessageCounter {
    name: &'static str,
    help: &'static str,
    has: fn(MeteredStep) -> bool,
    value: fn(&Meter) -> u64,
}

const COUNTERS: [MessageCounter; 7] = [
    MessageCounter {
        name: "messages_in_total",
        help: "Messages that producers have sent",
        has: is_sent,
        value: |it| it.messages,
    },
    MessageCounter {
        name: "throughput_in_total",
        help: "Bytes that producers have sent",
        has: is_sent,
        value: |it| it.bytes,
    },
    MessageCounter {
        name: "messages_out_total",
        help: "Messages that a group has received",
        has: |step| matches!(step, MeteredStep::Delivered(_)),
        value: |it| it.messages,
    },
    MessageCounter {
        name: "throughput_out_total",
        help: "Bytes that a group has received",
        has: |step| matches!(step, MeteredStep::Delivered(_)),
        value: |it| it.bytes,
    },
    MessageCounter {
        name: "send_to_dlq_messages_total",
        help: "Messages that a group has given up",
        has: |step| matches!(step, MeteredStep::DeadLettered(_)),
        value: |it| it.messages,
    },
    MessageCounter {
        name: "commit_messages_total",
        help: "Transactional messages that were committed",
        has: |step| step == MeteredStep::Committed,
        value: |it| it.messages,
    },
    MessageCounter {
        name: "rollback_messages_total",
        help: "Transactional messages that were rolled back",
        has: |step| step == MeteredStep::RolledBack,
        value: |it| it.messages,
    },
];

fn is_sent(step: MeteredStep) -> bool {
    matches!(step, MeteredStep::Sent { .. })
}

pub(super) fn write(
    meters: &[(MeterKey, Meter)],
    vhosts: VhostLabels<'_>,
    page: &mut BrokerPage<'_, '_>,
) -> ScrapeResult {
    let labelled = |has: fn(MeteredStep) -> bool| {
        let chosen = meters.iter().filter(move |((_, step), _)| has(*step));
        chosen.filter_map(move |(key, meter)| Some((labels(*key, vhosts)?, meter)))
    };
    for counter in COUNTERS {
        page.begin(counter.name, MetricKind::Counter, counter.help);
        for (labels, meter) in labelled(counter.has) {
            page.sample(&labels, (counter.value)(meter) as f64)?;
        }
    }
    page.begin(
        "message_size",
        MetricKind::Histogram,
        "Sizes of the messages that producers have sent",
    );
    // Prometheus 2 compares bounds as text, and Apache's have a decimal point.
    let bounds = SIZE_BOUNDS.map(|bound| format!("{bound}.0"));
    for (labels, meter) in labelled(is_sent) {
        let mut count = 0;
        for (bound, in_class) in bounds.iter().zip(meter.sizes) {
            count += in_class;
            page.part(
                "_bucket",
                &[&labels[..], &[("le", bound)]].concat(),
                count as f64,
            )?;
        }
        let all = meter.messages as f64;
        page.part("_bucket", &[&labels[..], &[("le", "+Inf")]].concat(), all)?;
        page.part("_count", &labels, all)?;
        page.part("_sum", &labels, meter.bytes as f64)?;
    }
    Ok(())
}

/// `None` if the topic or the group is deleted.
fn labels<'t>(
    (topic, step): MeterKey,
    vhosts: VhostLabels<'t>,
) -> Option<Vec<(&'static str, &'t str)>> {
    let topology = vhosts.usual.topology();
    let spec = &topology.address_by_id(topic)?.spec;
    let (names, topic) = (topology.scope(spec.namespace), &*spec.name);
    let mut labels = match step {
        MeteredStep::Sent { message_type } => vec![
            ("topic", topic),
            ("message_type", message_type),
            system_label(topic::is_system(names, topic)),
        ],
        MeteredStep::Delivered(group) | MeteredStep::DeadLettered(group) => {
            group_labels(names, &topology.group_by_id(group)?.spec.name, topic).into()
        }
        MeteredStep::Committed | MeteredStep::RolledBack => vec![("topic", topic)],
    };
    labels.extend(vhosts.of(spec.namespace));
    Some(labels)
}
