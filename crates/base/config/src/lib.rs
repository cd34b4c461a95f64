//! The configuration: one file, then environment variables, then flags. Later sources override
//! earlier ones. Below them all are the settings of another broker, which [`foreign`] translates.
//!
//! An unknown key is an error in every source: a misspelt limit that is silently ignored would be
//! noticed only when it is needed.
//!
//! Each key is declared once, in a [`section!`] below [`ServerConfig`]. The protocols' sections are in [`settings`].

pub mod activemq;
mod affiliation;
mod apache_retention;
pub mod authorities;
mod bridges;
mod broker_names;
mod cluster;
mod definitions;
mod discovery;
mod effective;
mod error;
mod flags;
pub mod foreign;
mod group;
mod http;
mod image;
mod io_threads;
mod jolokia;
mod keys;
mod limits;
mod listeners;
mod login_demand;
pub mod logins;
mod mistake;
mod other_data;
pub mod password;
mod password_rule;
pub mod plain_acl;
pub mod plugins;
pub mod private_file;
mod rabbitmq_node;
mod rabbitmq_plugins;
mod replication;
mod secret_files;
mod shared;
mod shared_store;
mod sources;
pub mod spelling;
pub mod text_file;
mod timeline;
mod tls;
pub mod trust;
pub mod used_settings;
mod user;
mod vhost;

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use settings::{Kind, Setting, list, openwire, rocketmq, section};
use toml::{Table, Value};

pub use bridges::{BridgesConfig, BridgesTlsConfig, PeerPattern, is_host_name};
pub use broker_names::BrokerConfig;
pub use cluster::{CLUSTER_PORT, ClusterConfig, ClusterListenAddress, ConfiguredRole, NodeAddress};
pub use definitions::DefinitionsConfig;
pub use discovery::DiscoveryRule;
pub use effective::EffectiveSetting;
pub use error::{ConfigError, ConfigOrigin};
pub use flags::ConfigOverride;
pub use foreign::rabbitmq::{RabbitmqConfig, WEB_ACCESS};
pub use group::GROUP_NEEDS_SECRET;
pub use http::{HttpConfig, HttpFeature, UrlPath};
pub use image::{IMAGE_VARIABLE, ImageData};
pub use jolokia::{JolokiaConfig, MbeanRuleConfig};
pub use limits::LimitsConfig;
pub use listeners::{
    ConfiguredDialect, FurtherPort, ListenHost, ListenerName, ListenerSpec, ListenersConfig,
    OptionalPort, TlsMode, TransportOpening,
};
pub use mistake::toml_mistake;
pub use password_rule::PasswordRule;
pub use rabbitmq_node::{RabbitmqNode, host_name};
pub use replication::{NEEDS_SECRET, ReplicationConfig, ReplicationRole};
pub use settings::{
    AmqpConfig, CertLoginFrom, CertLoginSanType, DelayLevels, InterceptorConfig, InterceptorMode,
    MqttConfig, NameServerTls, OpenwireConfig, RABBITMQ_VERSION, RocketmqConfig, StompConfig,
    StorePassword, StreamConfig, networks,
    rocketmq::{NAME_SERVERS_MAX, WhiteAddress, is_host_and_port},
};
pub use shared_store::{SharedStore, is_in_use};
pub use sources::ConfigSources;
pub use timeline::TimelineConfig;
pub use tls::{TlsCipher, TlsConfig, TlsVersion};
pub use user::{PasswordConfig, PermissionConfig, SecretKey, UserConfig};
pub use vhost::{DefaultQueueType, VhostConfig};

use crate::networks::Network;
use foreign::TranslatedSettings;
use foreign::activemq::XmlSurroundings;
use foreign::rocketmq::RocketmqLaunch;
use image::ContainerImage;
use keys::{check_keys, plain_value, set};
use mistake::without_value;
use other_data::{OtherBroker, OtherData};
use shared_store::XmlLaunch;
use trust::{TRUST_KEY, TRUST_VARIABLE, TrustSources, TrustedNetwork};

/// Every environment variable with this prefix is a key: `TROIKA__LISTENERS__AMQP=5673`.
pub const ENV_PREFIX: &str = "TROIKA__";

section! {
    /// All settings.
    pub struct ServerConfig {
        /// The server keeps its data in this directory, which only one server uses at a time.
        data_dir: DataDir;
        /// The server waits with closed ports while another one uses `data_dir`, and then
        /// [takes over](../operate/deploy.md#a-standby).
        standby: bool;
        /// The server creates its data directory even
        /// [beside the data of another broker](../operate/deploy.md#beside-the-data-of-another-broker).
        start_empty: bool;
        /// This many threads read and write the sockets of clients, and run their TLS.
        io_threads: Option<usize>, range(0..=64), unset("0 on up to 2 cores, else half the cores, at most 8");
        /// `None` for a single node.
        cluster: Option<ClusterConfig>;
        listeners: ListenersConfig;
        tls: TlsConfig;
        http: HttpConfig;
        access: AccessConfig, shared, reloaded;
        broker: BrokerConfig;
        amqp: AmqpConfig;
        openwire: OpenwireConfig;
        jolokia: JolokiaConfig;
        stomp: StompConfig;
        mqtt: MqttConfig;
        stream: StreamConfig;
        interceptors: InterceptorConfig;
        activemq: activemq::ActivemqConfig, shared;
        rocketmq: RocketmqConfig, shared;
        plain_acl: plain_acl::PlainAclConfig, reloaded;
        replication: ReplicationConfig;
        bridges: BridgesConfig, shared, reloaded;
        limits: LimitsConfig;
        compaction: CompactionConfig;
        scrub: ScrubConfig;
        timeline: TimelineConfig;
        retention: RetentionConfig, shared;
        log: LogConfig;
        /// Each entry of `[[users]]` defines a user for all protocols.
        #[serde(skip_serializing)]
        users: Vec<UserConfig>, file_only, entries(user::RawUserConfig::keys), shared, reloaded;
        /// Each entry of `[[vhosts]]` defines a virtual host.
        #[serde(skip_serializing)]
        vhosts: Vec<VhostConfig>, file_only, entries(VhostConfig::keys), shared, reloaded;
        definitions: DefinitionsConfig;
        rabbitmq: RabbitmqConfig;
        logins: logins::LoginsConfig, reloaded;
    }
    computed {
        /// The file that was read, if there was one.
        file: Option<PathBuf>;
        /// What [`ServerConfig::load`] was given; `None` for a configuration made by a program.
        sources: Option<Box<ConfigSources>>;
        /// The keys in the file.
        file_keys: Vec<&'static str>;
        /// What the operator should change, although it works.
        warnings: Vec<String>;
        /// What was taken from the settings of another broker.
        foreign: ForeignSettings;
        trust_sources: TrustSources;
        /// `None` outside the container image.
        image: Option<ImageData>;
        /// The content of the Erlang cookie, if the server has left root and cannot read the file any more.
        kept_cookie: Option<SecretKey>;
        /// The section `[cluster]` of a single node that can join another, or be joined.
        joinable: Option<ClusterConfig>;
        /// The option `--forget-settings`: see [`used_settings`].
        forgets_settings: bool;
    }
}

/// What operators are told about the settings of another broker.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ForeignSettings {
    pub keys: Vec<foreign::TranslatedKey>,
    /// The key `activemq.file`. Unlike the rest of its table, it belongs to one node.
    pub activemq_file: Option<PathBuf>,
    /// The same for `rocketmq.file`.
    pub rocketmq_file: Option<PathBuf>,
    /// The first of RabbitMQ's files that was read.
    rabbitmq_file: Option<PathBuf>,
    /// The data of the brokers whose place this server takes.
    other_data: Vec<OtherData>,
    /// `None` unless the data directory is in a store of ActiveMQ.
    pub activemq_store: Option<SharedStore>,
    /// The store that `activemq_file` names, whether or not the server uses it.
    named_store: Option<foreign::activemq::XmlStore>,
    /// Our keys, each with the place of the foreign one.
    places: Vec<(&'static str, String)>,
    /// See [`TranslatedSettings::bound`].
    bound: Vec<ListenerName>,
    /// See [`TranslatedSettings::store_folders`].
    store_folders: Vec<(&'static str, PathBuf)>,
    /// Empty unless the server is in place of RabbitMQ, and has a list of plugins.
    plugin_list: plugins::PluginList,
    /// See [`ServerConfig::console_users_of_image`].
    console_users: Vec<String>,
    /// See [`ServerConfig::checks_relaxed_by_file`].
    relaxed_checks: Vec<&'static str>,
    /// The image chooses the ports and the data directory by itself.
    is_in_image: bool,
}

/// The data directory, relative to the working directory.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(transparent)]
pub struct DataDir(pub PathBuf);

impl Setting for DataDir {}

impl Default for DataDir {
    fn default() -> DataDir {
        DataDir("troika-data".into())
    }
}

section! {
    /// Which clients need no credentials, and from where users may log in.
    pub struct AccessConfig {
        /// The server is as open as the original broker to these networks, or to all private ones with `private`.
        /// `TROIKA_TRUST` and `--trust` also set this key.
        #[serde(with = "list", skip_serializing_if = "Vec::is_empty")]
        trust: Vec<TrustedNetwork>, kind(Kind::NETWORKS);
        /// OpenWire, STOMP, AMQP 1.0, MQTT and RocketMQ clients from these networks need no credentials.
        #[serde(with = "list::optional")]
        anonymous_networks: Option<Vec<Network>>, kind(Kind::NETWORKS), unset("loopback until a user is configured");
        /// The users `guest` and `admin` exist until a user is configured.
        default_users: bool = true;
        /// These users can log in from this machine only.
        #[serde(with = "list")]
        loopback_users: Vec<String>, kind(Kind::USERS);
        /// If `guest` or `admin` is listed here, its default password also works from other machines.
        #[serde(with = "list")]
        remote_users: Vec<String>, kind(Kind::USERS);
        /// A new password or secret key must be this long. A shorter password in the file only gets a warning.
        #[serde(skip_serializing_if = "Option::is_none")]
        password_min_length: Option<usize>, unit("bytes");
        /// A new password or secret key must match this regular expression. For a password in the file, a mismatch only
        /// gives a warning.
        #[serde(skip_serializing_if = "Option::is_none")]
        password_pattern: Option<String>;
        /// New passwords are stored with this hash: `argon2id`, or RabbitMQ's `pbkdf2`, `sha256`, `sha512` or `md5`.
        /// The last three are [fast to check and to guess](../operate/passwords.md#choose-the-hash).
        #[serde(skip_serializing_if = "password::PasswordHashing::is_default")]
        password_hashing: password::PasswordHashing;
        /// OpenWire, STOMP, AMQP 1.0 and MQTT clients from all networks need no credentials. A written `false`
        /// [demands logins](../operate/access.md#demand-logins) in all protocols.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        activemq_anonymous: bool;
        /// Clients without credentials belong to this group of `activemq.authorization`.
        #[serde(skip_serializing_if = "Option::is_none")]
        activemq_anonymous_group: Option<String>, unset("`anonymous`");
    }
}

section! {
    /// Compaction of old log segments: live messages are copied, settled ones removed.
    pub struct CompactionConfig {
        /// The log takes [at most twice its live data plus this amount](../operate/sizing.md#disk). If a quarter of the
        /// disk is less, that applies instead.
        garbage_bytes_min: u64 = 1 << 30, unit("bytes");
        /// Compaction uses at most this disk bandwidth while it keeps up. Otherwise it takes what it needs.
        bytes_per_second: u64 = 32 << 20, range(1..), unit("bytes per second");
    }
}

section! {
    /// Reading the whole log in the background, to find damage.
    pub struct ScrubConfig {
        /// The server checks the log for damage at this rate, or never with 0.
        bytes_per_second: u64 = 4 << 20, unit("bytes per second");
        /// The server waits this long between two checks of the whole log.
        pause_seconds: u32 = 60, unit("seconds");
    }
}

section! {
    /// How long partitions keep records. 0 means no limit.
    pub struct RetentionConfig {
        /// A RocketMQ topic without `reserve.time` keeps its messages this long, within a
        /// [small margin](../internals/storage.md#retention). With 0, there is no limit. Unless you set
        /// this key, [unread messages and dead letters](../protocols/rocketmq.md#retention) stay while there is room.
        hours: u64 = 72, unit("hours");
        /// Each queue of a RocketMQ topic keeps this much, within a small margin. With 0, there is no limit.
        partition_bytes: u64, unit("bytes");
    }
    computed {
        /// A setting or RocketMQ's file asks for the default of `hours`. A cluster stores only the number, so the
        /// leader's own settings decide this.
        orders_default_hours: bool;
    }
}

/// Of the log.
pub const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// How the server prints its lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LogFormat {
    #[default]
    Text,
    Json,
}

impl Setting for LogFormat {}

section! {
    pub struct LogConfig {
        /// The server logs to standard error at this level: `off`, `error`, `warn`, `info`, `debug` or `trace`.
        level: String = "info".into(), reloaded;
        /// With `json` instead of `text`, each line that the server prints is a JSON object.
        format: LogFormat = LogFormat::Text;
        /// This file records who changed what. Without it, the server remembers only the last changes.
        audit_file: Option<PathBuf>;
    }
}

/// `TROIKA__LISTENERS__AMQP` sets `listeners.amqp`.
fn key_of_variable(name: &str) -> Option<String> {
    if name == TRUST_VARIABLE {
        return Some(TRUST_KEY.into());
    }
    let key = name.strip_prefix(ENV_PREFIX)?;
    Some(key.to_lowercase().replace("__", "."))
}

fn rabbitmq_file(table: &Table) -> Option<PathBuf> {
    Some(table.get("rabbitmq")?.get("file")?.as_str()?.into())
}

impl ForeignSettings {
    /// Adds to a configuration what it does not set itself.
    fn apply(
        &mut self,
        mut found: TranslatedSettings,
        table: &mut Table,
    ) -> Result<(), ConfigError> {
        found.check()?;
        found.note_overrides(table);
        found.fill(table);
        self.keys.extend(found.keys);
        self.bound.extend(found.bound);
        self.console_users.extend(found.console_users);
        self.store_folders.extend(found.store_folders);
        self.rabbitmq_file = self.rabbitmq_file.take().or(found.rabbitmq_file);
        let settings = found.settings.into_iter();
        self.places
            .extend(settings.map(|(key, _, place)| (key, place)));
        Ok(())
    }

    /// Adds to an error about a key of `[activemq]` where the XML first sets that key.
    fn with_place(&self, error: ConfigError) -> ConfigError {
        let ConfigError::Value(text) = &error else {
            return error;
        };
        let mut places = self.places.iter();
        let found = places.find(|(key, _)| key.starts_with("activemq.") && text.starts_with(key));
        match found {
            Some((_, place)) => {
                ConfigError::Value(format!("{text}; this setting begins at {place}"))
            }
            None => error,
        }
    }

    /// Replaces `activemq.file` by what the file says. `has_user`: the environment names one.
    fn apply_activemq(&mut self, table: &mut Table, has_user: bool) -> Result<(), ConfigError> {
        let section = table.get_mut("activemq").and_then(Value::as_table_mut);
        let Some(Value::String(named)) = section.and_then(|section| section.remove("file")) else {
            return Ok(());
        };
        let file = foreign::activemq::find(Path::new(&named)).unwrap_or(named.into());
        let mut found = foreign::activemq::translate(&file, XmlSurroundings::REAL)?;
        let is_set = |key| table.get("access").is_some_and(|it| it.get(key).is_some());
        let is_closed = has_user || logins::has_users(table) || is_set("anonymous_networks");
        if is_closed || is_set("activemq_anonymous") {
            found.yield_to_own_access();
        }
        if let Some(own) = table.get("listeners").and_then(Value::as_table) {
            found.yield_to_own_addresses(own);
        }
        if has_user || logins::has_users(table) {
            found.yield_to_own_users(self.is_in_image);
        }
        if let Some(own) = table.get("tls").and_then(Value::as_table) {
            found.yield_to_own_tls(own);
        }
        found.yield_to_own_bridges(table);
        found.yield_to_own_cluster(table);
        self.activemq_file = Some(file);
        self.named_store = found.activemq_store.take();
        self.apply(found, table)
    }
}

impl ServerConfig {
    /// Like [`ServerConfig::load`], with the text of the file.
    pub fn parse(
        path: &Path,
        text: &str,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: impl IntoIterator<Item = ConfigOverride>,
    ) -> Result<ServerConfig, ConfigError> {
        let flags: Vec<ConfigOverride> = flags.into_iter().collect();
        let merged = ServerConfig::merge(None, None, path, text, environment, &flags);
        merged.map_err(|error| error.with_options(&flags))
    }

    fn merge(
        node: Option<&RabbitmqNode>,
        launch: Option<&RocketmqLaunch>,
        path: &Path,
        text: &str,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: &[ConfigOverride],
    ) -> Result<ServerConfig, ConfigError> {
        let mut table = Table::new();
        let foreign_key = match foreign::activemq::is_xml(text.as_bytes()) {
            true => Some("activemq.file"),
            false if foreign::rocketmq::is_properties(path, text) => Some("rocketmq.file"),
            false => foreign::rabbitmq::is_conf(path, text).then_some("rabbitmq.file"),
        };
        if let Some(key) = foreign_key {
            let file = path.to_string_lossy().into_owned();
            set(&mut table, key, file.into(), &ConfigOrigin::Flag)?;
        } else {
            table = toml::from_str(text).map_err(|error| ConfigError::Syntax {
                path: path.into(),
                message: toml_mistake(text, &error),
            })?;
        }
        let named_conf = rabbitmq_file(&table).filter(|file| file == path);
        let origin = ConfigOrigin::File(path.into());
        check_keys(&table, &origin)?;
        let mut environment: Vec<_> = environment.into_iter().collect();
        let in_files = image::read_variable_files(&mut environment);
        let named_user = UserConfig::of_environment(&environment)?;
        let mut variables: Vec<_> = environment
            .iter()
            .filter_map(|(name, value)| {
                let key = key_of_variable(name)?;
                Some((key, name.clone(), value))
            })
            .collect();
        variables.sort();
        for (key, name, value) in &variables {
            let origin = ConfigOrigin::Environment(name.clone());
            set(&mut table, key, plain_value(key, value), &origin)?;
        }
        for ConfigOverride { key, value } in flags {
            set(&mut table, key, value.clone(), &ConfigOrigin::Flag)?;
        }
        secret_files::read(&mut table, "")?;
        let conf = named_conf.or_else(|| rabbitmq_file(&table));
        let conf = conf.or_else(|| node.and_then(|_| RabbitmqNode::settings_folder()));
        let is_chosen = variables.iter().any(|(key, ..)| key == "data_dir")
            || flags.iter().any(|flag| flag.key == "data_dir");
        let own_ports = ListenerName::named_in(&table);
        let own_backends = logins::named_backends(&table);
        let mut image = ContainerImage::of(&environment, &table, is_chosen);
        let (mut unread, mut foreign) = (environment.clone(), ForeignSettings::default());
        if let Some(image) = &mut image {
            foreign.apply(in_files, &mut table)?;
            image.read_originals(
                &mut table,
                &mut unread,
                &mut foreign,
                launch,
                node.is_some(),
            )?;
        }
        unread.retain(|(name, _)| node.is_none_or(|node| !node.reads(name)));
        let is_image = table
            .get("rabbitmq")
            .is_some_and(|it| it.get("volume").is_some());
        let is_standby = table.get("standby") == Some(&Value::Boolean(true));
        let around = foreign::rabbitmq::ConfSurroundings {
            is_image,
            is_node: node.is_some(),
            has_nodes: keys::is_set(&table, "cluster.nodes"),
            has_links: table.contains_key("cluster") || (node.is_some() && !is_standby),
            ..Default::default()
        };
        let mut warnings = Vec::from_iter(tls::warnings(&table));
        let translation = foreign::rabbitmq::translate(conf.as_deref(), &unread, around)?;
        let mut trust_sources = TrustSources::of(&table);
        trust_sources.has_rabbitmq = node.is_some()
            || !translation.keys.is_empty()
            || conf.as_ref().is_some_and(|conf| conf.is_file());
        let source = rabbitmq_plugins::rabbitmq_source(conf.as_deref(), &environment);
        let source = source.filter(|_| !keys::is_set(&table, "activemq.file"));
        trust_sources.is_like_rabbitmq = source.is_some() || node.is_some();
        let source = source.or(node.map(|_| "rabbitmq-server".into()));
        let is_like_rabbitmq = source.is_some();
        let plugins = foreign::rabbitmq::EnabledPlugins::of(conf.as_deref(), &environment);
        if is_like_rabbitmq && plugins.is_listed() {
            let (listed, own_ports) = (plugins.clone(), own_ports.clone());
            foreign.plugin_list = plugins::PluginList {
                listed,
                own_ports,
                own_backends,
            };
        }
        let translation = match source {
            Some(place) => translation.with_rabbitmq_plugins(&table, &place),
            None => translation,
        };
        let node_variables = [&environment[..], &translation.node_variables].concat();
        if node.is_some() && image.is_none() {
            let folder = RabbitmqNode::database_folder(&environment, &translation.store_folders);
            let found = OtherBroker::Rabbitmq.data_in(&folder);
            warnings.extend(found.iter().map(ToString::to_string));
            foreign.other_data.extend(found);
        }
        foreign.apply(translation, &mut table)?;
        foreign.apply_activemq(&mut table, named_user.is_some())?;
        if let Some(image) = &mut image {
            trust_sources.has_only_console_users =
                image.add_console_users(&mut table, &mut foreign, named_user.is_some())?;
            image.restrict_console_users(&mut table);
        }
        warnings.extend(foreign.apply_rocketmq(&mut table, launch, named_user.is_some())?);
        let image = image.map(|image| {
            image.open_ports(&mut table, &foreign);
            image.place_data(&mut table, &environment, &foreign, launch)
        });
        let has_volume = image.as_ref().is_some_and(|it| it.is_for_rabbitmq);
        trust_sources.has_rabbitmq |= has_volume;
        trust_sources.is_like_rabbitmq |= has_volume;
        let open = launch.map(|launch| launch.fill(&mut table));
        let is_set = |key| table.get("cluster").is_some_and(|it| it.get(key).is_some());
        let (has_nodes, has_secret_file) = (is_set("nodes"), is_set("secret_file"));
        let cookie = discovery::complete(&mut table, node, node_variables)?;
        if let Some(node) = node {
            warnings.extend(node.fill(&mut table, is_image, &plugins));
        }
        match &image {
            Some(image) => foreign.share_volume(&table, image),
            None => {
                let launch = XmlLaunch::of(flags, foreign_key);
                warnings.extend(foreign.place_in_store(&mut table, launch));
            }
        }
        trust_sources.has_activemq = foreign.activemq_file.is_some();
        trust_sources.has_rocketmq = launch.is_some() || foreign.rocketmq_file.is_some();
        trust_sources.is_separate_proxy =
            launch.is_some_and(|it| it.command() == foreign::rocketmq::PROXY_COMMAND);
        let names_hours = keys::is_set(&table, "retention.hours");
        let has_bind = keys::is_set(&table, "listeners.bind");
        let open_defaults = logins::OpenDefaults::of(&table);
        let named_ports = ListenerName::named_in(&table);
        activemq::network_connectors::check_keys(&table)?;
        keys::check_ranges(&table).map_err(|error| foreign.with_place(error))?;
        let turned_off = ListenersConfig::take_turned_off(&mut table);
        let mut config: ServerConfig =
            Value::Table(table)
                .try_into()
                .map_err(|e: toml::de::Error| {
                    let text = without_value(e.to_string().trim_end());
                    ConfigError::Value(text.replace('\n', " "))
                })?;
        config.listeners.turned_off = turned_off;
        config.warnings = warnings;
        config.foreign = foreign;
        config.plain_acl = config.plain_acl.read()?;
        let of_accounts = config.plain_acl.content.warnings.iter();
        config.warnings.extend(of_accounts.cloned());
        config.trust_sources = trust_sources;
        config.note_demand_of_mqtt();
        config.choose_retention(names_hours);
        config.rabbitmq.file = conf;
        config.rabbitmq.is_in_its_place = is_like_rabbitmq;
        open_defaults.close(&mut config);
        if let Some(data) = &image {
            let notices = data.loss.iter().chain(&data.unused);
            config.warnings.extend(notices.cloned());
            config.foreign.other_data.clone_from(&data.other_data);
        }
        config.image = image;
        if let Some(user) = named_user {
            config.users.retain(|other| other.name != user.name);
            config.users.push(user);
        }
        if config.tls.certificate.is_some() {
            config.listeners.open_tls_ports();
        }
        if let Some(open) = open {
            config.listeners.keep_only(&open);
        }
        let has_certificate = config.tls.certificate.is_some();
        let closed = config
            .listeners
            .let_foreign_ports_yield(&own_ports, has_certificate);
        config.warnings.extend(closed);
        config.let_unasked_ports_yield(&named_ports, &plugins);
        if let Some(port) = launch.and_then(|it| it.console_port(&config.listeners)) {
            config.listeners.offer_console(port);
        }
        config.open_trusted_ports(has_bind, &named_ports);
        for port in config.broker.further_ports(config.listeners.remoting) {
            config.listeners.close_default_at(port);
            config
                .listeners
                .close_default_at(ListenersConfig::vip_beside(port));
        }
        if config.rocketmq.name_server_only {
            let is_unused = |name: ListenerName| {
                name == ListenerName::Grpc || name.is_of_mqtt() || name.is_of_streams()
            };
            config.listeners.close_defaults(is_unused);
        }
        let secret_of_brokers = config.secret_of_brokers().cloned();
        if let Some(cluster) = &mut config.cluster {
            config.listeners.close_default_at(cluster.listen_port());
            cluster.cookie = cookie
                .or(node.and_then(RabbitmqNode::cookie))
                .filter(|_| !has_secret_file)
                .or(cluster.secret_of_group(secret_of_brokers.as_ref()));
            if has_nodes && cluster.nodes.is_empty() {
                return Err(ConfigError::Value(cluster::NO_NODES.into()));
            }
        }
        config
            .check()
            .map_err(|error| config.foreign.with_place(error))?;
        config.warnings.extend(config.open_access_warning());
        config.warnings.extend(config.weak_password_warning());
        if let Some(cluster) = &config.cluster {
            let warnings = cluster.warnings(&config);
            config.warnings.extend(warnings);
        }
        let seeks = config.cluster.iter().any(ClusterConfig::seeks_at_start);
        Ok(if seeks { config } else { config.alone() })
    }

    /// The protocols that `access.activemq_anonymous` does not include, by their names in `gateway`.
    pub fn uninvited_protocols(&self) -> Vec<&'static str> {
        let all = [
            ("AMQP 1.0", self.amqp.activemq_anonymous),
            ("MQTT", self.mqtt.activemq_anonymous),
        ];
        let uninvited = all.into_iter().filter(|(_, is_invited)| !is_invited);
        uninvited.map(|(name, _)| name).collect()
    }

    /// The only web pages that may open a WebSocket for a protocol, by its name in `gateway`. Empty: any.
    pub fn allowed_origins(&self, protocol: &str) -> &[String] {
        match protocol == "MQTT" && !self.mqtt.allowed_origins.is_empty() {
            true => &self.mqtt.allowed_origins,
            false => &self.listeners.allowed_origins,
        }
    }

    fn open_access_warning(&self) -> Option<String> {
        let exposed = self.listeners.exposed();
        let has_mqtt = self.mqtt.activemq_anonymous && self.mqtt.allow_anonymous;
        let open = exposed.filter(|(name, _)| {
            name.is_of_activemq()
                || self.listeners.detects_protocol(*name)
                || has_mqtt && name.is_of_mqtt()
        });
        let ports = Vec::from_iter(open.map(|(name, port)| format!("{port} ({name})")));
        (self.access.activemq_anonymous && !ports.is_empty()).then(|| {
            format!(
                "clients on other machines need no password at port {}; an authentication \
                 plugin without anonymous access, or access.activemq_anonymous = false, ends that",
                ports.join(", ")
            )
        })
    }

    fn check(&self) -> Result<(), ConfigError> {
        let wrong = |text: String| Err(ConfigError::Value(text));
        self.users.iter().try_for_each(UserConfig::check)?;
        if let Some(user) = self.users.iter().find(|user| !user.has_credentials())
            && !self.tls.has_client_ca()
            && !self.logins.gives_stored_rights()
        {
            return wrong(format!(
                "user \"{}\" needs a password, password_hash or secret_key, or a TLS certificate: \
                 see tls.client_ca",
                user.name
            ));
        }
        let mut names = HashSet::new();
        if let Some(twice) = self.users.iter().find(|user| !names.insert(&user.name)) {
            return wrong(format!("user \"{}\" is defined twice", twice.name));
        }
        let listeners = &self.listeners;
        let vhosts = self.vhosts.iter().map(|vhost| &vhost.name);
        let mut vhosts = vhosts.chain([&listeners.openwire_vhost, &listeners.remoting_vhost]);
        if vhosts.any(String::is_empty) {
            return wrong("a virtual host needs a name".into());
        }
        let mut names = HashSet::new();
        if let Some(twice) = self.vhosts.iter().find(|vhost| !names.insert(&vhost.name)) {
            return wrong(format!("vhost \"{}\" is defined twice", twice.name));
        }
        if self.data_dir.0.as_os_str().is_empty() {
            return wrong("data_dir must not be empty".into());
        }
        foreign::rocketmq::check_data_dir(&self.data_dir.0)?;
        let access = &self.access;
        let remote: HashSet<&String> = access.remote_users.iter().collect();
        if let Some(both) = access
            .loopback_users
            .iter()
            .find(|name| remote.contains(name))
        {
            return wrong(format!(
                "user \"{both}\" is in access.loopback_users and in access.remote_users"
            ));
        }
        self.logins.check()?;
        self.broker.check(&self.listeners)?;
        self.openwire.check().map_err(ConfigError::Value)?;
        self.jolokia.check()?;
        self.stomp.check().map_err(ConfigError::Value)?;
        self.mqtt.check().map_err(ConfigError::Value)?;
        listeners::check_origins("mqtt.allowed_origins", &self.mqtt.allowed_origins)?;
        self.stream.check().map_err(ConfigError::Value)?;
        self.activemq.check()?;
        self.rocketmq.check().map_err(ConfigError::Value)?;
        self.bridges.check()?;
        activemq::network_connectors::check(&self.activemq, &self.trust())?;
        self.amqp.check().map_err(ConfigError::Value)?;
        self.http.check()?;
        self.check_password_rule()?;
        self.tls.check(&self.listeners)?;
        if !LEVELS.contains(&self.log.level.to_lowercase().as_str()) {
            let levels = LEVELS.join(", ");
            return wrong(format!(
                "log.level is \"{}\"; it must be one of {levels}",
                self.log.level
            ));
        }
        self.listeners.check()?;
        if let Some(cluster) = &self.cluster {
            if self.standby {
                return wrong(
                    "standby cannot be used with [cluster]: each node has its own data directory"
                        .into(),
                );
            }
            if self.rocketmq.name_server_only {
                return wrong(
                    "rocketmq.name_server_only cannot be used with [cluster]: name servers are independent"
                        .into(),
                );
            }
            cluster.check(&self.listeners)?;
            self.check_group(cluster)?;
        }
        self.check_replication()?;
        self.limits.check()
    }
}

#[cfg(test)]
mod tests;
