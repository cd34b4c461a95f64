//! Tells the audit log what operators have done. Changes of the topology, and purges, are reported
//! by the broker, whoever requests them, unless they fail before.

use std::time::Instant;

use api::operation::{ChangeReporter, Operation};
use broker::id::NamespaceId;
use serde_json::Value;
use server::logs::audit::{AuditedAction, ChangeOrigin, shorten};
use server::mailbox::ControlHandle;

use crate::author::AuthorRights;
use crate::error::ControlError;

/// Writes a request and its result to the server's log, without passwords and contents of messages.
pub(super) fn log(operation: &Operation, outcome: Result<&Value, &ControlError>) {
    let (name, vhost) = (&operation.object.name, &operation.object.vhost);
    let mut text = operation.action.to_owned();
    if !name.is_empty() {
        text += &format!(" \"{name}\"");
    }
    if let Some(vhost) = vhost {
        text += &format!(" in \"{vhost}\"");
    }
    text += &match outcome {
        Ok(result) => format!(": {result}"),
        Err(error) => format!(" refused: {}", error.clone().into_text()),
    };
    shorten(&mut text);
    tracing::info!("control request: {text}");
}

/// `outcome` has the number of messages that were deleted or moved. `begun` is when the request
/// arrived.
pub(super) fn record(
    handle: &ControlHandle,
    operation: Operation,
    outcome: Result<u64, &ControlError>,
    begun: Instant,
) {
    let (messages, refused) = match outcome {
        Ok(messages) => (messages, None),
        Err(error) => (0, Some(error.clone().into_text())),
    };
    let is_refused = refused.is_some();
    let done = AuditedAction {
        action: operation.action,
        vhost: operation.object.vhost,
        name: operation.object.name,
        value: operation.value,
        messages,
        refused,
        is_temporary: false,
        is_part: operation.reporter == ChangeReporter::ServerInParts,
    };
    match operation.reporter {
        ChangeReporter::Broker if is_refused => record_refused(handle, done, begun),
        ChangeReporter::Broker | ChangeReporter::Nobody => {}
        // The last request for a part finds nothing.
        ChangeReporter::ServerInParts if messages == 0 && !is_refused => {}
        ChangeReporter::Server | ChangeReporter::ServerInParts => send(handle, done, None),
    }
}

/// Records a refused change, unless the broker has refused it: then it has reported it.
pub fn record_refused(handle: &ControlHandle, refused: AuditedAction, begun: Instant) {
    send(handle, refused, Some(begun));
}

/// Records what the broker does not report.
pub(super) fn record_action(handle: &ControlHandle, done: AuditedAction) {
    send(handle, done, None);
}

fn send(handle: &ControlHandle, done: AuditedAction, unless_refused_since: Option<Instant>) {
    let (author, namespace) = (handle.author(), namespace_of(handle, &done));
    // Fails only if the server is stopping.
    let _ = handle.ask_in_any_role(move |view| {
        let by = author.as_deref();
        let by = by.map_or(ChangeOrigin::Operator, ChangeOrigin::HttpApi);
        if !unless_refused_since.is_some_and(|since| view.audit.has_refused(&done, &by, since)) {
            view.audit.write_in(namespace, done, by);
        }
    });
}

/// The virtual host whose users see the line. They do not see the attempts of a user who may not enter it.
fn namespace_of(handle: &ControlHandle, done: &AuditedAction) -> Option<NamespaceId> {
    let vhost = done.vhost.as_deref()?;
    let topology = handle.topology_in_any_role().ok()?;
    let id = topology.namespace(vhost)?.id;
    let enters = || AuthorRights::of(handle, topology.scope(id)).enters();
    (done.refused.is_none() || enters()).then_some(id)
}

#[cfg(test)]
mod tests {
    use api::request::ChangeRequest;
    use gateway::refused_change::{ChangeKind, binding_name};
    use serde_json::json;

    /// `api` cannot use the broker's words, but a refusal is recognized by them.
    #[test]
    fn requests_name_their_changes_as_the_broker_does() {
        let fields = json!({ "name": "a" });
        let deletion = json!({ "name": "a", "if_unused": false });
        let queue = json!({ "name": "a", "if_unused": false, "if_empty": false });
        let exchange =
            json!({ "name": "a", "type": "topic", "auto_delete": false, "internal": false });
        let binding = json!({ "source": "from", "target": "to", "key": "k\"" });
        let bound = &*binding_name("from", "to", "k\"");
        let bridge = |action| json!({ "vhost": "/", "name": "a", "action": action });
        let (set, delete) = (bridge(json!({ "set": {} })), bridge(json!("delete")));
        for (request, fields, kind, name) in [
            ("declare-queue", &fields, ChangeKind::DeclareQueue, "a"),
            ("purge-queue", &fields, ChangeKind::PurgeQueue, "a"),
            ("delete-queue", &queue, ChangeKind::DeleteQueue, "a"),
            (
                "declare-exchange",
                &exchange,
                ChangeKind::DeclareExchange,
                "a",
            ),
            ("delete-exchange", &deletion, ChangeKind::DeleteAddress, "a"),
            ("declare-topic", &fields, ChangeKind::DeclareTopic, "a"),
            ("delete-topic", &deletion, ChangeKind::DeleteAddress, "a"),
            ("declare-group", &fields, ChangeKind::SetGroup, "a"),
            ("delete-group", &deletion, ChangeKind::DeleteGroup, "a"),
            ("bind", &binding, ChangeKind::Bind, bound),
            ("unbind", &binding, ChangeKind::Unbind, bound),
            ("bridge", &set, ChangeKind::SetParameter, "a"),
            ("bridge", &delete, ChangeKind::DeleteParameter, "a"),
        ] {
            let change: ChangeRequest = serde_json::from_value(json!({ request: fields })).unwrap();
            let operation = change.operation();
            assert_eq!(operation.action, kind.name());
            assert_eq!(operation.object.name, name);
        }
    }
}
