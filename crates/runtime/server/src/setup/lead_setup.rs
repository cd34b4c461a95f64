//! What a lead does before it serves: it makes the topology match the configuration. That is for a single
//! node; a member of a cluster follows the rules of [`shared_settings`](crate::nodes::shared_settings).
//!
//! This runs beside the reactor, because passwords are hashed slowly and a definitions file can be large. It
//! gives commands as an operator does, and fails when its lead ends.

use broker::id::NamespaceId;
use broker::refusal::Refusal;
use broker::topology::{Topology, TopologyChange};
use config::ServerConfig;

use crate::error::ServerError;
use crate::mailbox::ControlHandle;
use crate::setup::accounts::AccountChanges;
use crate::setup::apply_changes::ApplyChanges;
use crate::setup::default_logins::after_command;
use crate::setup::node_config::{configured_changes, in_default};
use crate::setup::user_entries::{UserHistory, audited_changes};
use crate::setup::vhosts;

/// Imports the definitions file of the configuration. Returns the virtual hosts whose tracing is to be
/// started or stopped.
pub type LoadDefinitions = fn(
    &ServerConfig,
    &mut dyn ApplyChanges<Error = ServerError>,
) -> Result<Vec<(String, bool)>, ServerError>;

/// What the front ends of the lead begin with.
#[derive(Default)]
pub(crate) struct PreparedLead {
    /// The virtual hosts whose tracing is to be started or stopped.
    pub traced: Vec<(String, bool)>,
}

/// Changes the topology within one lead.
pub(crate) struct LeadChanges<'h>(pub &'h ControlHandle);

/// Applies the virtual hosts, names, users, accounts and definitions of the configuration.
pub(crate) fn prepare(
    handle: &ControlHandle,
    config: &ServerConfig,
    load_definitions: LoadDefinitions,
) -> Result<PreparedLead, ServerError> {
    let mut lead = LeadChanges(handle);
    let topology = lead.take_topology()?;
    let mut changes = vhosts::changes(&topology, config);
    // The backup of a cluster has them.
    if topology.shared_settings().is_some() {
        changes.push(TopologyChange::SetSharedSettings("".into()));
    }
    lead.apply_all(in_default(changes))?;
    let topology = lead.take_topology()?;
    let audited = audited_changes(handle, &topology, config)?;
    let configured = configured_changes(&topology, config, UserHistory::Audited(&audited))?;
    lead.apply_all(configured)?;
    let accounts = AccountChanges::of(&lead.take_topology()?, config)?;
    lead.apply_all(accounts.in_order())?;
    let traced = after_command(handle, || load_definitions(config, &mut lead))?;
    if lead.take_topology()?.user_count() == 0 && !config.logins.has_outside_backend() {
        tracing::warn!("AMQP clients cannot log in: there are no users; see `troika user add`");
    }
    Ok(PreparedLead { traced })
}

impl LeadChanges<'_> {
    pub fn apply_all(
        &mut self,
        changes: Vec<(NamespaceId, TopologyChange)>,
    ) -> Result<(), ServerError> {
        let results = self.apply(changes)?.into_iter();
        results
            .collect::<Result<(), _>>()
            .map_err(ServerError::Refused)
    }
}

impl ApplyChanges for LeadChanges<'_> {
    type Error = ServerError;

    fn take_topology(&mut self) -> Result<Topology, ServerError> {
        Ok(self.0.take_topology()?)
    }

    fn apply(
        &mut self,
        changes: Vec<(NamespaceId, TopologyChange)>,
    ) -> Result<Vec<Result<(), Refusal>>, ServerError> {
        Ok(self.0.apply(changes)?)
    }
}
