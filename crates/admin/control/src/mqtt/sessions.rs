//! Lists, shows and deletes sessions and their subscriptions.

use std::ops::Range;
use std::sync::Arc;

use api::missing::ObjectKind;
use api::mqtt::{MqttSessionRow, MqttSubscriptionRow, ShownMqttSession};
use broker::command_batch::DeleteCondition;
use broker::id::{Durability, NamespaceId};
use broker::topology::{
    Action, Binding, BindingTarget, BindingTargetName, Queue, TopologyChange, TopologyScope,
};
use declarations::mqtt_queues::{SESSION_PREFIX, session_queue};
use declarations::mqtt_sessions::{StoredSubscription, session_client_id};
use declarations::resource::Resource;
use gateway::mqtt_report::MqttClientReport;
use server::mailbox::{ControlHandle, LoopEnded};

use super::emit_page;
use crate::author::AuthorRights;
use crate::error::ControlError;
use crate::page::Page;
use crate::queries::{self, SLICE_MAX};
use crate::{changes, frontends, lists};

/// A session whose row is not made yet.
#[derive(Clone, Copy)]
pub struct ListedMqttSession<'t> {
    scope: TopologyScope<'t>,
    queue: &'t Queue,
    pub vhost: &'t str,
    pub client_id: &'t str,
}

impl<'t> ListedMqttSession<'t> {
    fn of(scope: TopologyScope<'t>, queue: &'t Queue) -> Option<ListedMqttSession<'t>> {
        Some(ListedMqttSession {
            scope,
            queue,
            vhost: scope.topology().namespace_name(scope.namespace()),
            client_id: session_client_id(&queue.spec)?,
        })
    }

    fn find(
        scope: TopologyScope<'t>,
        client_id: &str,
    ) -> Result<ListedMqttSession<'t>, ControlError> {
        let queue = scope.queue(&session_queue(client_id));
        let found = queue.and_then(|queue| ListedMqttSession::of(scope, queue));
        found.ok_or_else(|| ControlError::missing(ObjectKind::Other, "MQTT session", client_id))
    }

    /// An operator can also bind the queue to other exchanges. Those are no subscriptions.
    fn bindings(&self, exchange: &str) -> Vec<Arc<Binding>> {
        let source = self.scope.address(exchange).map(|it| it.id);
        let mut bindings = (self.scope.topology()).bindings_to(BindingTarget::Queue(self.queue.id));
        bindings.retain(|it| Some(it.spec.source) == source);
        bindings
    }

    fn subscriptions(&self, exchange: &str) -> Vec<MqttSubscriptionRow> {
        let bindings = self.bindings(exchange);
        bindings.iter().map(|it| self.subscription(it)).collect()
    }

    fn subscription(&self, binding: &Binding) -> MqttSubscriptionRow {
        let stored = StoredSubscription::of(&binding.spec);
        MqttSubscriptionRow {
            vhost: self.vhost.to_owned(),
            client_id: self.client_id.to_owned(),
            filter: stored.filter.into(),
            qos: stored.options.qos.number(),
            no_local: stored.options.no_local,
            retain_as_published: stored.options.retain_as_published,
            id: stored.id,
        }
    }

    fn key(&self) -> (NamespaceId, String) {
        (self.scope.namespace(), self.client_id.to_owned())
    }
}

/// The connected clients with these ids.
fn find_clients(
    handle: &ControlHandle,
    ids: Vec<(NamespaceId, String)>,
) -> Result<Vec<Option<MqttClientReport>>, LoopEnded> {
    handle.ask(move |view| {
        let frontend = frontends::mqtt(view);
        let found = ids.iter().map(|(namespace, client_id)| {
            let frontend = frontend.as_deref()?;
            let session = frontend.connection_of(*namespace, client_id)?;
            frontend.client_report(session)
        });
        found.collect()
    })
}

pub fn all(scope: TopologyScope<'_>) -> impl Iterator<Item = ListedMqttSession<'_>> {
    let queues = scope.queues_from(SESSION_PREFIX.into());
    let queues = queues.take_while(|queue| queue.spec.name.starts_with(SESSION_PREFIX));
    queues.filter_map(move |queue| ListedMqttSession::of(scope, queue))
}

/// For at most [`SLICE_MAX`] sessions. `None` for one that has ended.
pub fn rows(
    handle: &ControlHandle,
    sessions: &[&ListedMqttSession<'_>],
) -> Result<Vec<Option<MqttSessionRow>>, LoopEnded> {
    let exchange = super::topic_settings(handle)?.exchange;
    let reports = queries::queue_reports(handle, sessions.iter().map(|it| it.queue.id).collect())?;
    let clients = find_clients(handle, sessions.iter().map(|it| it.key()).collect())?;
    let found = sessions.iter().zip(reports).zip(clients);
    let rows = found.map(|((session, report), client)| {
        let (spec, report) = (&session.queue.spec, report?);
        Some(MqttSessionRow {
            vhost: session.vhost.to_owned(),
            client_id: session.client_id.to_owned(),
            queue: spec.name.to_string(),
            user: (spec.declared_by.as_deref())
                .map(|id| gateway::access::name_of_user(id).to_owned()),
            connected: client.is_some(),
            version: client.map(|client| client.version.to_owned()),
            expiry_s: match spec.durability {
                Durability::Volatile => Some(0),
                Durability::Durable => spec.effective_options().idle_ms.map(|ms| ms / 1000),
            },
            subscriptions: session.bindings(&exchange).len(),
            ready: report.status.ready,
            unacknowledged: report.status.unsettled,
            dropped: report.counters.dropped,
            paused: spec.is_paused,
        })
    });
    Ok(rows.collect())
}

pub fn subscriptions(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
) -> Result<Vec<MqttSubscriptionRow>, LoopEnded> {
    let exchange = super::topic_settings(handle)?.exchange;
    Ok(all(scope)
        .flat_map(|it| it.subscriptions(&exchange))
        .collect())
}

/// A [page](super::PageOfMqtt) of sessions. The others are only counted.
pub fn page(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    wanted: Range<usize>,
) -> Result<(Vec<MqttSessionRow>, usize), LoopEnded> {
    let sessions = Vec::from_iter(all(scope).take(wanted.end).skip(wanted.start));
    let mut found = Vec::new();
    for slice in sessions.chunks(SLICE_MAX) {
        found.extend(rows(handle, &Vec::from_iter(slice))?.into_iter().flatten());
    }
    Ok((found, all(scope).count()))
}

/// The same for subscriptions.
pub fn subscription_page(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    wanted: Range<usize>,
) -> Result<(Vec<MqttSubscriptionRow>, usize), LoopEnded> {
    let exchange = super::topic_settings(handle)?.exchange;
    let (mut found, mut total) = (Vec::new(), 0);
    for session in all(scope) {
        for binding in session.bindings(&exchange) {
            found.extend(
                wanted
                    .contains(&total)
                    .then(|| session.subscription(&binding)),
            );
            total += 1;
        }
    }
    Ok((found, total))
}

pub(crate) fn list(handle: &ControlHandle, page: Page<'_>) -> Result<usize, ControlError> {
    let topology = handle.topology()?;
    let sessions = all(lists::requested_scope(page.request, &topology)?);
    let sessions = Vec::from_iter(sessions.filter(|it| page.matches(&[it.client_id])));
    page.emit_slices(&sessions, |slice| Ok(rows(handle, slice)?))
}

pub(crate) fn list_subscriptions(
    handle: &ControlHandle,
    page: Page<'_>,
) -> Result<usize, ControlError> {
    emit_page(
        handle,
        page,
        subscription_page,
        subscriptions,
        |page, row| page.matches(&[&row.client_id, &row.filter]),
    )
}

pub(super) fn show(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    client_id: &str,
) -> Result<ShownMqttSession, ControlError> {
    let session = ListedMqttSession::find(scope, client_id)?;
    let missing = || ControlError::missing(ObjectKind::Other, "MQTT session", client_id);
    let row = rows(handle, &[&session])?.pop().flatten();
    Ok(ShownMqttSession {
        session: row.ok_or_else(missing)?,
        subscriptions: session.subscriptions(&super::topic_settings(handle)?.exchange),
    })
}

/// Returns the number of lost messages.
pub(super) fn delete(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    client_id: &str,
) -> Result<u64, ControlError> {
    let session = ListedMqttSession::find(scope, client_id)?;
    AuthorRights::of(handle, scope).check_queue(Action::Configure, session.queue)?;
    let condition = DeleteCondition {
        if_unused: false,
        if_empty: false,
    };
    let had = changes::delete_queue(handle, session.vhost, &session.queue.spec.name, condition)?;
    Ok(had.lost_with_queue())
}

/// The front end disconnects the client.
pub(super) fn unsubscribe(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    client_id: &str,
    filter: &str,
) -> Result<(), ControlError> {
    let session = ListedMqttSession::find(scope, client_id)?;
    let (exchange, rights) = (
        super::topic_settings(handle)?.exchange,
        AuthorRights::of(handle, scope),
    );
    rights.check_queue(Action::Write, session.queue)?;
    rights.check(Action::Read, Resource::Address(&exchange))?;
    let mut bindings = session.bindings(&exchange);
    bindings.retain(|it| *StoredSubscription::of(&it.spec).filter == *filter);
    if bindings.is_empty() {
        return Err(ControlError::missing(
            ObjectKind::Other,
            "subscription",
            filter,
        ));
    }
    for binding in bindings {
        if let Some(rights) = rights.restricted() {
            rights.check_key(Action::Read, &exchange, &binding.spec.key)?;
        }
        let change = TopologyChange::Unbind {
            source: exchange.as_str().into(),
            target: BindingTargetName::Queue(Arc::clone(&session.queue.spec.name)),
            key: Arc::clone(&binding.spec.key),
            arguments: Arc::clone(&binding.spec.arguments),
        };
        changes::change_in(handle, scope.namespace(), change)?;
    }
    Ok(())
}
