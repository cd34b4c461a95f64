//! `[replication]`: RocketMQ's master and its slaves. The table belongs to one broker.
//!
//! Their links are those of a cluster. A slave gets all data, so without a secret the links admit only addresses from
//! which a client needs no credentials either.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use settings::{Setting, section};

use crate::rocketmq::is_host_and_port;
use crate::trust::with_remedy;
use crate::{
    ClusterConfig, ClusterListenAddress, ConfigError, ConfiguredRole, ListenHost, ListenerName,
    SecretKey, ServerConfig,
};

/// For a broker whose clients need credentials.
pub const NEEDS_SECRET: &str = "a slave copies all data, and the users with it: where clients need credentials, \
    master and slave need the same secret, in the file that TROIKA__REPLICATION__SECRET_FILE names; \
    `openssl rand -base64 32` prints one";

section! {
    pub struct ReplicationConfig {
        /// The broker begins as `async_master`, `sync_master` or `slave`, and after a take-over its data directory
        /// decides. The key cannot be used with `[cluster]`.
        role: Option<ReplicationRole>;
        /// A slave registers under this broker id.
        id: Option<u32>, unset("1 for a slave");
        /// The broker replicates at this port.
        port: Option<u16>, unset("`listeners.remoting` + 1");
        /// A slave reaches its master's port for replication at this `HOST:PORT`.
        master: Option<String>, unset("from the name servers");
        /// A synchronous master waits this long for a slave. The default is below the 3 seconds that producers wait.
        timeout_ms: u32 = 2000, range(1..=120_000), unit("milliseconds");
        /// This file has the secret of a master and its slaves. With it, `access.trust` admits no broker.
        secret_file: Option<PathBuf>;
        /// Without a secret file, brokers in trusted networks prove that they know the SecretKey of this entry of
        /// `[[users]]`. That also holds for the members of a `cluster.group`.
        secret_user: Option<String>;
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ReplicationRole {
    AsyncMaster,
    SyncMaster,
    Slave,
}

impl Setting for ReplicationRole {}

impl ReplicationConfig {
    pub fn is_slave(&self) -> bool {
        self.role == Some(ReplicationRole::Slave)
    }

    /// The id in the file: 0 for a master.
    pub fn file_id(&self) -> u32 {
        self.id.unwrap_or(self.is_slave().into())
    }

    pub fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.into())
    }

    /// Whether the broker must not start without its port.
    pub fn needs_port(&self) -> bool {
        self.role != Some(ReplicationRole::AsyncMaster) || self.port.is_some()
    }
}

/// What the links of brokers without a secret file prove: their public name, with the SecretKey that they share.
pub(crate) fn secret_of_links(name: String, shared: Option<&SecretKey>) -> SecretKey {
    match shared {
        Some(SecretKey(secret)) => SecretKey(format!("{name} with {secret}")),
        None => SecretKey(name),
    }
}

impl ServerConfig {
    /// The section `[cluster]` that stands for the links of a master or slave. `name` is the one that it has among
    /// them, if any. The error says why it can have no links.
    pub fn replication_links(&self, name: Option<&str>) -> Result<ClusterConfig, String> {
        let (table, port) = (&self.replication, self.replication_port()?);
        if self.lacks_secret() && !self.has_white_partners() && self.secret_of_accounts().is_none()
        {
            return Err(NEEDS_SECRET.to_owned());
        }
        let host = match self.listeners.hosts(ListenerName::Remoting) {
            [ListenHost::Address(ip)] if ip.is_unspecified() => None,
            [own @ ListenHost::Address(_)] => Some(own.clone()),
            hosts if hosts.iter().all(ListenHost::is_loopback) => {
                Some(ListenHost::Address(Ipv4Addr::LOCALHOST.into()))
            }
            [own] => Some(own.clone()),
            _ => None,
        };
        let unnamed = self.replication_name(Ipv4Addr::LOCALHOST.into())?;
        let (broker, usual) = (&self.broker, ClusterConfig::default());
        // It keeps brokers of different names apart, and nothing else.
        let public = format!("master and slaves of {} {}", broker.cluster, broker.name);
        let secret = secret_of_links(
            public,
            self.secret_of_brokers().or(self.secret_of_accounts()),
        );
        Ok(ClusterConfig {
            advertise: Some(name.unwrap_or(&unnamed).parse()?),
            cookie: table.secret_file.is_none().then_some(secret),
            secret_file: table.secret_file.clone().unwrap_or_default(),
            role: match table.is_slave() {
                true => ConfiguredRole::Learner,
                false => ConfiguredRole::Voter,
            },
            // A silent link ends after twice this time.
            election_timeout_ms: usual.election_timeout_ms.max(table.timeout_ms / 2),
            listen: host.map(|host| ClusterListenAddress {
                host,
                port: Some(port),
            }),
            ..usual
        })
    }

    /// The address at which other brokers reach this one, if they see its connections come from `source`.
    pub fn replication_name(&self, source: IpAddr) -> Result<String, String> {
        let bound = match self.listeners.hosts(ListenerName::Remoting) {
            [ListenHost::Address(ip)] if !ip.is_unspecified() => Some(*ip),
            _ => None,
        };
        let ip = self.broker.advertised_host.or(bound).unwrap_or(source);
        Ok(SocketAddr::new(ip, self.replication_port()?).to_string())
    }

    fn replication_port(&self) -> Result<u16, String> {
        let beside = Some(self.listeners.remoting).filter(|port| *port != 0);
        let port = (self.replication.port).or(beside.and_then(|port| port.checked_add(1)));
        let port = port.filter(|port| *port != 0).ok_or(
            "master and slave need a fixed port: see replication.port and listeners.remoting",
        )?;
        match self.listeners.open().find(|(_, other)| *other == port) {
            Some((name, _)) => Err(format!(
                "listeners.{name} and replication.port are both {port}"
            )),
            None => Ok(port),
        }
    }

    /// The SecretKey of `replication.secret_user`.
    pub fn secret_of_brokers(&self) -> Option<&SecretKey> {
        let name = self.replication.secret_user.as_ref()?;
        let user = self.users.iter().find(|user| user.name == *name)?;
        user.secret_key.as_ref()
    }

    /// What a master and its slaves prove if nothing else lets them trust each other: the SecretKey of the first
    /// administrator in `plain_acl.yml`. RocketMQ tells that account all others. It has no right to other users.
    pub fn secret_of_accounts(&self) -> Option<&SecretKey> {
        let is_needed = self.lacks_secret()
            && self.plain_acl.white_list().is_empty()
            && self.has_only_accounts();
        self.plain_acl.admin_secrets().next().filter(|_| is_needed)
    }

    fn has_only_accounts(&self) -> bool {
        self.users.is_empty() && self.definitions.file.is_none()
    }

    /// Whether clients need credentials, and a master or slave would prove none.
    fn lacks_secret(&self) -> bool {
        self.demands_credentials()
            && self.replication.secret_file.is_none()
            && self.secret_of_brokers().is_none()
    }

    /// Whether a master or slave needs no secret at an address of the global white list. RocketMQ tells such an
    /// address all accounts. It has no right to other users.
    fn has_white_partners(&self) -> bool {
        !self.plain_acl.white_list().is_empty() && self.has_only_accounts()
    }

    /// Whether a master or slave at this address needs no secret, although clients need credentials.
    pub fn is_white_partner(&self, ip: IpAddr) -> bool {
        self.has_white_partners() && self.plain_acl.is_white(ip)
    }

    pub(crate) fn demands_credentials(&self) -> bool {
        self.has_own_users()
            || !self.access.default_users
            || self.definitions.file.is_some()
            || (self.access.anonymous_networks.as_ref()).is_some_and(Vec::is_empty)
    }

    /// Whether a broker at this address may be the master or a slave of this one. The error is for both operators.
    pub fn admit_partner(&self, ip: IpAddr) -> Result<(), String> {
        let (ip, trust) = (ip.to_canonical(), self.trust());
        let (name, port) = (&self.broker.name, self.listeners.remoting);
        let refusal = format!("the broker {name} with port {port} does not replicate with {ip}");
        if self.lacks_secret() && self.has_white_partners() && !self.is_white_partner(ip) {
            return Err(format!(
                "{refusal}; add that address to globalWhiteRemoteAddresses of both brokers, and restart them"
            ));
        }
        if self.replication.secret_file.is_some() || ip.is_loopback() || trust.contains(ip) {
            return Ok(());
        }
        Err(with_remedy(&refusal, trust.remedy_for(ip).as_deref()))
    }

    pub(super) fn check_replication(&self) -> Result<(), ConfigError> {
        self.replication_fault()
            .map_or(Ok(()), |text| Err(ConfigError::Value(text)))
    }

    fn replication_fault(&self) -> Option<String> {
        let table = &self.replication;
        let fault = match table.role {
            _ if table.secret_user.is_some() && self.secret_of_brokers().is_none() => {
                "replication.secret_user must name an entry of [[users]] that has a secret_key, or TROIKA_USER with \
                 TROIKA_SECRET_KEY"
            }
            _ if table
                .master
                .as_deref()
                .is_some_and(|it| !is_host_and_port(it)) =>
            {
                "replication.master needs a host and a port, such as \"node1:10912\""
            }
            _ if table.is_slave() != (table.file_id() != 0) => {
                "replication.id is above 0 for a slave, and only for one: see replication.role"
            }
            None if table.port.is_some() || table.master.is_some() => {
                "replication.port and replication.master need replication.role"
            }
            None => return None,
            Some(_) if self.cluster_section().is_some() => {
                "replication.role cannot be used with [cluster], whose nodes replicate by themselves"
            }
            Some(_) if self.standby => {
                "replication.role cannot be used with standby: a slave has its own data directory"
            }
            Some(_) if self.rocketmq.name_server_only => {
                "replication.role cannot be used with rocketmq.name_server_only: there is no broker"
            }
            Some(ReplicationRole::Slave)
                if table.master.is_none() && self.rocketmq.name_servers.is_empty() =>
            {
                "a slave cannot find its master: it needs name servers (namesrvAddr), or replication.master \
                 (haMasterAddress)"
            }
            Some(ReplicationRole::AsyncMaster) => return None,
            Some(_) => return self.replication_links(None).err(),
        };
        Some(fault.to_owned())
    }
}
