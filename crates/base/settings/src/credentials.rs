//! Values that say who a client is: passwords, and parts of a certificate.

use serde::{Deserialize, Serialize};

use crate::{Kind, Setting};

/// It is neither logged nor shown among the settings.
#[derive(Clone, PartialEq, Eq, Hash, Deserialize)]
#[serde(transparent)]
pub struct StorePassword(pub String);

impl Setting for StorePassword {
    const KIND: Kind = Kind::Secret;
}

impl std::fmt::Debug for StorePassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StorePassword(…)")
    }
}

impl Serialize for StorePassword {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str("…")
    }
}

/// The part of a client certificate that is the name of the user.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
pub enum CertLoginFrom {
    #[default]
    #[serde(rename = "distinguished_name")]
    Subject,
    #[serde(rename = "common_name")]
    CommonName,
    #[serde(rename = "subject_alternative_name")]
    Alternative,
}

impl Setting for CertLoginFrom {}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CertLoginSanType {
    #[default]
    Dns,
    Ip,
    Email,
    Uri,
}

impl Setting for CertLoginSanType {}
