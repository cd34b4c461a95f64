//! One list of everything that messages are sent to or read from, for all protocols.
//!
//! The broker creates some objects itself, such as `amq.direct`, or `%RETRY%` topics for groups. With
//! `built_in=false` they are left out.

use std::sync::Arc;

use api::answer::{DestinationRow, GroupRow, TopicRow};
use api::ignored::unknown_values;
use api::schema::RowList;
use broker::event::QueueStatus;
use broker::topology::{Address, Queue, TopologyScope};
use control::kinds::{is_built_in, is_exchange, queue_kind};
use control::queries;
use declarations::predeclared::is_reserved_name;

use super::list::{self, Listed};
use super::reply::{ApiError, ApiResult};
use super::request::ApiRequest;
use super::statistics::flows::FlowSummary;
use super::{exchanges, topics};

enum ListedDestination<'t> {
    Queue {
        vhost: &'t str,
        queue: &'t Arc<Queue>,
    },
    Exchange {
        vhost: &'t str,
        exchange: &'t Arc<Address>,
    },
    /// A topic or a group. Its row exists already.
    Reported(DestinationRow),
}

impl ListedDestination<'_> {
    fn names(&self) -> [&str; 2] {
        match self {
            ListedDestination::Queue { vhost, queue } => [vhost, &queue.spec.name],
            ListedDestination::Exchange { vhost, exchange } => [vhost, &exchange.spec.name],
            ListedDestination::Reported(row) => [&row.vhost, &row.name],
        }
    }

    fn is_built_in(&self) -> bool {
        let [_, name] = self.names();
        match self {
            ListedDestination::Queue { .. } => false,
            ListedDestination::Exchange { .. } => is_reserved_name(name),
            ListedDestination::Reported(_) => is_built_in(name),
        }
    }
}

const KINDS: [&str; 6] = [
    "queue",
    "stream",
    "subscription",
    "exchange",
    "topic",
    "group",
];

/// The kinds in the parameter `kind`, separated by commas. Without it, all are wanted.
struct WantedKinds<'r>(Option<&'r str>);

impl WantedKinds<'_> {
    fn has(&self, kind: &str) -> bool {
        self.0
            .is_none_or(|kinds| kinds.split(',').any(|wanted| wanted == kind))
    }
}

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<DestinationRow>> {
    let kinds = WantedKinds(request.query("kind").filter(|kinds| !kinds.is_empty()));
    if let Some(warning) = kinds
        .0
        .and_then(|kinds| unknown_values("kind", kinds.split(','), &KINDS))
    {
        request.warnings.add(warning);
    }
    let mut found = Vec::new();
    for scope in request.scopes()? {
        let vhost = request.vhost_name(scope);
        let queues = scope.queues().filter(|queue| kinds.has(queue_kind(queue)));
        found.extend(queues.map(|queue| ListedDestination::Queue { vhost, queue }));
        if kinds.has("exchange") {
            let addresses = scope.addresses();
            let exchanges = addresses.filter(|address| is_exchange(address));
            found.extend(exchanges.map(|exchange| ListedDestination::Exchange { vhost, exchange }));
        }
    }
    let flows = match kinds.has("topic") || kinds.has("group") {
        true => request.node.statistics.flows.summary(),
        false => FlowSummary::default(),
    };
    if kinds.has("topic") {
        let rows = topics::topic_rows(request)?
            .into_iter()
            .map(|row| topic_row(request, &flows, row));
        found.extend(rows.map(ListedDestination::Reported));
    }
    if kinds.has("group") {
        let rows = topics::group_rows(request)?
            .into_iter()
            .map(|row| group_row(request, &flows, row));
        found.extend(rows.map(ListedDestination::Reported));
    }
    if request.query("built_in") == Some("false") {
        found.retain(|one| !one.is_built_in());
    }
    let listed = Listed {
        objects: found,
        names: |one| one.names(),
        rows: &|slice| rows(request, slice),
        sort_rows: None,
    };
    list::reply(request, listed)
}

fn rows(
    request: &ApiRequest,
    slice: &[&ListedDestination<'_>],
) -> Result<Vec<Option<DestinationRow>>, ApiError> {
    let queues = slice.iter().filter_map(|one| match one {
        ListedDestination::Queue { queue, .. } => Some(queue.id),
        _ => None,
    });
    let queues = Vec::from_iter(queues);
    let mut ages = control::ages::of_queues(&request.handle, &queues)?.into_iter();
    let mut reports = queries::queue_reports(&request.handle, queues)?.into_iter();
    let exchanges = slice.iter().filter_map(|one| match one {
        ListedDestination::Exchange { exchange, .. } => Some(&***exchange),
        _ => None,
    });
    let mut exchange_rows = exchanges::rows(request, exchanges.collect(), None)?.into_iter();
    let row = |one: &&ListedDestination<'_>| match one {
        ListedDestination::Queue { vhost, queue } => {
            let (age, report) = (ages.next().flatten(), reports.next().flatten()?);
            Some(DestinationRow {
                oldest_age_seconds: age.map(|it| it.seconds),
                ..queue_row(request, vhost, queue, report.status)
            })
        }
        ListedDestination::Exchange { vhost, exchange } => {
            let row = exchange_rows.next()?;
            Some(DestinationRow {
                r#type: Some(row.r#type),
                policy: Some(row.policy),
                in_rate: row
                    .message_stats
                    .publish_in_details
                    .map(|details| details.rate),
                ..named("exchange", vhost, &exchange.spec.name)
            })
        }
        ListedDestination::Reported(row) => Some(row.clone()),
    };
    Ok(slice.iter().map(row).collect())
}

fn named(kind: &str, vhost: &str, name: &str) -> DestinationRow {
    DestinationRow {
        kind: kind.to_owned(),
        vhost: vhost.to_owned(),
        name: name.to_owned(),
        ..DestinationRow::default()
    }
}

/// Only what the list shows: to sort by a number, there is a row for every queue.
fn queue_row(
    request: &ApiRequest,
    vhost: &str,
    queue: &Queue,
    status: QueueStatus,
) -> DestinationRow {
    let spec = &queue.spec;
    let policies = spec.policies.as_ref();
    let rates = request.node.statistics.queue_rates(queue.id);
    let policy = policies.and_then(|policies| policies.applied.user.as_deref());
    DestinationRow {
        r#type: Some(spec.queue_type.name().to_owned()),
        policy: Some(policy.map(str::to_owned)),
        messages: Some(status.messages()),
        messages_ready: Some(status.ready),
        messages_unacknowledged: Some(status.unsettled),
        consumers: Some(status.consumers as usize),
        paused: Some(spec.is_paused),
        in_rate: Some(rates.published),
        out_rate: Some(rates.delivered),
        ..named(queue_kind(queue), vhost, &spec.name)
    }
}

fn topic_row(request: &ApiRequest, flows: &FlowSummary, topic: TopicRow) -> DestinationRow {
    let jms_vhost = topic.vhost.as_deref().filter(|_| topic.queues.is_none());
    let namespace = jms_vhost.and_then(|vhost| request.topology.namespace(vhost));
    let jms_rate = namespace.map(|it| request.node.statistics.topic_rate(it.id, &topic.name));
    let address = scope_of(request, topic.vhost.as_deref()).and_then(|it| it.address(&topic.name));
    let address = address.filter(|_| topic.queues.is_some());
    let rates = address.map(|it| flows.topics.get(&it.id).copied().unwrap_or_default());
    DestinationRow {
        in_rate: jms_rate.or(rates.map(|[published, _]| published)),
        out_rate: rates.map(|[_, delivered]| delivered),
        protocol: Some(topic.protocol),
        messages: topic.messages,
        partitions: topic.queues,
        ..named("topic", &topic.vhost.unwrap_or_default(), &topic.name)
    }
}

fn scope_of<'r>(request: &'r ApiRequest, vhost: Option<&str>) -> Option<TopologyScope<'r>> {
    let namespace = request.topology.namespace(vhost?)?;
    Some(request.topology.scope(namespace.id))
}

fn group_row(request: &ApiRequest, flows: &FlowSummary, group: GroupRow) -> DestinationRow {
    let stored = scope_of(request, group.vhost.as_deref()).and_then(|it| it.group(&group.name));
    let rates = stored.and_then(|it| flows.groups.get(&it.id));
    let [published, delivered] = rates.copied().unwrap_or_default();
    DestinationRow {
        in_rate: Some(published),
        out_rate: Some(delivered),
        consumers: Some(group.members),
        lag: group.lag,
        paused: Some(group.paused),
        oldest_age_seconds: group.oldest_age_seconds,
        topics: Some(group.topics),
        ..named("group", &group.vhost.unwrap_or_default(), &group.name)
    }
}
