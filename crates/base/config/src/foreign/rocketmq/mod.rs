//! RocketMQ's `broker.conf`, `broker-a.properties` and `namesrv.conf`, which are Java properties.
//!
//! - `file`: recognises and reads a file.
//! - `translator`: our setting for each key. `promises`: the keys for security and replication. `ignored`: the keys
//!   that have no setting, which `fields.txt` lists, and those that RocketMQ does not have.
//! - `access`: the keys of both ACLs.
//! - `replication`: the keys of masters and slaves. `elections`: those of DLedger and controllers.
//! - `tls`: Java's properties for TLS. `operation`: the keys for pulls and metrics.
//! - `cluster`: the nodes of one cluster for the files of masters and slaves.
//! - `launch`: the defaults of `troika mqbroker` and `troika mqnamesrv`. `printed`: their option `-p`.
//! - `proxy_file`: `rmq-proxy.json`. `lenient_json`: its syntax.
//! - `store`: keeps our data apart from RocketMQ's.
//!
//! `unreadable` has RocketMQ's rule for a value that it cannot parse. Caveat: that includes a value with a trailing
//! blank, which is removed here.

mod access;
mod cluster;
mod elections;
mod file;
mod ignored;
mod launch;
mod lenient_json;
mod operation;
mod printed;
mod promises;
mod proxy_file;
mod replication;
mod store;
#[cfg(test)]
mod tests;
mod tls;
mod translator;
mod unreadable;

use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::TranslatedSettings;
use super::activemq::XmlSurroundings;
use crate::other_data::OtherBroker;
use crate::{ConfigError, ForeignSettings};
use file::BrokerConfFile;

pub use cluster::ImportedCluster;
pub use elections::controller_port;
pub use file::find;
pub(crate) use file::{decode, is_properties};
pub use ignored::proxy_key_outcome;
pub use launch::{
    NAME_SERVERS_OPTION, PROXY_COMMAND, RocketmqLaunch, default_name_servers, installed_file,
    name_servers, state_folder,
};
pub use printed::properties;
pub use proxy_file::{InnerCredentials, ProxyCertificate, ProxyFile, ProxyOptions};
pub use store::claim_store;
pub(crate) use store::{COMMIT_LOG_KEY, check_data_dir};

/// Which of RocketMQ's two servers a file or a process is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RocketmqPart {
    Broker,
    NameServer,
}

/// What Troika's own settings have decided. A file means less with each of these.
#[derive(Clone, Copy, Default)]
pub(crate) struct SettingsAboveConf {
    /// `cluster.nodes` has three or more.
    is_replicated: bool,
    has_nodes: bool,
    has_cluster_or_standby: bool,
    has_users: bool,
    /// Whether `access.anonymous_networks` has any. `None`: it is not set.
    has_anonymous: Option<bool>,
    has_bind: bool,
    has_advertised_host: bool,
    /// `access.trust` has a network.
    has_trust: bool,
    /// The image opens the ports by itself, and looks for a volume.
    is_in_image: bool,
    /// See [`RocketmqLaunch::proxy_needs_credentials`].
    proxy_needs_credentials: bool,
    /// See [`ProxyOptions::needs_permissions`].
    proxy_needs_permissions: bool,
}

impl SettingsAboveConf {
    /// `has_user`: the environment names one.
    fn of(table: &Table, has_user: bool, is_in_image: bool) -> SettingsAboveConf {
        let get = |section: &str, key: &str| table.get(section)?.get(key);
        let length = |value: &Value| match value {
            Value::String(text) => text.split(',').filter(|it| !it.trim().is_empty()).count(),
            list => list.as_array().map_or(0, Vec::len),
        };
        SettingsAboveConf {
            is_replicated: get("cluster", "nodes").is_some_and(|nodes| length(nodes) >= 3),
            has_cluster_or_standby: table.contains_key("cluster")
                || table.get("standby") == Some(&Value::Boolean(true)),
            has_nodes: get("cluster", "nodes").is_some(),
            has_users: has_user || crate::logins::has_users(table),
            has_anonymous: get("access", "anonymous_networks").map(|it| length(it) > 0),
            has_bind: get("listeners", "bind")
                .or(get("listeners", "bind_of"))
                .is_some(),
            has_advertised_host: get("broker", "advertised_host").is_some(),
            has_trust: get("access", "trust").is_some_and(|it| length(it) > 0),
            is_in_image,
            proxy_needs_credentials: false,
            proxy_needs_permissions: false,
        }
    }
}

impl ForeignSettings {
    /// Replaces `rocketmq.file` by what the file says, and returns the warnings. `has_user`: the environment names
    /// one.
    pub(crate) fn apply_rocketmq(
        &mut self,
        table: &mut Table,
        launch: Option<&RocketmqLaunch>,
        has_user: bool,
    ) -> Result<Vec<String>, ConfigError> {
        let section = table.get_mut("rocketmq").and_then(Value::as_table_mut);
        let named = section.and_then(|section| section.remove("file"));
        let named = named.as_ref().and_then(Value::as_str).map(PathBuf::from);
        let file = launch.and_then(|it| it.file.clone()).or(named);
        // As in RocketMQ, the proxy's file comes before Java's properties.
        if let Some(certificate) = launch.and_then(|it| it.proxy.certificate.as_ref()) {
            self.apply(certificate.settings(), table)?;
        }
        if launch.is_some() || file.is_some() {
            let part = launch.map_or(RocketmqPart::Broker, |it| it.part);
            self.apply(
                tls::translate_options(part, file.as_deref(), XmlSurroundings::REAL),
                table,
            )?;
        }
        let Some(file) = file else {
            self.find_rocketmq_data(table, launch, None);
            return Ok(Vec::new());
        };
        let above = SettingsAboveConf {
            proxy_needs_credentials: launch.is_some_and(|it| it.proxy_needs_credentials),
            proxy_needs_permissions: launch.is_some_and(|it| it.proxy.needs_permissions),
            ..SettingsAboveConf::of(table, has_user, self.is_in_image)
        };
        let mut found = translate(&file, launch.map(|it| it.part), above)?;
        found.check()?;
        let in_store = found.get("data_dir").and_then(Value::as_str);
        self.find_rocketmq_data(table, launch, in_store.map(Path::new));
        let warnings = std::mem::take(&mut found.warnings);
        self.rocketmq_file = Some(file);
        let is_of_file = |key: &&str| found.get(key).is_some() && !crate::keys::is_set(table, key);
        self.relaxed_checks = access::RELAXING_KEYS
            .into_iter()
            .filter(is_of_file)
            .collect();
        self.apply(found, table)?;
        Ok(warnings)
    }

    /// Looks into the store that RocketMQ's broker would use. `in_store` is our directory in `storePathRootDir`.
    fn find_rocketmq_data(
        &mut self,
        table: &Table,
        launch: Option<&RocketmqLaunch>,
        in_store: Option<&Path>,
    ) {
        if table.contains_key("data_dir") || self.is_in_image {
            return;
        }
        let broker = launch.filter(|it| it.part == RocketmqPart::Broker);
        let usual = || Some(Path::new(&broker.and(std::env::var_os("HOME"))?).join("store"));
        let store = in_store.and_then(Path::parent).map(PathBuf::from);
        let found = store.or_else(usual);
        let found = found.and_then(|store| OtherBroker::Rocketmq.data_in(&store));
        self.other_data.extend(found);
    }
}

/// Without `part`, the file's name and keys decide.
pub(crate) fn translate(
    path: &Path,
    part: Option<RocketmqPart>,
    above: SettingsAboveConf,
) -> Result<TranslatedSettings, ConfigError> {
    let file = BrokerConfFile::read(path)?;
    let part = part.unwrap_or_else(|| file.part());
    Ok(translator::translate(file, part, above))
}

/// Translates the content of a broker's file. It reads no file.
pub fn translate_bytes(path: &Path, bytes: &[u8]) -> Result<TranslatedSettings, ConfigError> {
    let (file, above) = (
        BrokerConfFile::parse(path, bytes)?,
        SettingsAboveConf::default(),
    );
    Ok(translator::translate(file, RocketmqPart::Broker, above))
}
