//! What the links of exchanges and queues share: one local object, and one upstream.

use std::sync::Arc;

use amqp::error::SHORT_STRING_MAX;
use amqp::{BasicProperties, TableRef};
use broker::id::{AddressId, NamespaceId};
use broker::topology::{AddressSpec, BindingTarget, QueueSpec, QueueType, Router, Topology};
use declarations::rabbitmq::federation::LINK_CONNECTION;
use gateway::bridges::{BridgeUri, EndStatus, LinkId, LinkKind};
use gateway::frontend::Context;

use super::rights::NameChooser;
use super::selection::SelectedUpstream;
use super::upstream::Upstream;
use crate::end::{EndResult, Source};
use crate::plan::{LinkOptions, MessageEdit, SourceMessage};
use crate::uris::EndPlace;

/// Marks the queues and exchanges that a downstream declares for itself.
pub(crate) const INTERNAL_PURPOSE: &str = "x-internal-purpose";

/// An exchange or a queue that can be federated, and has a policy.
pub(super) struct LocalObject {
    pub namespace: NamespaceId,
    pub name: Arc<str>,
    pub policy: Arc<str>,
    pub spec: LocalSpec,
}

pub(super) enum LocalSpec {
    Exchange(AddressId, Arc<AddressSpec>),
    Queue(Arc<QueueSpec>),
}

impl LocalObject {
    pub fn find(target: BindingTarget, topology: &Topology) -> Option<LocalObject> {
        let object = match target {
            BindingTarget::Address(id) => {
                let spec = &topology.address_by_id(id)?.spec;
                let policy = spec.policies.as_ref()?.applied.user.clone()?;
                if spec.internal || spec.owner.is_some() || spec.router == Router::Partitioned {
                    return None;
                }
                LocalObject {
                    namespace: spec.namespace,
                    name: Arc::clone(&spec.name),
                    policy,
                    spec: LocalSpec::Exchange(id, Arc::clone(spec)),
                }
            }
            BindingTarget::Queue(id) => {
                let spec = &topology.queue_by_id(id)?.spec;
                let policy = spec.policies.as_ref()?.applied.user.clone()?;
                let is_internal = arguments(&spec.arguments).find(INTERNAL_PURPOSE).is_some();
                if is_internal || spec.owner.is_some() || spec.queue_type == QueueType::Stream {
                    return None;
                }
                LocalObject {
                    namespace: spec.namespace,
                    name: Arc::clone(&spec.name),
                    policy,
                    spec: LocalSpec::Queue(Arc::new(spec.clone())),
                }
            }
        };
        // The name of a deleted namespace is free while its objects are being removed.
        let is_open = topology
            .namespace(topology.namespace_name(object.namespace))?
            .id
            == object.namespace;
        (is_open && (1..=SHORT_STRING_MAX).contains(&object.name.len())).then_some(object)
    }
}

/// Those of other protocols are no table, and count as empty.
pub(super) fn arguments(stored: &[u8]) -> TableRef<'_> {
    TableRef::parse(stored).unwrap_or_default()
}

/// A link is replaced when this changes.
#[derive(PartialEq, Debug)]
pub(super) struct LinkDefinition {
    pub id: LinkId,
    pub upstream: Arc<Upstream>,
    pub vhost: String,
    pub local_name: Arc<str>,
    pub remote_name: String,
    pub chooser: NameChooser,
    pub policy_creator: Option<Arc<str>>,
    /// Ours. Empty for a queue, whose link does not use it.
    pub cluster: String,
}

impl LinkDefinition {
    pub fn new(
        object: &LocalObject,
        selected: &SelectedUpstream,
        cluster: &str,
        topology: &Topology,
    ) -> LinkDefinition {
        let (upstream, local) = (&selected.upstream, &object.name);
        let (kind, key) = match object.spec {
            LocalSpec::Exchange(..) => (LinkKind::FederatedExchange, "exchange"),
            LocalSpec::Queue(_) => (LinkKind::FederatedQueue, "queue"),
        };
        let (own, remote) = (selected.plain.name_for(kind), upstream.name_for(kind));
        let remote_name = remote.unwrap_or(local).to_owned();
        LinkDefinition {
            id: LinkId {
                kind,
                namespace: object.namespace,
                bridge: Arc::clone(&upstream.name),
                // A set can list one upstream several times, with different names.
                link: match selected.overrides.contains_key(key) {
                    true => format!("{local} <- {remote_name}").into(),
                    false => Arc::clone(local),
                },
            },
            upstream: Arc::clone(upstream),
            vhost: topology.namespace_name(object.namespace).into(),
            local_name: Arc::clone(local),
            remote_name,
            chooser: NameChooser::of(own, remote, selected.set_creator.as_ref()),
            policy_creator: selected.policy_creator.clone(),
            cluster: cluster.into(),
        }
    }

    pub fn link_options(&self) -> LinkOptions {
        let (id, options) = (&self.id, &self.upstream.options);
        let kind = id.kind.name().replace('-', " ");
        LinkOptions {
            label: format!(
                "{kind} {:?} of upstream {:?} in vhost {:?}",
                id.link, id.bridge, self.vhost
            ),
            ack_mode: options.ack_mode,
            prefetch: options.prefetch,
            reconnect_delay_ms: options.reconnect_delay_ms,
        }
    }

    pub fn uri(&self, attempt: usize) -> &BridgeUri {
        &self.upstream.uris[attempt % self.upstream.uris.len()]
    }

    /// As in RabbitMQ, a URI without a path means the virtual host with the name of ours.
    pub fn remote_vhost(&self, attempt: usize) -> &str {
        self.uri(attempt).path().unwrap_or(&self.vhost)
    }

    pub fn source(
        &self,
        attempt: usize,
        policy: &str,
        cx: &Context<'_>,
    ) -> EndResult<Box<dyn Source>> {
        let name = &self.upstream.name;
        let place = EndPlace {
            uri: self.uri(attempt),
            vhost: self.remote_vhost(attempt),
            creator: self.upstream.creator.as_deref(),
            connection_name: &format!("{LINK_CONNECTION} (upstream: {name}, policy: {policy})"),
        };
        place.source(cx)
    }

    pub fn consumer_tag(&self) -> String {
        let given = self.upstream.options.consumer_tag.clone();
        let mut tag = given.unwrap_or_else(|| format!("federation-link-{}", self.upstream.name));
        while tag.len() > SHORT_STRING_MAX {
            tag.pop();
        }
        tag
    }

    /// The status of the source and the target, without their exchange or queue.
    pub fn ends(&self, attempt: usize) -> (EndStatus, EndStatus) {
        let uri = self.uri(attempt);
        let source = EndStatus {
            protocol: uri.host().map_or("local", |_| "amqp091"),
            uri: Some(uri.clone()),
            consumer_tag: Some(self.consumer_tag().into()),
            ..EndStatus::default()
        };
        let target = EndStatus {
            protocol: "local",
            ..EndStatus::default()
        };
        (source, target)
    }

    /// Writes the properties of a forwarded message.
    pub fn forward(
        &self,
        message: &SourceMessage<'_>,
        headers: TableRef<'_>,
        out: &mut Vec<u8>,
    ) -> MessageEdit {
        let received = message.properties.to_properties();
        let properties = BasicProperties {
            headers: Some(headers),
            user_id: (received.user_id).filter(|_| self.upstream.options.trusts_user_id),
            ..received
        };
        (properties.encode(out)).expect("its short strings were read as such");
        MessageEdit::Properties
    }
}
