//! Logins by an LDAP directory, such as OpenLDAP or Active Directory.
//!
//! - `user`: finds the entry of a name, and checks the password by a bind.
//! - `groups`: its groups, also through others, and the rights that the settings give them.
//! - `queries`: RabbitMQ's queries, in place of those rights.
//! - `pool`, `connection`, `search`: the servers and the protocol. `dn`: compares names.
//! - `repeated_binds`: keeps a changed password from locking its account.
//!
//! Invariants:
//! - A client's text is never parsed: it gets into a filter as a value, and into a DN escaped.
//! - No bind for a user has an empty name or password.
//! - An incomplete answer gives no login and no right.
//!
//! Caveats: only simple binds, no SASL; referrals are not followed; results are not paged.

mod connection;
mod dn;
mod groups;
mod pool;
mod queries;
mod repeated_binds;
mod search;
#[cfg(test)]
mod tests;
mod user;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use config::StorePassword;
use config::logins::ldap::{LdapConfig, LdapDn, QueryAccount};

use crate::{
    Account, Answering, BackendFailure, BackendSetup, Decider, LoginAttempt, LoginBackend, Secret,
    Steps,
};
use connection::{BindCredentials, DirectoryTransport};
use pool::{DirectoryPool, DirectorySession, Searcher};
use queries::QueryDecider;
use repeated_binds::BindGates;
use user::DirectoryUser;

struct LdapBackend(Arc<LdapDirectory>);

struct LdapDirectory {
    config: LdapConfig,
    pool: DirectoryPool,
    gates: BindGates,
    search_account: Option<BindCredentials>,
    query_account: Option<BindCredentials>,
}

pub(crate) fn open(
    config: &LdapConfig,
    setup: &BackendSetup,
) -> Result<Arc<dyn LoginBackend>, String> {
    let tls = config
        .has_tls()
        .then(|| setup.tls(&config.tls))
        .transpose()?;
    Ok(Arc::new(LdapBackend::new(config, tls)))
}

/// For fuzzing: whether these bytes are a message.
#[doc(hidden)]
pub fn is_ldap_message(bytes: &[u8]) -> bool {
    dn::ComparableDn::of(&String::from_utf8_lossy(bytes));
    connection::decode(bytes).is_some()
}

impl LdapBackend {
    fn new(config: &LdapConfig, tls: Option<Arc<rustls::ClientConfig>>) -> LdapBackend {
        let transport = DirectoryTransport {
            tls,
            server_name: config.tls.server_name.clone(),
            // The failure of a server with TLS must not send passwords to another in clear text.
            start_tls: config.has_tls(),
            timeout: Duration::from_millis(config.timeout_ms),
        };
        let servers = config.servers.iter();
        let servers = servers.map(|it| (it.to_string(), (**it).clone())).collect();
        let idle_max = Duration::from_millis(config.idle_ms);
        let gates = BindGates::default();
        let account = |dn: &Option<String>, password: &Option<StorePassword>| {
            let password = Secret::new(password.as_ref()?.0.as_bytes());
            let credentials = BindCredentials::new(LdapDn::trusted(dn.clone()?), &password)?;
            Some(gates.guarded(credentials))
        };
        let search_account = account(&config.search_dn, &config.search_password);
        let query_account = account(&config.query_dn, &config.query_password);
        LdapBackend(Arc::new(LdapDirectory {
            config: config.clone(),
            pool: DirectoryPool::new(servers, transport, config.connections, idle_max),
            query_account: query_account.or(search_account.clone()),
            search_account,
            gates,
        }))
    }

    async fn account(
        &self,
        user: DirectoryUser,
        attempt: &LoginAttempt,
        session: &mut DirectorySession<'_>,
    ) -> Result<Account, BackendFailure> {
        let name = user.name.clone();
        let (tags, rights) = match self.0.config.has_queries() {
            true => queries::rights(&self.0, user, attempt, session).await?,
            false => groups::rights(&self.0, &user, session).await?,
        };
        Ok(Account {
            name,
            tags,
            rights,
            expires: None,
        })
    }
}

impl LoginBackend for LdapBackend {
    fn authenticate<'a>(
        &'a self,
        attempt: &'a LoginAttempt,
        password: &'a Secret,
        steps: &'a Steps,
    ) -> Answering<'a, Account> {
        Box::pin(async move {
            let session = &mut self.0.pool.session(steps);
            let user = self.0.log_in(&attempt.name, password, session).await?;
            self.account(user, attempt, session).await
        })
    }

    fn authorize<'a>(
        &'a self,
        name: &'a str,
        attempt: &'a LoginAttempt,
        steps: &'a Steps,
    ) -> Answering<'a, Account> {
        Box::pin(async move {
            let session = &mut self.0.pool.session(steps);
            let user = match (self.0.config.query_account(), &attempt.password) {
                (QueryAccount::User, Some(password)) => {
                    self.0.log_in(name, password, session).await?
                }
                _ => self.0.look_up(name, session).await?,
            };
            // With queries, RabbitMQ leaves that to them.
            if !user.has_entry && attempt.password.is_none() && !self.0.config.has_queries() {
                let why = format!("there is no entry {}", user.dn);
                return Err(BackendFailure::Refused(why));
            }
            // Who has proved the name has decided its spelling.
            let name = name.to_owned();
            self.account(DirectoryUser { name, ..user }, attempt, session)
                .await
        })
    }

    fn import_decider(&self, _: &str, _: IpAddr, state: &[u8]) -> Option<Arc<dyn Decider>> {
        Some(Arc::new(QueryDecider::decode(&self.0, state).ok()?))
    }
}

impl LdapDirectory {
    /// Who reads groups and evaluates queries. `user` is `None` for a login without a password.
    fn reader<'a>(
        &'a self,
        user: Option<&'a BindCredentials>,
    ) -> Result<Searcher<'a>, BackendFailure> {
        let searcher = match self.config.query_account() {
            QueryAccount::Anonymous => Some(Searcher::Anonymous),
            QueryAccount::Service => self.query_account.as_ref().map(Searcher::Service),
            QueryAccount::User => user.map(Searcher::User),
        };
        let why = "a login without a password needs an account for queries: logins.ldap.query_dn";
        searcher.ok_or_else(|| BackendFailure::Refused(why.into()))
    }
}
