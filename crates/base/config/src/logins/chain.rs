//! The names of backends, and the steps of a chain.

use std::fmt;
use std::str::FromStr;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum BackendKind {
    /// The stored users.
    Internal,
    /// The stored users, for clients on this machine only.
    InternalLoopback,
    Oauth,
    Ldap,
    Http,
}

impl BackendKind {
    /// In the order of the default chain.
    pub const OUTSIDE: [BackendKind; 3] =
        [BackendKind::Oauth, BackendKind::Ldap, BackendKind::Http];

    pub fn name(self) -> &'static str {
        match self {
            BackendKind::Internal => "internal",
            BackendKind::InternalLoopback => "internal_loopback",
            BackendKind::Oauth => "oauth",
            BackendKind::Ldap => "ldap",
            BackendKind::Http => "http",
        }
    }

    pub fn is_outside(self) -> bool {
        BackendKind::OUTSIDE.contains(&self)
    }
}

impl fmt::Display for BackendKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for BackendKind {
    type Err = String;

    /// Also takes the names of RabbitMQ's modules.
    fn from_str(text: &str) -> Result<BackendKind, String> {
        match text.strip_prefix("rabbit_auth_backend_").unwrap_or(text) {
            "internal" => Ok(BackendKind::Internal),
            "internal_loopback" => Ok(BackendKind::InternalLoopback),
            "oauth" | "oauth2" => Ok(BackendKind::Oauth),
            "ldap" => Ok(BackendKind::Ldap),
            "http" => Ok(BackendKind::Http),
            _ => Err(format!(
                "there is no backend \"{text}\", only internal, internal_loopback, oauth, ldap and http"
            )),
        }
    }
}

/// One way to log in. It is written `ldap`, or `ldap+internal` if another backend gives the rights.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ChainStep {
    /// Checks the password.
    pub login: BackendKind,
    pub rights: BackendKind,
}

impl ChainStep {
    pub fn alone(kind: BackendKind) -> ChainStep {
        ChainStep {
            login: kind,
            rights: kind,
        }
    }

    pub fn has(self, kind: BackendKind) -> bool {
        self.login == kind || self.rights == kind
    }
}

impl fmt::Display for ChainStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.login == self.rights {
            true => write!(f, "{}", self.login),
            false => write!(f, "{}+{}", self.login, self.rights),
        }
    }
}

impl FromStr for ChainStep {
    type Err = String;

    fn from_str(text: &str) -> Result<ChainStep, String> {
        let (login, rights) = text.split_once('+').unwrap_or((text, text));
        Ok(ChainStep {
            login: login.trim().parse()?,
            rights: rights.trim().parse()?,
        })
    }
}
