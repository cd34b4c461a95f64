//! The contract of a backend.
//!
//! All its methods run on one thread that all backends share, so none may block. The caller limits their number and
//! their time, and drops a future that is late.

use std::any::Any;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::SystemTime;

use config::logins::LoginTlsConfig;
use gateway::access::{Grants, RightsQuestion};
use rustls::ClientConfig;

use crate::oauth::SignOn;
use crate::{Secret, Steps};

pub type Answering<'a, T> = Pin<Box<dyn Future<Output = Result<T, BackendFailure>> + Send + 'a>>;

pub trait LoginBackend: Any + Send + Sync {
    /// Checks a password, which is never empty.
    fn authenticate<'a>(
        &'a self,
        attempt: &'a LoginAttempt,
        password: &'a Secret,
        steps: &'a Steps,
    ) -> Answering<'a, Account>;

    /// Finds the account of a name that a certificate or another backend has proved.
    fn authorize<'a>(
        &'a self,
        name: &'a str,
        attempt: &'a LoginAttempt,
        steps: &'a Steps,
    ) -> Answering<'a, Account>;

    /// Whether a password has the form of this backend's credentials; `None` if they have no form. With `false`, the
    /// backend is not asked. With `true`, no later one sees the password while this one is slow or down.
    fn recognizes(&self, _password: &Secret) -> Option<bool> {
        None
    }

    /// Why it cannot admit clients, if it knows that without being asked. Any thread may call this.
    fn outage(&self) -> Option<String> {
        None
    }

    /// A reload replaces `former`, which has the same settings. What that has learnt may be needed during an outage.
    fn succeed(&self, _former: &dyn LoginBackend) {}

    /// Continues a decider that a backend with the same settings has [exported](Decider::export), for the account
    /// `name` and a client at `address`. Any thread may call this, and it asks nobody.
    fn import_decider(
        &self,
        _name: &str,
        _address: IpAddr,
        _state: &[u8],
    ) -> Option<Arc<dyn Decider>> {
        None
    }

    /// The ways in which the console can get a credential for it.
    fn sign_ons(&self) -> &[Arc<SignOn>] {
        &[]
    }
}

/// What a client has sent.
#[derive(Clone, Debug)]
pub struct LoginAttempt {
    pub name: String,
    /// `None` if a certificate has proved the name.
    pub password: Option<Secret>,
    pub address: IpAddr,
    /// Only MQTT has this and the next at the time of the login.
    pub vhost: Option<String>,
    pub client_id: Option<String>,
}

/// A user of a backend.
#[derive(Clone)]
pub struct Account {
    /// A token has its own, whatever name the client has sent.
    pub name: String,
    /// Also its groups, as `group:NAME`.
    pub tags: Vec<String>,
    pub rights: AccountRights,
    pub expires: Option<SystemTime>,
}

#[derive(Clone)]
pub enum AccountRights {
    Granted(Grants),
    OnDemand(Arc<dyn Decider>),
}

/// Answers the questions about the rights of one account.
pub trait Decider: Send + Sync {
    /// `tags` are those of the whole login, which may have some from another backend.
    fn decide<'a>(
        &'a self,
        question: &'a RightsQuestion,
        tags: &'a [String],
        steps: &'a Steps,
    ) -> Answering<'a, bool>;

    /// Its state for [`LoginBackend::import_decider`], with no secret that later questions do not need. Any thread may
    /// call this. `None`: it cannot move.
    fn export(&self) -> Option<Vec<u8>> {
        None
    }
}

/// The texts reach the log and the operator, and must contain no secret.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackendFailure {
    /// A wrong password, or an unknown name. The chain goes on.
    Refused(String),
    /// The credential is meant for this backend, and is not valid. The chain ends, so no other backend sees it.
    Invalid(String),
    /// No answer, or none that can be understood. The chain goes on.
    Unavailable(String),
    /// The backend is asked with the password of an earlier login, and no longer takes it. That decides no right.
    Lapsed(String),
}

impl BackendFailure {
    pub fn reason(&self) -> &str {
        match self {
            BackendFailure::Refused(reason)
            | BackendFailure::Invalid(reason)
            | BackendFailure::Unavailable(reason)
            | BackendFailure::Lapsed(reason) => reason,
        }
    }
}

/// Reads the files of a backend's TLS settings. The server knows their formats.
pub type ReadTls = fn(&LoginTlsConfig) -> Result<Arc<ClientConfig>, String>;

/// What a backend gets when it is opened.
pub struct BackendSetup {
    pub read_tls: ReadTls,
}

impl BackendSetup {
    pub fn tls(&self, config: &LoginTlsConfig) -> Result<Arc<ClientConfig>, String> {
        (self.read_tls)(config)
    }
}
