//! Lists of objects with RabbitMQ's field names, for `rabbitmqctl` and the HTTP API.

use std::collections::BTreeMap;

use api::rabbitmq::{RabbitQueue, RabbitVhost};
use api::request::ListedObjects;
use broker::counters::QueueReport;
use broker::id::QueueId;
use broker::topology::{Binding, Namespace, PolicyLayer, Queue, QueueType, Topology};
use server::mailbox::{ControlHandle, LoopEnded};

use super::replicas::ReplicaNames;
use super::{clients, objects};
use crate::error::ControlError;
use crate::kinds::is_exchange;
use crate::lists::{attached_consumers, connections, requested_scope};
use crate::page::Page;
use crate::queries::{self, MEASURED_MAX};
use crate::rows::ends;
use crate::{access_lists, ages, parameters};

/// Emits the rows of the page and returns the number of rows on all pages.
pub(crate) fn list(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let node = handle.node();
    match page.request.what {
        ListedObjects::Queues => queues(handle, &topology, page),
        ListedObjects::Exchanges => exchanges(handle, &topology, page),
        ListedObjects::Bindings => bindings(&topology, page),
        ListedObjects::Connections => {
            let mut connections = connections(handle, page.request, &topology)?;
            connections.retain(|one| page.matches(&[&one.user, &one.client]));
            page.emit(&connections, |one| {
                clients::connection(one, &topology, node)
            })
        }
        ListedObjects::Channels => {
            let connections = connections(handle, page.request, &topology)?;
            let channels = connections
                .iter()
                .filter(|one| page.matches(&[&one.user, &one.client]))
                .flat_map(|one| one.report.channels.iter().map(move |c| (one, c)));
            let channels: Vec<_> = channels.collect();
            page.emit(&channels, |(one, channel)| {
                clients::channel(one, channel, &topology, node)
            })
        }
        ListedObjects::Consumers => consumers(handle, &topology, page),
        ListedObjects::Vhosts => {
            let vhosts = topology.namespaces();
            let vhosts: Vec<_> = vhosts
                .filter(|vhost| page.matches(&[&vhost.spec.name]))
                .collect();
            page.emit_slices(&vhosts, |slice| {
                let vhosts: Vec<&Namespace> = slice.iter().map(|vhost| **vhost).collect();
                Ok(vhost_rows(handle, &vhosts)?)
            })
        }
        ListedObjects::Policies => policies(PolicyLayer::User, &topology, page),
        ListedObjects::OperatorPolicies => policies(PolicyLayer::Operator, &topology, page),
        // Their fields have RabbitMQ's names everywhere.
        ListedObjects::Users => access_lists::users(handle, page),
        ListedObjects::Permissions => access_lists::permissions(handle, page),
        ListedObjects::TopicPermissions => access_lists::topic_permissions(handle, page),
        ListedObjects::Parameters => parameters::list(handle, page),
        ListedObjects::Topics
        | ListedObjects::Groups
        | ListedObjects::Bridges
        | ListedObjects::Transactions
        | ListedObjects::Tables
        | ListedObjects::MqttSessions
        | ListedObjects::MqttSubscriptions
        | ListedObjects::RetainedMessages
        | ListedObjects::StreamPublishers
        | ListedObjects::StreamConsumers
        | ListedObjects::StreamGroups
        | ListedObjects::Settings
        | ListedObjects::Certificates => {
            let text = "RabbitMQ has no such objects";
            Err(ControlError::Invalid(text.to_owned()))
        }
    }
}

fn queues(
    handle: &ControlHandle,
    topology: &Topology,
    page: Page<'_>,
) -> Result<usize, ControlError> {
    let queues = requested_scope(page.request, topology)?.client_queues();
    let queues: Vec<_> = queues
        .filter(|queue| page.matches(&[&queue.spec.name]))
        .collect();
    page.emit_weighed(
        &queues,
        |it| it.spec.arguments.len(),
        |slice| {
            let queues: Vec<&Queue> = slice.iter().map(|queue| &****queue).collect();
            let mut rows = queue_rows(handle, &queues, topology)?;
            for (queue, row) in queues.iter().zip(&mut rows) {
                if let Some(row) = row {
                    objects::add_command_fields(queue, handle.node(), row);
                }
            }
            Ok(rows)
        },
    )
}

/// The rows of at most [`SLICE_MAX`](crate::queries::SLICE_MAX) queues; `None` for one that
/// no longer exists.
pub fn queue_rows(
    handle: &ControlHandle,
    queues: &[&Queue],
    topology: &Topology,
) -> Result<Vec<Option<RabbitQueue>>, LoopEnded> {
    let ids: Vec<QueueId> = queues.iter().map(|queue| queue.id).collect();
    let reports = queries::queue_reports(handle, ids.clone())?;
    // Only these have messages to measure and to date.
    let is_filled =
        |report: &Option<QueueReport>| report.as_ref().is_some_and(|it| it.status.messages() > 0);
    let (mut filled, mut sizes) = (Vec::new(), Vec::with_capacity(ids.len()));
    for (at, report) in reports.iter().enumerate() {
        if is_filled(report) {
            filled.push(ids[at]);
        }
        if is_filled(report) && filled.len() % MEASURED_MAX == 0 || at + 1 == ids.len() {
            sizes.extend(queries::queue_sizes(
                handle,
                ids[sizes.len()..=at].to_vec(),
            )?);
        }
    }
    let times = ages::of_queues(handle, &filled)?.into_iter();
    let mut times = times.zip(ages::head_timestamps(handle, &filled)?);
    let streams = queues
        .iter()
        .filter(|it| it.spec.queue_type == QueueType::Stream);
    let starts = ages::stream_starts(handle, &Vec::from_iter(streams.map(|it| it.id)))?;
    let replicas = ReplicaNames::of(handle)?;
    let mut rows = Vec::with_capacity(queues.len());
    for ((queue, report), sizes) in queues.iter().zip(&reports).zip(&sizes) {
        let times = is_filled(report).then(|| times.next()).flatten();
        let (Some(report), Some(sizes)) = (report, sizes) else {
            rows.push(None);
            continue;
        };
        let mut row = objects::queue(queue, report, sizes, topology, handle.node());
        if let Some((age, timestamp)) = times {
            row.oldest_age_seconds = age.map(|it| it.seconds);
            row.head_message_timestamp = timestamp.map(Some);
        }
        row.first_timestamp = starts.get(&queue.id).map(|it| it.0);
        if let Some(replicas) = &replicas {
            replicas.add_to_queue(queue, &mut row);
        }
        rows.push(Some(row));
    }
    Ok(rows)
}

/// The rows of at most [`SLICE_MAX`](crate::queries::SLICE_MAX) virtual hosts.
pub fn vhost_rows(
    handle: &ControlHandle,
    vhosts: &[&Namespace],
) -> Result<Vec<RabbitVhost>, LoopEnded> {
    let ids = vhosts.iter().map(|vhost| vhost.id).collect();
    let rows = vhosts.iter().zip(queries::find_traced(handle, ids)?);
    let replicas = ReplicaNames::of(handle)?;
    let rows = rows.map(|(vhost, is_traced)| {
        let mut row = objects::vhost(vhost, is_traced, handle.node());
        if let Some(replicas) = &replicas {
            replicas.add_to_vhost(&mut row);
        }
        row
    });
    Ok(rows.collect())
}

/// Addresses without partitions.
fn exchanges(
    handle: &ControlHandle,
    topology: &Topology,
    page: Page<'_>,
) -> Result<usize, ControlError> {
    let exchanges = requested_scope(page.request, topology)?
        .addresses()
        .filter(|address| is_exchange(address) && page.matches(&[&address.spec.name]));
    let exchanges: Vec<_> = exchanges.collect();
    page.emit_weighed(
        &exchanges,
        |it| it.spec.arguments.len(),
        |slice| {
            let ids = slice.iter().map(|address| address.id).collect();
            let rows = slice.iter().zip(queries::address_counters(handle, ids)?);
            Ok(rows
                .map(|(address, counters)| objects::exchange(address, &counters, topology))
                .collect())
        },
    )
}

enum ListedBinding<'t> {
    /// Of a queue to the default exchange. The broker stores no such bindings.
    Default(&'t Queue),
    Declared(&'t Binding),
}

fn bindings(topology: &Topology, page: Page<'_>) -> Result<usize, ControlError> {
    let scope = requested_scope(page.request, topology)?;
    let vhost = topology.namespace_name(scope.namespace());
    let queues = scope.client_queues();
    let default = queues
        .filter(|queue| page.matches(&[&queue.spec.name]))
        .map(|queue| ListedBinding::Default(queue));
    let declared = scope.bindings().filter(|binding| {
        let (from, _, to) = ends(topology, binding);
        page.matches(&[from, to, &binding.spec.key])
    });
    let declared = declared.map(|binding| ListedBinding::Declared(binding));
    let bindings: Vec<_> = default.chain(declared).collect();
    page.emit(&bindings, |binding| match binding {
        ListedBinding::Default(queue) => objects::default_binding(queue, vhost),
        ListedBinding::Declared(binding) => {
            objects::binding(binding, ends(topology, binding), vhost)
        }
    })
}

/// Without the members of RocketMQ's groups, which have no queues.
fn consumers(
    handle: &ControlHandle,
    topology: &Topology,
    page: Page<'_>,
) -> Result<usize, ControlError> {
    let connections = connections(handle, page.request, topology)?;
    let attached = attached_consumers(handle)?;
    let by_session: BTreeMap<_, _> = connections.iter().map(|one| (one.session, one)).collect();
    let mut consumers = Vec::new();
    for (session, consumer) in &attached {
        let Some(connection) = by_session.get(session) else {
            continue;
        };
        let queues = consumer.queues.iter();
        let queues = queues.filter_map(|id| topology.queue_by_id(*id));
        let wanted = queues.filter(|queue| page.matches(&[&queue.spec.name, &consumer.name]));
        consumers.extend(wanted.map(|queue| (connection, consumer, queue)));
    }
    let facts = clients::ConsumerFacts::of(handle, consumers.iter().map(|it| &**it.2))?;
    page.emit(&consumers, |(one, consumer, queue)| {
        clients::consumer(one, consumer, queue, &facts, topology, handle.node())
    })
}

fn policies(
    layer: PolicyLayer,
    topology: &Topology,
    page: Page<'_>,
) -> Result<usize, ControlError> {
    let policies = requested_scope(page.request, topology)?
        .policies()
        .filter(|policy| policy.spec.layer == layer && page.matches(&[&policy.spec.name]));
    let policies: Vec<_> = policies.collect();
    page.emit(&policies, |policy| objects::policy(&policy.spec, topology))
}
