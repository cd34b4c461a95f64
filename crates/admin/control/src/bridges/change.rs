//! Creates, deletes, pauses and restarts a bridge.

use api::bridge::{BridgeAction, BridgeChange, BridgeKind, without_passwords};
use api::missing::ObjectKind;
use api::request::ParameterValue;
use bridge::federation::check_set_rights;
use broker::id::NamespaceId;
use broker::limits_met::{Limit, LimitedParty};
use broker::topology::{
    ComponentChange, ComponentParameter, Topology, TopologyChange, TopologyScope,
};
use gateway::access::User;
use gateway::bridges::{
    BridgeNeeds, LinkId, LinkOrder, OrderOutcome, PAUSED_NETWORKS, STATIC_LINK, is_network_paused,
};
use gateway::sender::MessageSender;
use serde_json::Value;
use server::mailbox::{ControlHandle, LoopEnded};

use super::{check, migration, peers, secrets, status};
use crate::author::AuthorRights;
use crate::changes::change_in;
use crate::error::ControlError;
use crate::lists::scope;

/// A definition as JSON text.
const VALUE_BYTES_MAX: usize = 16 << 10;

pub(crate) struct PlannedDefinition {
    pub parameter: ComponentParameter,
    /// Why it is paused, although nobody has asked for it, and what of it has no effect.
    pub warning: Option<String>,
    pub(super) needs: BridgeNeeds,
}

/// The parameter for a definition, without a creator. A bridge that an operator has paused stays paused.
pub(crate) fn planned_definition(
    scope: TopologyScope<'_>,
    vhost: &str,
    kind: BridgeKind,
    name: &str,
    mut value: Value,
) -> Result<PlannedDefinition, String> {
    let count = |limit| {
        let party = LimitedParty::in_namespace(scope.namespace()).about(name);
        scope.topology().limits_met().note(limit, party);
    };
    if value.to_string().len() > VALUE_BYTES_MAX {
        count(Limit::fixed("bytes of the definition of a bridge"));
        return Err(format!("a definition has at most {VALUE_BYTES_MAX} bytes"));
    }
    let needs = check::check(kind, vhost, &value);
    if needs.is_err()
        && let Some(limit) = bridge::exceeded_by_definition(&value)
    {
        count(limit);
    }
    let needs = needs.map_err(|reason| without_passwords(&reason).into_owned())?;
    migration::check_version(&value, scope.topology())?;
    let known = scope.component_parameter(kind.name(), name);
    if let Some(known) = known {
        secrets::restore(&mut value, known);
    }
    let mut parameter = ComponentParameter::new(kind.name(), name, &value.to_string());
    let warning = secrets::lacking_password(&parameter)
        .map(|uri| format!("it is paused until it is set with the password of {uri}"));
    parameter.paused = warning.is_some()
        || known.is_some_and(|known| known.paused && secrets::lacking_password(known).is_none());
    let warnings = Vec::from_iter(warning.into_iter().chain(check::without_effect(&needs)));
    Ok(PlannedDefinition {
        parameter,
        warning: (!warnings.is_empty()).then(|| warnings.join("; ")),
        needs,
    })
}

/// Returns warnings.
pub(crate) fn change(
    handle: &ControlHandle,
    change: &BridgeChange,
) -> Result<Vec<String>, ControlError> {
    let _alone = handle.lock_rewriting();
    let topology = handle.topology()?;
    let bridge = NamedBridge {
        handle,
        topology: &topology,
        scope: scope(&topology, &change.vhost)?,
        change,
    };
    bridge.check_migration_rights()?;
    bridge.check_plugin()?;
    match &change.action {
        BridgeAction::Set(value) => return bridge.set(&value.0),
        BridgeAction::Delete | BridgeAction::ForceDelete => {
            return bridge.delete().map(Vec::from_iter);
        }
        BridgeAction::Pause | BridgeAction::Resume => {
            return bridge.pause_or_resume().map(Vec::from_iter);
        }
        BridgeAction::Restart(link) => bridge.order(LinkOrder::Restart, link.as_deref()),
        BridgeAction::Skip => bridge.order(LinkOrder::Skip, None),
    }?;
    Ok(Vec::new())
}

/// Makes all checks of setting a definition, and sets nothing. Also returns its user, unless that is an administrator.
pub(crate) fn permitted_definition(
    handle: &ControlHandle,
    (vhost, kind, name): (&str, BridgeKind, &str),
    value: Value,
) -> Result<(PlannedDefinition, Option<String>), ControlError> {
    let topology = handle.topology()?;
    let bridge = NamedBridge {
        handle,
        topology: &topology,
        scope: scope(&topology, vhost)?,
        change: &BridgeChange {
            vhost: vhost.to_owned(),
            kind: Some(kind),
            name: name.to_owned(),
            action: BridgeAction::Set(ParameterValue(value.clone())),
        },
    };
    bridge.check_migration_rights()?;
    Ok((bridge.permit(&value)?, bridge.restricted_user()))
}

/// The bridge that a change names.
struct NamedBridge<'a> {
    handle: &'a ControlHandle,
    topology: &'a Topology,
    scope: TopologyScope<'a>,
    change: &'a BridgeChange,
}

/// An existing bridge.
struct FoundBridge<'a> {
    kind: BridgeKind,
    /// `None` for a network.
    definition: Option<&'a ComponentParameter>,
    links: Vec<LinkId>,
    /// How many of them a peer has dialled.
    accepted: usize,
}

impl FoundBridge<'_> {
    /// Fails for a network that has no connector here.
    fn check_own(&self, name: &str) -> Result<(), ControlError> {
        if self.accepted == 0 || self.accepted < self.links.len() {
            return Ok(());
        }
        Err(ControlError::Refused(format!(
            "\"{name}\" is a connector of another broker, which has dialled this one: pause, resume or remove it there"
        )))
    }
}

impl<'a> NamedBridge<'a> {
    /// The user, unless the request comes from an administrator or from the control socket.
    fn restricted_user(&self) -> Option<String> {
        let rights = AuthorRights::of(self.handle, self.scope);
        rights.restricted().map(|it| it.user().id().to_string())
    }

    /// The user with whose stored rights a new bridge runs. An administrator who has none counts as an operator.
    fn creator(&self) -> Result<Option<std::sync::Arc<str>>, ControlError> {
        match self.handle.author() {
            Some(author) if author.user.has_stored_rights() => Ok(Some(author.user.id().clone())),
            Some(author) if self.restricted_user().is_some() => {
                Err(ControlError::Forbidden(format!(
                    "user \"{}\" needs the tag administrator: a bridge runs on when the rights of its login have ended",
                    author.user.name()
                )))
            }
            Some(_) | None => Ok(None),
        }
    }

    /// The existing shovel that the change may mean.
    fn shovel(&self) -> Option<&'a ComponentParameter> {
        let BridgeChange { kind, name, .. } = self.change;
        let found = (self.scope).component_parameter(BridgeKind::Shovel.name(), name);
        let found = found.filter(|_| kind.is_none_or(|it| it == BridgeKind::Shovel));
        found.map(|it| &**it)
    }

    fn check_migration_rights(&self) -> Result<(), ControlError> {
        let defines_one =
            matches!(&self.change.action, BridgeAction::Set(it) if migration::has_record(&it.0));
        if self.restricted_user().is_some()
            && (defines_one || self.shovel().is_some_and(migration::is_part))
        {
            let text = "only an administrator may define or change the shovel of a migration";
            return Err(ControlError::Forbidden(text.to_owned()));
        }
        Ok(())
    }

    /// A migration is no function of a plugin.
    fn check_plugin(&self) -> Result<(), ControlError> {
        let is_migration = match &self.change.action {
            BridgeAction::Set(it) => {
                migration::has_record(&it.0)
                    || bridge::shovel::intake_of(&it.0, &self.change.vhost).is_some()
            }
            BridgeAction::Resume => false,
            BridgeAction::Delete
            | BridgeAction::ForceDelete
            | BridgeAction::Pause
            | BridgeAction::Restart(_)
            | BridgeAction::Skip => return Ok(()),
        };
        let is_shovel = self.shovel().is_some() || self.change.action != BridgeAction::Resume;
        let kind = self.change.kind.or(is_shovel.then_some(BridgeKind::Shovel));
        if is_migration || self.shovel().is_some_and(migration::is_part) {
            return Ok(());
        }
        kind.map_or(Ok(()), |kind| {
            crate::plugins::check_bridge(self.handle, kind)
        })
    }

    fn parting_warning(&self) -> Result<Option<String>, ControlError> {
        let warning = |it| migration::parting_warning(self.handle, self.scope, it);
        self.shovel().map_or(Ok(None), warning)
    }

    fn check_needs(&self, user: &str, needs: &BridgeNeeds) -> Result<(), String> {
        (needs.local.iter()).try_for_each(|need| need.check(user, self.topology))?;
        let Some(claimed) = needs
            .user_id
            .as_ref()
            .filter(|_| self.restricted_user().is_some())
        else {
            return Ok(());
        };
        let creator = self.topology.user(user).map(|spec| User::stored(spec));
        match creator
            .is_some_and(|creator| MessageSender(&creator).may_claim(claimed, self.topology))
        {
            true => Ok(()),
            false => Err(format!(
                "user \"{user}\" needs the tag impersonator to set the user_id of another user"
            )),
        }
    }

    /// Fails unless the definition is valid, and its user may use its objects and dial its peers.
    fn permit(&self, value: &Value) -> Result<PlannedDefinition, ControlError> {
        let BridgeChange {
            vhost, kind, name, ..
        } = self.change;
        let kind = kind.unwrap_or(BridgeKind::Shovel);
        let planned = planned_definition(self.scope, vhost, kind, name, value.clone());
        let mut planned = planned.map_err(ControlError::Invalid)?;
        let kept = self.scope.component_parameter(kind.name(), name);
        let kept = kept.filter(|known| secrets::keeps_password(value, known));
        if let Some(creator) = self.creator()? {
            (self.check_needs(&creator, &planned.needs)).map_err(ControlError::Invalid)?;
            // To keep a password is no way to learn it.
            if kept.is_none_or(|it| secrets::for_creator(it, &creator, self.topology).is_some()) {
                planned.parameter.creator_digest = secrets::creator_digest(&creator, self.topology);
            }
            planned.parameter.creator = Some(creator);
        }
        if let Some(user) = self.restricted_user() {
            // The password of another user's bridge is not for other queues and exchanges of its peer.
            if kept.is_some_and(|it| it.creator.as_deref() != Some(&*user)) {
                let text = "only its creator or an administrator can keep the password of a bridge";
                return Err(ControlError::Invalid(text.to_owned()));
            }
            if kind == BridgeKind::FederationUpstreamSet {
                check_set_rights(value, &user, self.scope).map_err(ControlError::Invalid)?;
            }
        }
        let user = self.restricted_user();
        let endpoints = planned.needs.remote.iter();
        let endpoints =
            endpoints.map(|uri| bridge::endpoint(uri).map(|it| it.chosen_by(user.as_deref(), uri)));
        let endpoints = endpoints
            .collect::<Result<_, _>>()
            .map_err(ControlError::Invalid)?;
        let checked = peers::check(self.handle, endpoints)?;
        checked.map_err(ControlError::Invalid)?;
        Ok(planned)
    }

    /// Returns warnings.
    fn set(&self, value: &Value) -> Result<Vec<String>, ControlError> {
        let planned = self.permit(value)?;
        let parting = match migration::has_record(value) {
            true => None,
            false => self.parting_warning()?,
        };
        self.log(
            self.scope.namespace(),
            ComponentChange::Set(planned.parameter),
        )?;
        Ok(planned.warning.into_iter().chain(parting).collect())
    }

    fn find(&self) -> Result<FoundBridge<'a>, ControlError> {
        let BridgeChange {
            kind: wanted, name, ..
        } = self.change;
        let mut links = Vec::new();
        // A migration changes each of its shovels, so that must not look at all links.
        let is_order = matches!(
            self.change.action,
            BridgeAction::Restart(_) | BridgeAction::Skip
        );
        if is_order || *wanted != Some(BridgeKind::Shovel) {
            status::each_status(self.handle, &mut |link| {
                if link.id.namespace == self.scope.namespace() && *link.id.bridge == **name {
                    links.push(link);
                }
            })?;
        }
        let kinds = BridgeKind::COMPONENTS
            .into_iter()
            .chain([BridgeKind::Network]);
        let kinds = kinds.filter(|kind| wanted.is_none_or(|wanted| wanted == *kind));
        let mut found = kinds.filter_map(|kind| {
            let definition = self.scope.component_parameter(kind.name(), name);
            let links = links
                .iter()
                .filter(|it| status::bridge_kind(it.id.kind) == kind);
            let accepted = links.clone().filter(|link| link.is_accepted).count();
            let links: Vec<_> = links.map(|link| link.id.clone()).collect();
            let is_setting = |link: &LinkId| match kind {
                BridgeKind::Shovel => *link.link == *STATIC_LINK,
                _ => kind == BridgeKind::Network,
            };
            let exists = definition.is_some() || links.iter().any(is_setting);
            let definition = definition.map(|definition| &**definition);
            exists.then_some(FoundBridge {
                kind,
                definition,
                links,
                accepted,
            })
        });
        let noun = wanted.map_or("bridge", BridgeKind::name);
        match (found.next(), found.next()) {
            (None, _) => Err(ControlError::missing(ObjectKind::Other, noun, name)),
            (Some(one), Some(other)) => Err(ControlError::Invalid(format!(
                "a {} and a {} are named \"{name}\": give the kind",
                one.kind.name(),
                other.kind.name()
            ))),
            (Some(one), None) if one.definition.is_none() && self.restricted_user().is_some() => {
                let noun = if one.kind == BridgeKind::Shovel {
                    "static shovel"
                } else {
                    "network"
                };
                Err(ControlError::Refused(format!(
                    "only an administrator may change a {noun}"
                )))
            }
            (Some(one), None)
                if one.definition.is_none() && one.kind == BridgeKind::Shovel && !is_order =>
            {
                let text = "a static shovel is a setting: change it there, and restart the server";
                Err(ControlError::Refused(text.to_owned()))
            }
            (Some(one), None) => Ok(one),
        }
    }

    /// Returns a warning.
    fn delete(&self) -> Result<Option<String>, ControlError> {
        let found = self.find()?;
        found.check_own(&self.change.name)?;
        let Some(definition) = found.definition else {
            let text = "a network connector is a setting: remove it there, or pause it";
            return Err(ControlError::Refused(text.to_owned()));
        };
        let is_internal = secrets::masked(definition)["internal"] == true;
        if is_internal && self.change.action != BridgeAction::ForceDelete {
            let text = format!(
                "shovel \"{}\" is internal: only --force deletes it",
                definition.name
            );
            return Err(ControlError::Protected(text));
        }
        let warning = self.parting_warning()?;
        let (component, name) = (definition.component.clone(), definition.name.clone());
        self.log(
            self.scope.namespace(),
            ComponentChange::Delete { component, name },
        )?;
        Ok(warning)
    }

    /// Returns a warning.
    fn pause_or_resume(&self) -> Result<Option<String>, ControlError> {
        let paused = self.change.action == BridgeAction::Pause;
        let (found, name) = (self.find()?, &*self.change.name);
        let Some(definition) = found.definition else {
            // A connector that was removed from the settings may still be paused.
            if paused || !is_network_paused(self.topology, name) {
                found.check_own(name)?;
            }
            let change = match paused {
                true => ComponentChange::Set(ComponentParameter::new(PAUSED_NETWORKS, name, "")),
                false => ComponentChange::Delete {
                    component: PAUSED_NETWORKS.into(),
                    name: name.into(),
                },
            };
            self.log(NamespaceId::DEFAULT, change)?;
            let text = format!(
                "another broker has dialled this one with its own connector \"{name}\", which goes on"
            );
            return Ok((paused && found.accepted > 0).then_some(text));
        };
        if found.kind == BridgeKind::FederationUpstreamSet {
            let text = "a set has no links of its own: pause or resume its upstreams";
            return Err(ControlError::Refused(text.to_owned()));
        }
        if !paused && let Some(uri) = secrets::lacking_password(definition) {
            let text = format!("\"{name}\" must be set again with the password of {uri}");
            return Err(ControlError::Refused(text));
        }
        let (component, name) = (definition.component.clone(), name.into());
        self.log(
            self.scope.namespace(),
            ComponentChange::SetPaused {
                component,
                name,
                paused,
            },
        )?;
        Ok(None)
    }

    fn order(&self, order: LinkOrder, link: Option<&str>) -> Result<(), ControlError> {
        let (mut found, name) = (self.find()?, &self.change.name);
        if found.definition.is_some_and(|definition| definition.paused) {
            return Err(ControlError::Refused(format!("\"{name}\" is paused")));
        }
        // To skip a message is to remove it from the source.
        if let (LinkOrder::Skip, Some(definition)) = (order, found.definition)
            && let Some(user) = self.restricted_user()
        {
            let needs = check::check(found.kind, &self.change.vhost, &secrets::masked(definition));
            let checked = needs.and_then(|needs| self.check_needs(&user, &needs));
            checked.map_err(ControlError::Forbidden)?;
        }
        if let Some(wanted) = link {
            found
                .links
                .retain(|id| status::short_id(self.topology, id) == wanted);
        }
        let mut is_done = false;
        for link in found.links {
            is_done |= order_link(self.handle, link, order)?;
        }
        match (is_done, order) {
            (true, _) => Ok(()),
            (false, LinkOrder::Restart) => Err(ControlError::Refused(format!(
                "\"{name}\" has no link to restart"
            ))),
            (false, LinkOrder::Skip) => Err(ControlError::Refused(format!(
                "no target of \"{name}\" refuses a message"
            ))),
        }
    }

    fn log(&self, namespace: NamespaceId, change: ComponentChange) -> Result<(), ControlError> {
        change_in(self.handle, namespace, TopologyChange::Component(change)).map(drop)
    }
}

/// Returns whether a front end has done it.
fn order_link(handle: &ControlHandle, link: LinkId, order: LinkOrder) -> Result<bool, LoopEnded> {
    handle.ask(move |view| {
        let mut is_done = false;
        view.event_loop.for_each_frontend(|frontend, cx| {
            is_done |= frontend.order_link(&link, order, cx) == OrderOutcome::Done;
        });
        is_done
    })
}
