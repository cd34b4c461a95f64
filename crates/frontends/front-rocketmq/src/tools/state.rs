//! What tools have stored, in the form that sends, pulls and routes need. It is read from the topology when the lead
//! begins, and follows its changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::{BrokerGroup, ConsumerGroupId, NamespaceId};
use broker::topology::{TopologyChange, TopologyFact};
use declarations::rocketmq::changed_settings;
use declarations::rocketmq::drain::{self, StoredDrain};
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::stored_entries::{forbidden, key_values};
use declarations::rocketmq::topic::{READ, WRITE};
use gateway::frontend::Context;
use gateway::guard::Exception;
use remoting::ResponseCode;

use super::changed_settings::{SettingsEdit, WIPED};
use super::mapped_address::MappedAddress;
use super::setting_keys;
use super::setting_keys::PERMISSION;
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::{ChangeWaiter, PermittedChange};
use crate::produce::mirrored::MirroredTopics;
use crate::settings::RocketmqSettings;

/// The parameters that change the settings.
const SETTINGS: [&str; 2] = [changed_settings::PARAMETER, drain::PARAMETER];

#[derive(Debug, Default)]
pub struct ToolState {
    is_loaded: bool,
    /// The settings without the changes of tools; `None` until the first one.
    configured: Option<Arc<RocketmqSettings>>,
    /// `brokerPermission` of the groups in which it is not 6.
    permissions: BTreeMap<BrokerGroup, u32>,
    /// The groups whose routes have no write permission.
    wiped: BTreeSet<BrokerGroup>,
    /// [`StoredDrain::is_closed`].
    pub is_closed: bool,
    pub mirrored: MirroredTopics,
    pub mapped: MappedAddress,
    /// The topics that each consumer group may not read.
    pub(super) forbidden: BTreeMap<ConsumerGroupId, BTreeSet<Box<str>>>,
}

impl ToolState {
    /// `brokerPermission`.
    pub fn permission(&self, group: BrokerGroup) -> u32 {
        self.permissions
            .get(&group)
            .copied()
            .unwrap_or(READ | WRITE)
    }

    /// What a broker group tells name servers about a topic with these permissions.
    pub fn registered_permissions(&self, group: BrokerGroup, of_topic: u32) -> u32 {
        match self.permission(group) {
            all if all & (READ | WRITE) == READ | WRITE => of_topic,
            some => of_topic & some,
        }
    }

    /// What the routes of this name server show.
    pub fn routed_permissions(&self, group: BrokerGroup, of_topic: u32) -> u32 {
        let wiped = if self.wiped.contains(&group) {
            WRITE
        } else {
            0
        };
        self.registered_permissions(group, of_topic) & !wiped
    }

    /// Other sends are accepted without write permission, as in Apache: producers leave with their next route.
    pub fn check_ordered_send(&self, group: BrokerGroup) -> Result<(), RocketmqError> {
        if self.permission(group) & WRITE != 0 {
            return Ok(());
        }
        let remark = "sending message is forbidden by brokerPermission";
        Err(RocketmqError::new(ResponseCode::NoPermission, remark))
    }

    pub fn check_readable(
        &self,
        broker: BrokerGroup,
        group: ConsumerGroupId,
        topic: &str,
    ) -> Result<(), RocketmqError> {
        let remark = if self.permission(broker) & READ == 0 {
            "pulling message is forbidden by brokerPermission".to_owned()
        } else if self.is_forbidden(group, topic) {
            format!("the consumer group is forbidden for topic[{topic}]")
        } else {
            return Ok(());
        };
        Err(RocketmqError::new(ResponseCode::NoPermission, remark))
    }

    pub(super) fn is_forbidden(&self, group: ConsumerGroupId, topic: &str) -> bool {
        self.forbidden
            .get(&group)
            .is_some_and(|topics| topics.contains(topic))
    }
}

impl RocketmqCoordinator {
    pub fn configured_settings(&self) -> &RocketmqSettings {
        self.tools.configured.as_deref().unwrap_or(&self.settings)
    }

    /// A cluster has applied a file with this retention.
    pub fn configure_retention(&mut self, hours: Option<u64>, cx: &mut Context<'_>) {
        match &mut self.tools.configured {
            None => Arc::make_mut(&mut self.settings).retention_hours = hours,
            Some(configured) if configured.retention_hours == hours => {}
            Some(configured) => {
                Arc::make_mut(configured).retention_hours = hours;
                self.apply_changed_settings(cx);
            }
        }
    }

    /// Needs the names of the listener's virtual host. Reads nothing after the first time.
    #[inline]
    pub fn load_tool_state(&mut self, cx: &mut Context<'_>) {
        self.vhosts.usual = cx.names.namespace();
        if !self.tools.is_loaded {
            self.read_tool_state(cx);
        }
    }

    #[cold]
    fn read_tool_state(&mut self, cx: &mut Context<'_>) {
        self.tools.is_loaded = true;
        self.tools.mirrored = MirroredTopics::read(cx.topology);
        self.halves.load(cx.names);
        let topology = cx.topology;
        if SETTINGS.iter().any(|it| topology.parameter(it).is_some()) {
            self.apply_changed_settings(cx);
        }
        for (name, _) in topology.parameters_under(forbidden::FOLDER) {
            self.add_forbidden(name, cx);
        }
    }

    pub fn update_tool_state(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        self.tools.mirrored.update(fact);
        match fact {
            TopologyFact::NamespaceClosed { id } => self.forget_vhost(*id, cx),
            _ if !self.tools.is_loaded => {}
            TopologyFact::ParameterSet { name, .. } | TopologyFact::ParameterRemoved { name }
                if SETTINGS.contains(&&**name) =>
            {
                self.apply_changed_settings(cx);
            }
            TopologyFact::ParameterSet { name, .. } => self.add_forbidden(name, cx),
            TopologyFact::ParameterRemoved { name } => {
                if let Some((group, topic)) = forbidden::parse(name)
                    && let Some(topics) = self.tools.forbidden.get_mut(&group)
                {
                    topics.remove(topic);
                }
            }
            TopologyFact::GroupSet { id, .. } | TopologyFact::GroupRemoved { id }
                if cx.topology.group_by_id(*id).is_none() =>
            {
                self.allow_all_topics(*id, cx)
            }
            _ => {}
        }
    }

    fn add_forbidden(&mut self, parameter: &str, cx: &mut Context<'_>) {
        if let Some((group, topic)) = forbidden::parse(parameter) {
            self.tools
                .forbidden
                .entry(group)
                .or_default()
                .insert(topic.into());
            if cx.topology.group_by_id(group).is_none() {
                self.allow_all_topics(group, cx);
            }
        }
    }

    fn forget_vhost(&mut self, namespace: NamespaceId, cx: &mut Context<'_>) {
        self.halves.remove(namespace);
        let (folder, topology) = (key_values::team_folder(namespace), cx.topology);
        for (name, _) in topology.parameters_under(&folder) {
            self.delete_parameter(name, cx);
        }
    }

    /// For a group that is deleted.
    fn allow_all_topics(&mut self, group: ConsumerGroupId, cx: &mut Context<'_>) {
        for topic in self.tools.forbidden.remove(&group).unwrap_or_default() {
            self.delete_parameter(&forbidden::parameter_name(group, &topic), cx);
        }
    }

    fn delete_parameter(&mut self, name: &str, cx: &mut Context<'_>) {
        let change = TopologyChange::DeleteParameter { name: name.into() }.into();
        let wanted =
            PermittedChange::new(name.into(), change, Exception::Housekeeping.permit_later());
        self.changes
            .push(wanted, Arc::default(), ChangeWaiter::Nobody, cx);
    }

    /// Replaces the settings with the configured ones and their changes, and logs those.
    fn apply_changed_settings(&mut self, cx: &mut Context<'_>) {
        let configured = Arc::clone(
            self.tools
                .configured
                .get_or_insert_with(|| Arc::clone(&self.settings)),
        );
        let mut settings = (*configured).clone();
        self.tools.permissions.clear();
        self.tools.wiped.clear();
        let mut outdated = SettingsEdit::default();
        let mut shown = Vec::new();
        for (name, line) in changed_settings::stored(cx.topology) {
            let of_group = name.split_once('@');
            let of_group =
                of_group.and_then(|(key, at)| Some((key, BrokerGroup(at.parse().ok()?))));
            match (of_group, setting_keys::find(&name)) {
                (Some((key, group)), _) => {
                    self.tools.wiped.extend((key == WIPED).then_some(group));
                    let bits = line.value.parse::<u32>().ok().filter(|_| key == PERMISSION);
                    self.tools
                        .permissions
                        .extend(bits.map(|bits| (group, bits)));
                    shown.push(format!(
                        "{key}={} for {}",
                        line.value,
                        configured.broker_name(group)
                    ));
                }
                (None, Some(key)) if (key.get)(&configured) != line.configured => {
                    self.add_log_line(format!(
                        "a new configured value of {name} replaces that of mqadmin"
                    ));
                    outdated.remove(name);
                }
                (None, Some(key)) if (key.set)(&mut settings, &line.value).is_ok() => {
                    shown.push(format!("{name}={}", line.value));
                }
                // A newer release has written it.
                (None, _) => {}
            }
        }
        if !shown.is_empty() {
            self.add_log_line(format!("mqadmin has set {}", shown.join(", ")));
        }
        if !outdated.is_empty() {
            let wanted = outdated.wanted(Exception::Housekeeping.permit_later());
            self.changes
                .push(wanted, Arc::default(), ChangeWaiter::Nobody, cx);
        }
        let drain = StoredDrain::read(cx.topology);
        self.tools.is_closed = drain.as_ref().is_some_and(|it| it.is_closed);
        if let Some(drain) = drain {
            drain.add_name_servers(&mut settings.rocketmq.name_servers);
        }
        let latest = cx.now.plus(settings.rocketmq.transaction_check_interval_ms);
        for namespace in self.halves.namespaces() {
            self.halves.of_mut(namespace).check_by(latest);
        }
        self.settings = Arc::new(settings);
    }
}
