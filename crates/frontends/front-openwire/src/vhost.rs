//! What the OpenWire and STOMP connections of one virtual host share, and when each virtual host needs a tick.
//!
//! A virtual host gets its state together with its [`JmsState`], at the first use. Both are dropped when it is deleted
//! and its last connection has ended. A turn visits only the virtual hosts that were used or are due.
//!
//! Caveat: the removal of a queue and a change of a user visit all virtual hosts that have a state, because these facts
//! name none.

use std::collections::{BTreeMap, BTreeSet};

use broker::id::{Millis, NamespaceId, SessionId};
use declarations::activemq::destination::DestinationName;
use gateway::clock::Clocks;
use gateway::frontend::Context;
use gateway::shell::Shell;
use jms::{ConsumerKey, JmsState, SharedJms};
use openwire::DestinationInfo;

use crate::advisory::foreign_clients::ForeignClients;
use crate::connection::connections::ServedConnection;
use crate::network::{NetworkSettings, Networks};
use crate::plugins::enqueue_times::EnqueueTimes;
use crate::transaction::xa_branches::ActiveBranches;

#[derive(Default)]
pub(crate) struct OpenwireVhost {
    /// It is that of `listeners.openwire_vhost`, and has the network connectors of the configuration.
    pub is_default: bool,
    /// The connections that have entered it, and its dialled bridges.
    pub sessions: BTreeSet<SessionId>,
    pub branches: ActiveBranches,
    pub foreign_clients: ForeignClients,
    pub networks: Networks,
    /// The commands that have created temporary destinations. New watchers get them unchanged.
    pub temporary_infos: BTreeMap<(SessionId, DestinationName), DestinationInfo>,
    /// Consumers that attach to matching queues created later.
    pub followers: BTreeSet<(SessionId, ConsumerKey)>,
    pub enqueue_times: EnqueueTimes,
    /// Its entry in the timers.
    due: Option<Millis>,
}

#[derive(Default)]
pub(crate) struct OpenwireVhosts {
    pub network_settings: NetworkSettings,
    pub all: BTreeMap<NamespaceId, Box<OpenwireVhost>>,
    /// The virtual host of each session that a bridge has dialled.
    pub dialled: BTreeMap<SessionId, NamespaceId>,
    timers: BTreeSet<(Millis, NamespaceId)>,
    pub log_lines: Vec<String>,
}

impl OpenwireVhost {
    /// Its connections, without the one that is taken out of the shell.
    pub fn connections<'a>(
        &'a self,
        shell: &'a Shell<ServedConnection>,
    ) -> impl Iterator<Item = &'a ServedConnection> {
        self.sessions
            .iter()
            .filter_map(|session| shell.get(*session))
    }

    fn deadline(&self, jms: &JmsState, clocks: Clocks) -> Option<Millis> {
        let both = [jms.deadline(), self.networks.deadline(clocks)];
        both.into_iter().flatten().min()
    }
}

impl OpenwireVhosts {
    pub fn new(network_settings: NetworkSettings) -> OpenwireVhosts {
        OpenwireVhosts {
            network_settings,
            ..OpenwireVhosts::default()
        }
    }

    /// The caller must also use the [`JmsState`] of the virtual host, so that it is [settled](OpenwireVhosts::settle).
    #[inline]
    pub fn enter(&mut self, namespace: NamespaceId, default: NamespaceId) -> &mut OpenwireVhost {
        self.all.entry(namespace).or_insert_with(|| {
            let is_default = namespace == default;
            let settings = is_default.then(|| self.network_settings.clone());
            Box::new(OpenwireVhost {
                is_default,
                networks: Networks::new(settings.unwrap_or_default()),
                ..OpenwireVhost::default()
            })
        })
    }

    /// The deadlines of the virtual hosts that were used since they were settled.
    fn unsettled<'a>(
        &'a self,
        jms: &'a SharedJms,
        clocks: Clocks,
    ) -> impl Iterator<Item = (Millis, NamespaceId)> + 'a {
        let used = (0..).map_while(|index| jms.used(index));
        used.filter_map(move |namespace| {
            let due = match self.all.get(&namespace) {
                Some(vhost) => vhost.deadline(&*jms.find(namespace)?, clocks)?,
                None => Millis(0),
            };
            Some((due, namespace))
        })
    }

    pub fn deadline(&self, jms: &SharedJms, clocks: Clocks) -> Option<Millis> {
        let all = self
            .unsettled(jms, clocks)
            .chain(self.timers.first().copied());
        all.map(|(due, _)| due).min()
    }

    /// The virtual hosts that need a tick.
    pub fn take_due(&mut self, jms: &SharedJms, cx: &Context<'_>) -> BTreeSet<NamespaceId> {
        let unsettled = self.unsettled(jms, cx.clocks).filter(|it| it.0 <= cx.now);
        let mut due = BTreeSet::from_iter(unsettled.map(|(_, namespace)| namespace));
        while let Some(&(at, namespace)) = self.timers.first()
            && at <= cx.now
        {
            self.timers.pop_first();
            if let Some(vhost) = self.all.get_mut(&namespace) {
                vhost.due = None;
            }
            due.insert(namespace);
        }
        due
    }

    /// Ends a batch for the virtual hosts that it has used: sets their timers, and drops the deleted ones.
    #[inline]
    pub fn settle(&mut self, jms: &SharedJms, cx: &mut Context<'_>) {
        let default = cx.names;
        while let Some((namespace, mut state)) = jms.take_used() {
            cx.names = cx.topology.scope(namespace);
            let vhost = self.enter(namespace, default.namespace());
            let is_gone = !vhost.is_default
                && vhost.sessions.is_empty()
                && !vhost.networks.has_bridges()
                && cx
                    .topology
                    .namespace_by_id(namespace)
                    .is_none_or(|it| !it.is_open());
            let due = vhost.deadline(&state, cx.clocks).filter(|_| !is_gone);
            let before = std::mem::replace(&mut vhost.due, due);
            if before != due {
                if let Some(at) = before {
                    self.timers.remove(&(at, namespace));
                }
                self.timers.extend(due.map(|at| (at, namespace)));
            }
            self.log_lines.append(&mut state.take_log_lines());
            if is_gone {
                state.end(cx);
                drop(state);
                jms.remove(namespace);
                self.all.remove(&namespace);
            } else {
                state.finish(cx);
            }
        }
        cx.names = default;
    }
}
