//! Makes a node of a cluster use the shared settings that are in effect, in every role.

use config::RetentionConfig;
use config::networks::Network;
use engine::clock::since_boot;

use super::Reactor;
use super::lead::LeadPhase;
use crate::error::ServerError;
use crate::logs::report;
use crate::setup::engine_settings::{retention, retention_hours};

impl Reactor {
    /// Must also be called before a lead decides anything: the node trims by its retention.
    pub(super) fn use_shared_settings(&mut self) -> Result<(), ServerError> {
        let Some(cluster) = &mut self.cluster else {
            return Ok(());
        };
        let event_loop = &mut self.event_loop;
        let Some(values) = cluster.settings.follow(event_loop.engine.topology())? else {
            return Ok(());
        };
        // The hash of the shared settings does not show each demand for logins, so the stored ones may lack it.
        let (config, mut anonymous) = (&self.lead.config, values.anonymous());
        let implied = config.access.anonymous_networks.clone();
        if config.ends_anonymous_networks()
            && anonymous.networks == implied.unwrap_or_else(Network::loopback)
        {
            anonymous.networks.clear();
        }
        let mut named_users = values.named_users.clone();
        named_users.trust = config.trust_after_demand(named_users.trust);
        report::anonymous(anonymous.networks_in(event_loop.engine.topology()));
        report::trust(&named_users.trust);
        event_loop.access.set_anonymous(anonymous);
        event_loop.access.password_rule = values.password_rule();
        event_loop.access.set_named_users(named_users);
        let shared = RetentionConfig {
            orders_default_hours: self.lead.config.retention.orders_default_hours,
            ..values.retention.clone()
        };
        event_loop.engine.set_retention(retention(&shared));
        let idle_ms_min = values.rocketmq.lite_topic_min_idle_ms;
        event_loop.engine.set_lite_topic_idle_ms_min(idle_ms_min);
        event_loop
            .connections
            .set_bridges_config(&values.bridges, &values.access.trust);
        let hours = retention_hours(&values.retention);
        event_loop.for_each_frontend(|frontend, cx| frontend.set_retention_hours(hours, cx));
        Ok(())
    }

    /// Once per turn.
    pub(super) fn keep_shared_settings(&mut self) -> Result<(), ServerError> {
        self.use_shared_settings()?;
        let Some(cluster) = &mut self.cluster else {
            return Ok(());
        };
        let applied = cluster.settings.finish_job(&mut self.lead.config);
        let serves = matches!(self.phase, LeadPhase::Serving);
        if matches!(self.phase, LeadPhase::Reading) && cluster.settings.has_outdated_frontends() {
            self.cease_reading();
            return Ok(());
        }
        if serves && cluster.settings.has_outdated_frontends() {
            self.renew_lead(
                "the names of the broker or of its listeners' virtual hosts have changed",
            );
            return Ok(());
        }
        let replica = self.event_loop.engine.replica();
        cluster
            .settings
            .start_job(&self.lead.config, replica, serves, since_boot());
        if let Some(applied) = applied {
            self.set_tracing(applied.traced);
        }
        Ok(())
    }
}
