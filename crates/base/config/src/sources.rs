//! Where a configuration comes from. It can be read again while the server runs.

use std::path::{Path, PathBuf};

use super::effective::written_keys;
use super::foreign::rocketmq::{self, RocketmqLaunch};
use super::foreign::{activemq, rabbitmq};
use super::user::USER_VARIABLES;
use super::{
    ConfigError, ConfigOverride, ENV_PREFIX, LimitsConfig, LogConfig, RabbitmqNode, ServerConfig,
};

/// What [`ServerConfig::load`] was given.
#[derive(Clone, PartialEq, Debug)]
pub struct ConfigSources {
    node: Option<RabbitmqNode>,
    launch: Option<RocketmqLaunch>,
    file: Option<PathBuf>,
    pub(super) environment: Vec<(String, String)>,
    pub(super) flags: Vec<ConfigOverride>,
}

impl ServerConfig {
    /// Reads the file (the given one, or `troika.toml` if it exists), the environment and the
    /// flags.
    pub fn load(
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: impl IntoIterator<Item = ConfigOverride>,
    ) -> Result<ServerConfig, ConfigError> {
        ServerConfig::load_as(None, file, environment, flags)
    }

    /// Like [`ServerConfig::load`], with the defaults of `node` below all sources.
    pub fn load_as(
        node: Option<RabbitmqNode>,
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: impl IntoIterator<Item = ConfigOverride>,
    ) -> Result<ServerConfig, ConfigError> {
        ServerConfig::load_with(node, None, file, environment, flags)
    }

    /// Like [`ServerConfig::load`], with the defaults of `launch` below all sources. It does not look for
    /// `troika.toml`: RocketMQ's two servers start in one directory, and cannot share a file.
    pub fn load_as_rocketmq(
        launch: RocketmqLaunch,
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: impl IntoIterator<Item = ConfigOverride>,
    ) -> Result<ServerConfig, ConfigError> {
        ServerConfig::load_with(None, Some(launch), file, environment, flags)
    }

    fn load_with(
        node: Option<RabbitmqNode>,
        launch: Option<RocketmqLaunch>,
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: impl IntoIterator<Item = ConfigOverride>,
    ) -> Result<ServerConfig, ConfigError> {
        let environment = environment.into_iter();
        let sources = ConfigSources {
            node,
            launch,
            file: file.map(Path::to_owned),
            environment: environment
                .filter(|(name, _)| {
                    name.starts_with(ENV_PREFIX)
                        || name == super::TRUST_VARIABLE
                        || name.starts_with(rabbitmq::VARIABLE_PREFIX)
                        || crate::image::reads(name)
                        || USER_VARIABLES.contains(&name.as_str())
                })
                .collect(),
            flags: flags.into_iter().collect(),
        };
        let config = ServerConfig::read(&sources)?;
        Ok(ServerConfig {
            sources: Some(Box::new(sources)),
            ..config
        })
    }

    /// Reads the file again, with the environment and flags of the start.
    pub fn read_again(&self) -> Result<ServerConfig, ConfigError> {
        match &self.sources {
            Some(sources) => Ok(ServerConfig::read(sources)?.in_form_of(self)),
            None => Ok(self.clone()),
        }
    }

    fn read(sources: &ConfigSources) -> Result<ServerConfig, ConfigError> {
        let file = sources.file.as_deref();
        let path = file.unwrap_or(Path::new("troika.toml"));
        // XML and properties have encodings of their own, and are read again.
        let decode = |bytes: Vec<u8>| match rocketmq::decode(&bytes) {
            Ok(text) if rocketmq::is_properties(path, &text) => Ok(text),
            _ if activemq::is_xml(&bytes) => Ok("<".to_owned()),
            _ => crate::text_file::decode(&bytes),
        };
        let launch = sources.launch.as_ref();
        let bytes = match (launch, file) {
            (Some(_), None) => Err(std::io::ErrorKind::NotFound.into()),
            _ => std::fs::read(path),
        };
        let (text, file) = match bytes.and_then(decode) {
            Ok(text) => (text, Some(path.to_owned())),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound && file.is_none() => {
                (String::new(), None)
            }
            Err(source) => {
                return Err(ConfigError::Unreadable {
                    path: path.into(),
                    source,
                });
            }
        };
        let (node, environment) = (sources.node.as_ref(), sources.environment.clone());
        let config = ServerConfig::merge(node, launch, path, &text, environment, &sources.flags);
        let config = config.map_err(|error| error.with_options(&sources.flags))?;
        Ok(ServerConfig {
            file,
            file_keys: written_keys(&text),
            ..config
        })
    }

    /// This configuration with those settings of a new one that can change at run time.
    pub fn with_changeable(&self, new: &ServerConfig) -> ServerConfig {
        let own = self.with_own_changeable(new);
        let is_taken = |key: &&&str| key.starts_with("access.") || key.starts_with("bridges.");
        let pinned = own.file_keys.iter().filter(|key| !is_taken(key));
        ServerConfig {
            file_keys: new
                .file_keys
                .iter()
                .filter(is_taken)
                .chain(pinned)
                .copied()
                .collect(),
            access: new.access.clone(),
            trust_sources: new.trust_sources.clone(),
            bridges: new.bridges.clone(),
            users: new.users.clone(),
            vhosts: new.vhosts.clone(),
            ..own
        }
    }

    /// Like [`ServerConfig::with_changeable`], without the settings that the members of a cluster share.
    pub fn with_own_changeable(&self, new: &ServerConfig) -> ServerConfig {
        const CHANGEABLE: [&str; 6] = [
            "log.level",
            "limits.connections",
            "limits.unauthenticated_connections",
            "limits.memory_bytes",
            "limits.memory_percent",
            "limits.disk_free_bytes",
        ];
        let is_changeable = |key: &str| CHANGEABLE.contains(&key) || key.starts_with("logins.");
        let changed = new.file_keys.iter().filter(|key| is_changeable(key));
        let pinned = self.file_keys.iter().filter(|key| !is_changeable(key));
        ServerConfig {
            file_keys: changed.chain(pinned).copied().collect(),
            logins: new.logins.clone(),
            log: LogConfig {
                level: new.log.level.clone(),
                ..self.log.clone()
            },
            limits: LimitsConfig {
                connections: new.limits.connections,
                unauthenticated_connections: new.limits.unauthenticated_connections,
                memory_bytes: new.limits.memory_bytes,
                memory_percent: new.limits.memory_percent,
                disk_free_bytes: new.limits.disk_free_bytes,
                ..self.limits.clone()
            },
            ..self.clone()
        }
    }

    /// The sections, and keys outside of sections, that differ.
    pub fn differing_sections(&self, other: &ServerConfig) -> Vec<&'static str> {
        let ServerConfig {
            file: _,
            sources: _,
            file_keys: _,
            warnings: _,
            foreign: _,
            trust_sources: _,
            image: _,
            data_dir,
            standby,
            io_threads,
            cluster,
            joinable,
            listeners,
            tls,
            http,
            access,
            logins,
            broker,
            amqp,
            openwire,
            jolokia,
            stomp,
            mqtt,
            stream,
            activemq,
            rocketmq,
            replication,
            bridges,
            limits,
            compaction,
            scrub,
            timeline,
            retention,
            log,
            users,
            vhosts,
            definitions,
            rabbitmq,
        } = self;
        let sections = [
            ("data_dir", *data_dir == other.data_dir),
            ("standby", *standby == other.standby),
            ("io_threads", *io_threads == other.io_threads),
            (
                "cluster",
                *cluster == other.cluster && *joinable == other.joinable,
            ),
            ("listeners", *listeners == other.listeners),
            ("tls", *tls == other.tls),
            ("http", *http == other.http),
            ("access", *access == other.access),
            ("logins", *logins == other.logins),
            ("broker", *broker == other.broker),
            ("amqp", *amqp == other.amqp),
            ("openwire", *openwire == other.openwire),
            ("jolokia", *jolokia == other.jolokia),
            ("stomp", *stomp == other.stomp),
            ("mqtt", *mqtt == other.mqtt),
            ("stream", *stream == other.stream),
            ("activemq", *activemq == other.activemq),
            ("rocketmq", *rocketmq == other.rocketmq),
            ("replication", *replication == other.replication),
            ("bridges", *bridges == other.bridges),
            ("limits", *limits == other.limits),
            ("compaction", *compaction == other.compaction),
            ("scrub", *scrub == other.scrub),
            ("timeline", *timeline == other.timeline),
            ("retention", *retention == other.retention),
            ("log", *log == other.log),
            ("users", *users == other.users),
            ("vhosts", *vhosts == other.vhosts),
            ("definitions", *definitions == other.definitions),
            ("rabbitmq", *rabbitmq == other.rabbitmq),
        ];
        let different = sections.into_iter().filter(|(_, is_same)| !is_same);
        different.map(|(name, _)| name).collect()
    }
}
