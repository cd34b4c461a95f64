//! Who applies a file, and what they may change.
//!
//! The control socket and administrators may change everything. Another user of the HTTP API needs what the single
//! requests need: the permissions of a client, and the tag `policymaker` for policies and bridges.

use std::sync::Arc;

use api::bridge::BridgeKind;
use broker::id::NamespaceId;
use broker::topology::{
    Action, BindingTargetName, ComponentChange, PolicyLayer, Router, Topology, TopologyChange,
    TopologyScope,
};
use declarations::forbidden::Forbidden;
use declarations::resource::Resource;
use gateway::access::User;
use gateway::guard::StoredRights;
use serde_json::Value;
use server::mailbox::ControlHandle;

use super::file::DefinedFile;
use crate::author::AuthorRights;
use crate::error::ControlError;
use crate::rabbitmq::definitions::key::DefinedKey;
use crate::rabbitmq::definitions::plan::OF_ONE_VHOST;

const NEEDS_ADMINISTRATOR: &str = "only an administrator may apply this";

/// The default is an operator at the control socket.
#[derive(Default)]
pub(super) struct Applicant<'h> {
    /// The id of a user of the HTTP API.
    pub id: Option<Arc<str>>,
    /// `None` if nothing is forbidden.
    restricted: Option<(&'h ControlHandle, User)>,
}

impl<'h> Applicant<'h> {
    pub fn of(handle: &'h ControlHandle, topology: &Topology) -> Applicant<'h> {
        let rights = AuthorRights::of(handle, topology.scope(NamespaceId::DEFAULT));
        Applicant {
            id: handle.author().map(|it| Arc::clone(it.user.id())),
            restricted: rights.restricted().map(|it| (handle, it.user().clone())),
        }
    }

    pub fn is_restricted(&self) -> bool {
        self.restricted.is_some()
    }

    /// The refusal does not tell whether the virtual host exists.
    pub fn check_admission(
        &self,
        file: &DefinedFile,
        topology: &Topology,
    ) -> Result<(), ControlError> {
        let Some((_, user)) = &self.restricted else {
            return Ok(());
        };
        let admits = |id| StoredRights::of_user(topology.scope(id), user.clone()).is_admitted();
        let is_closed =
            |vhost: &&String| !topology.namespace(vhost).is_some_and(|it| admits(it.id));
        file.vhosts.iter().find(is_closed).map_or(Ok(()), |vhost| {
            let text = format!(
                "user \"{}\" may not enter virtual host \"{vhost}\"",
                user.name()
            );
            Err(ControlError::Forbidden(text))
        })
    }

    /// Refuses a category that the applicant may not change. A plan must not show the values of its objects.
    pub fn check_category(&self, key: &DefinedKey) -> Result<(), String> {
        let Some((_, user)) = &self.restricted else {
            return Ok(());
        };
        match &*key.category {
            "policies" | "parameters" if !user.has_tag("policymaker") => Err(format!(
                "user \"{}\" needs the tag policymaker",
                user.name()
            )),
            category if category == "vhosts" || OF_ONE_VHOST.contains(&category) => Ok(()),
            _ => Err(NEEDS_ADMINISTRATOR.to_owned()),
        }
    }

    /// The user who pays for what a change creates, as in the single requests.
    pub fn creator(&self, scope: TopologyScope<'_>, change: &TopologyChange) -> Option<Arc<str>> {
        let (_, user) = self.restricted.as_ref()?;
        let has_share = matches!(
            change,
            TopologyChange::SetPolicy(_) | TopologyChange::Component(_)
        ) || !StoredRights::of_user(scope, user.clone())
            .permits_all(Action::Configure, ".*");
        has_share.then(|| Arc::clone(user.id()))
    }

    /// Also names the user as the creator of a policy or a bridge. `object` is the definition.
    pub fn permit(
        &self,
        scope: TopologyScope<'_>,
        key: &DefinedKey,
        object: &Value,
        change: &mut TopologyChange,
    ) -> Result<(), ControlError> {
        let Some((handle, user)) = &self.restricted else {
            return Ok(());
        };
        self.check_category(key).map_err(ControlError::Forbidden)?;
        let rights = StoredRights::of_user(scope, user.clone());
        let refused = || ControlError::Forbidden(NEEDS_ADMINISTRATOR.to_owned());
        match change {
            TopologyChange::SetPolicy(spec) if spec.layer == PolicyLayer::User => {
                crate::policies::permit(spec, scope, &rights)
            }
            TopologyChange::DeletePolicy {
                layer: PolicyLayer::User,
                ..
            }
            | TopologyChange::Component(ComponentChange::Delete { .. }) => Ok(()),
            TopologyChange::Component(ComponentChange::Set(parameter)) => {
                let kind = BridgeKind::of_component(&parameter.component).ok_or_else(refused)?;
                crate::plugins::check_bridge(handle, kind)?;
                let bridge = (
                    scope.topology().namespace_name(scope.namespace()),
                    kind,
                    &*key.name,
                );
                let (mut planned, _) =
                    crate::bridges::permitted_definition(handle, bridge, object["value"].clone())?;
                planned.parameter.paused |= parameter.paused;
                *parameter = planned.parameter;
                Ok(())
            }
            change => Ok(check_object(&rights, scope, change).ok_or_else(refused)??),
        }
    }
}

/// The rules of the guard for a client. The guard needs the event loop's topology, and a plan has a copy.
/// `None` for a change that no client makes.
fn check_object(
    rights: &StoredRights<'_>,
    scope: TopologyScope<'_>,
    change: &TopologyChange,
) -> Option<Result<(), Forbidden>> {
    use TopologyChange as Change;
    fn resource_of(target: &BindingTargetName) -> Resource<'_> {
        match target {
            BindingTargetName::Queue(name) => Resource::Queue(name),
            BindingTargetName::Address(name) => Resource::Address(name),
        }
    }
    let configure = |resource: Resource<'_>| rights.check(Action::Configure, resource);
    // Messages pass from the object to this address.
    let redirect = |resource: Resource<'_>, address: &str, key: Option<&str>| {
        rights.check(Action::Read, resource)?;
        rights.check(Action::Write, Resource::Address(address))?;
        key.map_or_else(
            || rights.check_every_key(address),
            |key| rights.check_key(Action::Write, address, key),
        )
    };
    Some(match change {
        Change::DeclareQueue(spec) | Change::ConfigureQueue(spec) => {
            let (queue, mut targets) =
                (Resource::Queue(&spec.name), spec.options.dead_letter.iter());
            configure(queue).and_then(|()| {
                targets.try_for_each(|it| redirect(queue, &it.address, it.key.as_deref()))
            })
        }
        Change::DeclareAddress(spec)
        | Change::ConfigureAddress(spec)
        | Change::SetPartitions(spec) => {
            let address = Resource::Address(&spec.name);
            configure(address).and_then(|()| {
                spec.alternate
                    .iter()
                    .try_for_each(|it| redirect(address, it, None))
            })
        }
        Change::DeleteIfEmpty(target) => configure(resource_of(target)),
        Change::DeleteQueue { name } => configure(Resource::Queue(name)),
        Change::DeleteAddress { name, .. } => configure(Resource::Address(name)),
        Change::SetGroup(spec) => configure(Resource::Group(&spec.name)),
        Change::RetireGroup { name } => configure(Resource::Group(name)),
        Change::Bind {
            source,
            target,
            key,
            ..
        }
        | Change::Unbind {
            source,
            target,
            key,
            ..
        } => {
            let mut checked = vec![
                rights.check(Action::Write, resource_of(target)),
                rights.check(Action::Read, Resource::Address(source)),
            ];
            if let (Change::Bind { .. }, BindingTargetName::Address(name)) = (change, target) {
                checked.push(rights.check_every_key(name));
            }
            if scope
                .address(source)
                .is_some_and(|it| it.spec.router == Router::Pattern)
            {
                checked.push(rights.check_key(Action::Read, source, key));
            }
            checked.into_iter().collect()
        }
        _ => return None,
    })
}
