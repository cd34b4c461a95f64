//! `[logins.ldap]`: a directory of users and groups.

use serde::{Deserialize, Serialize};

use super::LoginTlsConfig;
use crate::ConfigError;
use crate::keys::ConfigValueKind;

pub(super) const KEYS: &[(&str, ConfigValueKind)] = &[];

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct LdapConfig {
    pub tls: LoginTlsConfig,
}

impl LdapConfig {
    pub(super) fn is_configured(&self) -> bool {
        *self != LdapConfig::default()
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        self.tls.check("logins.ldap.tls")
    }
}
