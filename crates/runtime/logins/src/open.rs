//! The table of backends.

use std::sync::Arc;

use config::logins::{BackendKind, LoginsConfig};

use crate::{BackendSetup, LoginBackend, http_backend};

/// Reads files, but does not wait for the network. Tasks can be spawned.
pub(crate) fn open(
    kind: BackendKind,
    config: &LoginsConfig,
    setup: &BackendSetup,
) -> Result<Arc<dyn LoginBackend>, String> {
    match kind {
        BackendKind::Oauth => crate::oauth::open(&config.oauth, setup),

        BackendKind::Http => http_backend::open(config, setup),

        BackendKind::Ldap => crate::ldap::open(&config.ldap, setup),

        BackendKind::Internal | BackendKind::InternalLoopback => {
            unreachable!("the server checks stored users")
        }
    }
}
