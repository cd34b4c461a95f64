//! `[logins.oauth]`: OAuth 2 tokens as passwords.

use serde::{Deserialize, Serialize};

use super::LoginTlsConfig;
use crate::ConfigError;
use crate::keys::ConfigValueKind;

pub(super) const KEYS: &[(&str, ConfigValueKind)] = &[];

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct OauthConfig {
    pub tls: LoginTlsConfig,
}

impl OauthConfig {
    pub(super) fn is_configured(&self) -> bool {
        *self != OauthConfig::default()
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        self.tls.check("logins.oauth.tls")
    }
}
