//! What the container image adds to a configuration, so that it can stand in for the images of the other brokers.
//!
//! - `mounts`: which paths outlast the container. `data_dir`: chooses among them.
//! - `activemq`, `bitnami`: the files and variables of those images.
//!
//! Outside the image, none of this applies.

mod activemq;
mod bitnami;
mod data_dir;
mod mounts;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use toml::{Table, Value};

use crate::foreign::TranslatedSettings;
use crate::foreign::activemq::store_folders;
use crate::foreign::rocketmq::{COMMIT_LOG_KEY, RocketmqLaunch};
use crate::keys::is_set;
use crate::listeners::all_addresses;
use crate::other_data::OtherData;
use crate::{ConfigError, ForeignSettings, ListenerName};
pub(crate) use activemq::changes_activemq_realm;
pub(crate) use bitnami::read_variable_files;
use data_dir::{COMMIT_LOG, DataPlaces};
use mounts::{MountKind, MountTable};

/// The image's own volume. Only the image sets it.
pub const IMAGE_VARIABLE: &str = "TROIKA_IMAGE_VOLUME";
/// Java's options, which may move RocketMQ's home.
const JAVA_VARIABLES: [&str; 3] = ["JAVA_OPT", "JAVA_OPTS", "JAVA_OPT_EXT"];
/// These name a folder for data, the most specific first.
const FOLDER_SETTINGS: [&str; 5] = [
    "RABBITMQ_MNESIA_DIR",
    "RABBITMQ_MNESIA_BASE",
    "ACTIVEMQ_DATA",
    "ACTIVEMQ_DATA_DIR",
    COMMIT_LOG_KEY,
];

/// What a server in the image knows about its data directory.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ImageData {
    /// The server makes this link to its data directory, because commands do not know its options.
    pub link: PathBuf,
    /// The image's own volume is the data directory, and commands find it without a link.
    pub is_plain: bool,
    /// The directory that the links of a running server name, unless a variable or an option names one.
    pub in_use: Option<PathBuf>,
    /// The data is in RabbitMQ's volume.
    pub(crate) is_for_rabbitmq: bool,
    /// Why the data ends with the container.
    pub loss: Option<String>,
    /// One line for each place with data that the server does not use.
    pub unused: Vec<String>,
    /// Those of these places that belong to other brokers.
    pub(crate) other_data: Vec<OtherData>,
}

/// Whether the image reads a variable.
pub(crate) fn reads(name: &str) -> bool {
    name == IMAGE_VARIABLE || activemq::is_variable(name) || JAVA_VARIABLES.contains(&name)
}

pub(crate) struct ContainerImage {
    own: PathBuf,
    /// A variable or an option names the data directory.
    is_chosen: bool,
    /// ActiveMQ's variables, if they ask no client for a password.
    console: Option<TranslatedSettings>,
    /// These variables with the console's default account, for an `activemq.xml` that turns out to have no users.
    console_with_admin: Option<TranslatedSettings>,
    /// The files of ActiveMQ's web console, if there is no `activemq.xml`.
    console_files: Option<TranslatedSettings>,
    console_restrictions: activemq::ConsoleRestrictions,
    /// Troika's own settings have users.
    has_users: bool,
    /// Troika's own settings give these a port.
    named_ports: Vec<ListenerName>,
    /// Troika's own settings give these an address.
    bound_ports: Vec<String>,
}

fn value<'a>(environment: &'a [(String, String)], name: &str) -> Option<&'a str> {
    let found = environment.iter().find(|(known, _)| known == name);
    found.map(|(_, value)| &**value).filter(|it| !it.is_empty())
}

fn text<'a>(table: &'a Table, section: &str, key: &str) -> Option<&'a str> {
    table.get(section)?.get(key)?.as_str()
}

/// Sets a key that has no value yet.
fn set_default(table: &mut Table, key: &'static str, value: impl Into<Value>) {
    let mut defaults = TranslatedSettings::default();
    defaults.set(key, value.into(), "");
    defaults.fill(table);
}

impl ContainerImage {
    /// `None` outside the image. `is_chosen`: a variable or an option has set `data_dir`.
    pub fn of(environment: &[(String, String)], table: &Table, is_chosen: bool) -> Option<Self> {
        let own = value(environment, IMAGE_VARIABLE)?;
        let hosts = table
            .get("listeners")
            .and_then(|it| it.get("bind_of")?.as_table());
        Some(ContainerImage {
            own: own.into(),
            is_chosen,
            console: None,
            console_with_admin: None,
            console_files: None,
            console_restrictions: Default::default(),
            has_users: crate::logins::has_users(table),
            named_ports: ListenerName::named_in(table),
            bound_ports: Vec::from_iter(hosts.into_iter().flat_map(Table::keys).cloned()),
        })
    }

    /// Adds the files and variables of the other images. It must precede the translation of any file.
    pub fn read_originals(
        &mut self,
        table: &mut Table,
        environment: &mut Vec<(String, String)>,
        foreign: &mut ForeignSettings,
        launch: Option<&RocketmqLaunch>,
        is_node: bool,
    ) -> Result<(), ConfigError> {
        foreign.is_in_image = true;
        // `place_data` reads them.
        environment.retain(|(name, _)| !name.starts_with("RABBITMQ_MNESIA_"));
        foreign.apply(bitnami::rename(environment, Path::new("/"), is_node), table)?;
        if let Some(file) = activemq::find_file(environment, Path::new("/")) {
            set_default(table, "activemq.file", &*file.to_string_lossy());
        }
        let has_file = text(table, "activemq", "file").is_some();
        let has_broker_conf =
            is_set(table, "rocketmq.file") || launch.is_some_and(|it| it.file.is_some());
        if !has_file && !has_broker_conf {
            // `rabbitmq.conf` restricts single ports in the image. For the other files, see `open_ports`.
            set_default(table, "listeners.bind", all_addresses());
        }
        if !has_file {
            self.console_files = activemq::find_console(environment, Path::new("/"));
        }
        let mut files = self.console_files.iter();
        let has_realm = files.any(|it| it.get("access.default_users").is_some());
        let found = activemq::translate(environment, has_file || has_realm);
        self.console_restrictions = activemq::ConsoleRestrictions::of(&found);
        if found.get(activemq::LOGIN_KEY).is_some() {
            return foreign.apply(found, table);
        }
        self.console = Some(found);
        self.console_with_admin = has_file.then(|| activemq::translate(environment, false));
        Ok(())
    }

    /// It must follow `activemq.xml`, which would take these users as a demand for passwords. Returns whether nothing
    /// else limits who may log in. `has_user`: a variable names a user.
    pub fn add_console_users(
        &mut self,
        table: &mut Table,
        foreign: &mut ForeignSettings,
        has_user: bool,
    ) -> Result<bool, ConfigError> {
        let is_open = !table.contains_key("users") && !is_set(table, "access.default_users");
        if let Some(mut found) = self.console_files.take() {
            if has_user || self.has_users {
                found.yield_to_own_users(true);
            }
            foreign.apply(found, table)?;
        }
        // The realm of ActiveMQ's images has no `guest`.
        if !is_set(table, "http.activemq_login_optional") {
            set_default(table, "http.activemq_default_guest", false);
        }
        let keeps_admin = is_open && !has_user && !is_set(table, activemq::LOGIN_KEY);
        let with_admin = self.console_with_admin.take().filter(|_| keeps_admin);
        let Some(mut found) = with_admin.or(self.console.take()) else {
            return Ok(false);
        };
        let of_console = std::mem::take(&mut found.console_users);
        if let Some(Value::Array(users)) = table.get_mut("users").filter(|_| !self.has_users) {
            let all = users.clone();
            users.retain_mut(|user| activemq::edit_realm_user(&mut found, &of_console, &all, user));
        }
        if foreign.activemq_file.is_some() && is_set(table, activemq::LOGIN_KEY) {
            activemq::set_console_apart(&mut found, &of_console);
        }
        foreign.apply(found, table)?;
        Ok(is_open && !has_user)
    }

    /// It must follow [`ContainerImage::add_console_users`].
    pub fn restrict_console_users(&self, table: &mut Table) {
        if !self.has_users {
            self.console_restrictions.apply(table);
        }
    }

    /// With a file of ActiveMQ or RocketMQ, opens the ports that the original has and the file gives no address, and
    /// those that Troika's own settings name. It must follow the translation of all files.
    pub fn open_ports(&self, table: &mut Table, foreign: &ForeignSettings) {
        if is_set(table, "listeners.bind") {
            return;
        }
        let mut open = self.named_ports.clone();
        if foreign.activemq_file.is_some() {
            // The file may let everybody in, so only its connectors serve its protocols to others.
            open.retain(|name| !name.is_of_activemq());
            let console = Some(ListenerName::ActivemqApi);
            open.extend(console.filter(|it| !foreign.bound.contains(it)));
        }
        if foreign.rocketmq_file.is_some() {
            // gRPC has the addresses of remoting.
            open.extend(crate::trust::ROCKETMQ_PORTS);
            open.retain(|name| *name != ListenerName::Grpc);
        }
        set_default(table, "listeners.bind_of", Table::new());
        let hosts = table
            .get_mut("listeners")
            .and_then(|it| it.get_mut("bind_of"));
        if let Some(Value::Table(hosts)) = hosts {
            // At 0.0.0.0, Java also accepts IPv6.
            for (name, host) in hosts.iter_mut() {
                if host.as_str() == Some("0.0.0.0") && !self.bound_ports.contains(name) {
                    *host = all_addresses();
                }
            }
            for name in open {
                hosts.entry(name.as_str()).or_insert_with(all_addresses);
            }
        }
    }

    /// Sets `data_dir`. It must follow the translation of all files.
    pub fn place_data(
        &self,
        table: &mut Table,
        environment: &[(String, String)],
        foreign: &ForeignSettings,
        launch: Option<&RocketmqLaunch>,
    ) -> ImageData {
        let mounts = MountTable::read();
        let of_setting = |name: &&str| {
            let in_file = foreign.store_folders.iter().find(|(key, _)| key == name);
            let in_file = in_file.map(|(_, folder)| folder.as_path());
            let folder = value(environment, name).map(Path::new).or(in_file)?;
            // RocketMQ expects only its own files in this folder.
            let store = folder.parent().filter(|store| {
                folder.ends_with(COMMIT_LOG) && mounts.kind_of(store) == MountKind::Lasting
            });
            Some(store.unwrap_or(folder).to_owned())
        };
        let of_xml = foreign.activemq_file.as_deref().map(store_folders);
        let (own_store, usual_stores) = of_xml.unwrap_or_default();
        let mut folders = Vec::from_iter(own_store);
        folders.extend(FOLDER_SETTINGS.iter().filter_map(of_setting));
        let options = JAVA_VARIABLES
            .iter()
            .filter_map(|it| value(environment, it));
        let words = options.flat_map(str::split_whitespace);
        let homes = words.filter_map(|word| word.strip_prefix("-Duser.home="));
        folders.extend(homes.map(|home| Path::new(home).join("store")));
        let explicit = folders.first().cloned();
        folders.extend(usual_stores);
        let rabbitmq = text(table, "rabbitmq", "volume").map(PathBuf::from);
        folders.extend(rabbitmq.clone());
        let named = table.get("data_dir").and_then(Value::as_str);
        let home = launch.and_then(|_| std::env::var_os("HOME"));
        let places = DataPlaces {
            own: &self.own,
            named: named.map(|dir| std::path::absolute(dir).unwrap_or(dir.into())),
            is_chosen: self.is_chosen,
            explicit,
            folders,
            rabbitmq: rabbitmq.clone(),
            home_store: home.map(|home| Path::new(&home).join("store")),
            command: launch.map(RocketmqLaunch::command),
            mounts,
        };
        let (data_dir, mut data) = places.choose();
        data.is_for_rabbitmq = rabbitmq.is_some_and(|volume| data_dir.starts_with(volume));
        if data.is_for_rabbitmq {
            set_default(table, "listeners.stomp_dialect", "rabbitmq");
            for (key, value) in crate::rabbitmq_plugins::mqtt_dialect() {
                set_default(table, key, value);
            }
        }
        table.insert("data_dir".into(), Value::from(&*data_dir.to_string_lossy()));
        data
    }
}

/// The content of a file that a variable with the ending `_FILE` names.
fn read_secret(file: &str) -> Result<String, String> {
    let text = crate::text_file::read(Path::new(file));
    let text = text.map_err(|error| format!("cannot read {file}: {error}"))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}
