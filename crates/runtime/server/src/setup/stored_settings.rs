//! What the data knows about its settings. [`UsedSettings`] has the rules.

use broker::topology::{Topology, UserOrigin, UserSpec};
use config::ServerConfig;
use config::used_settings::UsedSettings;

use crate::error::ServerError;
use crate::setup::users::DEFAULT_USERS;
use crate::setup::{accounts, earlier_data};

/// Refuses to serve data of release 0.6.0 or earlier without any settings, if it shows that it has had some.
pub(crate) fn check_traces(stored: &Topology, config: &ServerConfig) -> Result<(), ServerError> {
    let would_end = |user: &UserSpec| {
        let is_default = user.loopback_only && DEFAULT_USERS.contains(&&*user.name);
        user.origin == UserOrigin::Configuration
            && !is_default
            && config.users.iter().all(|own| *own.name != *user.name)
    };
    let traces = || {
        if let Some(user) = stored.users().find(|user| would_end(user)) {
            Some(format!("settings that define the user {:?}", user.name))
        } else if accounts::are_followed(stored) {
            Some("a plain_acl.yml".to_owned())
        } else {
            let mark = stored.parameter(earlier_data::ROCKETMQ_MARK);
            mark.map(|_| "a broker.conf".to_owned())
        }
    };
    Ok(UsedSettings::check_unrecorded(config, traces)?)
}

/// Records the sources of a configuration that is in effect. A full disk must not stop the server.
pub(crate) fn record(config: &ServerConfig) {
    if let Err(error) = UsedSettings::record(config) {
        tracing::warn!(
            "cannot record which settings the data runs with, so a start without them may not be refused: {error}"
        );
    }
}
