//! `activemq.xml`, with the files that it names.
//!
//! - `files`: reads them. `document`: parses one into an [`element`] tree. `properties`, `placeholders`: `${name}`.
//! - `beans`: what is beside `<broker>`. `translator`: reads typed values, and collects our settings.
//!   `copies`: the tables for a list of destinations. `encryptors`, `jasypt`: values in `ENC(…)`.
//! - `broker`, `stores`, `connectors`, `options`, `connector_entries`, `ssl_context`, `networks`, `usage`, `policies`,
//!   `interceptors`, `plugins`, `security`, `jaas`, `certificate_users`, `ldap_module`: what is in `<broker>`.
//!   `names.txt`: the catalog of all that has no setting.
//! - `jetty`, `address_list`, `console`, `console_users`, `jolokia`: the files of the web console.
//!
//! Invariants:
//! - The code that reads an element or attribute marks it with its outcome. What stays unmarked has that of the
//!   catalog, or is refused. An unknown element stops the start, because it could be one of security.
//! - No class, entity or URL is loaded. Other files are read only if they are regular local files.
//! - No outcome or error has the value of a password.
//!
//! Caveats: namespaces are not checked, references to beans are not followed except for Jasypt's, and Spring's
//! expressions can only name a variable or a system property.

mod address_list;
mod beans;
mod broker;
mod certificate_users;
mod connector_entries;
mod connectors;
mod console;
mod console_users;
mod copies;
mod document;
mod element;
mod encryptors;
mod files;
mod interceptors;
mod jaas;
mod jasypt;
mod jetty;
mod jolokia;
mod ldap_module;
mod mqtt_options;
mod networks;
mod options;
mod placeholders;
mod plugins;
mod policies;
mod security;
mod ssl_context;
mod store_folders;
mod stores;
#[cfg(test)]
mod tests;
mod translator;
mod usage;

use std::path::{Path, PathBuf};

use super::{KeyOutcome, TranslatedKey, TranslatedSettings};
use crate::activemq::CONSOLE_TAG;
use crate::text_file::Charset;
use crate::{ConfigError, ListenHost, ListenerName};
pub use files::XmlSurroundings;
pub(crate) use store_folders::store_folders;
pub(crate) use stores::XmlStore;
use translator::XmlTranslator;

/// It has the words `-Dname=value` of the command line, as in ActiveMQ's script for Windows.
pub const ARGUMENTS_VARIABLE: &str = "ACTIVEMQ_CMD_LINE_ARGS";
/// Ends each word that Troika puts there, so that a value can have blanks.
pub const WORD_END: &str = "\u{1e}";
/// What becomes of a database or of ZooKeeper beside a cluster.
pub const STORE_UNUSED: &str = "it is unused, because Troika's [cluster] keeps the messages and chooses the leader; \
    messages that ActiveMQ has stored are not read";
/// Our setting for a file that lets in clients without credentials.
const ANONYMOUS: &str = "access.activemq_anonymous";

/// Whether a configuration file is in XML. No other format begins like that.
pub(crate) fn is_xml(bytes: &[u8]) -> bool {
    let (text, _) = Charset::Utf8.decode_lossy(bytes);
    text.trim_ascii_start().starts_with('<')
}

/// The `activemq.xml` that a path means: a file in XML, its folder, or ActiveMQ's folder.
pub fn find(path: &Path) -> Option<PathBuf> {
    if path.is_dir() {
        let files = ["activemq.xml", "conf/activemq.xml"].map(|name| path.join(name));
        return files.into_iter().find(|file| file.is_file());
    }
    let is_meant = path.extension().is_some_and(|ending| ending == "xml")
        || (XmlSurroundings::REAL.read)(path).is_ok_and(|bytes| is_xml(&bytes));
    is_meant.then(|| path.to_owned())
}

/// ActiveMQ's data folder, as the variables of its script define it.
pub fn data_folder(file: &Path, surroundings: XmlSurroundings<'_>) -> PathBuf {
    files::ActivemqFolders::of(file, surroundings).data
}

/// The data directory of `troika activemq` for a file without a store. With one, it is a link to the real one.
pub fn usual_data_dir(file: &Path, surroundings: XmlSurroundings<'_>) -> PathBuf {
    data_folder(file, surroundings).join(crate::shared_store::OWN_FOLDER)
}

/// Fails only if the file itself is unreadable or malformed. Other mistakes are refused keys.
pub fn translate(
    path: &Path,
    surroundings: XmlSurroundings<'_>,
) -> Result<TranslatedSettings, ConfigError> {
    let bytes = (surroundings.read)(path).map_err(|source| ConfigError::Unreadable {
        path: path.into(),
        source,
    })?;
    let root = document::parse(path, &bytes).map_err(|message| ConfigError::Syntax {
        path: path.into(),
        message,
    })?;
    let mut translator = XmlTranslator::new(path, surroundings);
    let (documents, of_jetty) = translator.with_imports(root);
    translator.read_beans(&documents);
    translator.read_console(&documents, &of_jetty);
    translator.refuse_default_guest(&documents[0].place);
    translator.read_own_properties();
    translator.note_start_options();
    translator
        .settings
        .move_default_ports(&documents[0].place, &[]);
    let mut settings = translator.settings;
    if translator.placeholders.has_missed.get() {
        settings.keys.extend(translator.without_credentials);
    }
    // Those of the other files and of Java's options come last.
    let further = std::mem::take(&mut settings.keys);
    for document in &documents {
        document.report(&translator.placeholders, &mut settings.keys);
    }
    settings.keys.extend(further);
    Ok(settings)
}

/// The files of the web console in a folder without `activemq.xml`. `None` if it has none. The port keeps its address.
pub(crate) fn translate_console(
    conf: &Path,
    surroundings: XmlSurroundings<'_>,
) -> Option<TranslatedSettings> {
    const SHIPPED: &[u8] = b"<beans><import resource='jetty.xml'/></beans>";
    let files = [
        "jetty.xml",
        "jetty-realm.properties",
        "jetty-spring.properties",
        "jolokia-access.xml",
        "users.properties",
    ];
    let mut paths = files.into_iter().map(|name| conf.join(name));
    let path = paths.find(|path| path.is_file())?;
    let root = document::parse(&path, SHIPPED).expect("it is well-formed");
    let mut translator = XmlTranslator::new(&path, surroundings);
    let (documents, of_jetty) = translator.with_imports(root);
    let jetty = translator.read_console(&documents, &of_jetty);
    translator.refuse_default_guest(&documents[0].place);
    let mut settings = translator.settings;
    if let Some(jetty) = jetty.filter(|it| it.addresses.is_local()) {
        settings.append(console::NETWORKS, std::iter::empty(), &jetty.place);
    }
    documents[0].take(element::CONTAINER);
    documents[0].report(&translator.placeholders, &mut settings.keys);
    settings.close_console_port("");
    settings.keys.retain(|key| key.key != console::HOST_KEY);
    Some(settings)
}

/// Replaces the outcome of the attribute that names the store.
pub(crate) fn change_store(keys: &mut [TranslatedKey], outcome: &KeyOutcome) {
    let taken = KeyOutcome::Taken(stores::SHARED.into());
    for key in keys.iter_mut().filter(|key| key.outcome == taken) {
        key.outcome = outcome.clone();
    }
}

impl TranslatedSettings {
    /// For a printed `troika.toml`, which has no key for a store.
    pub fn without_store(mut self) -> TranslatedSettings {
        if self.activemq_store.take().is_some() {
            let how = "the printed file has no store; for master and slave, start with this XML, or give \
                       both one data_dir and the second standby = true";
            change_store(&mut self.keys, &KeyOutcome::Changed(how.into()));
        }
        self
    }

    /// A cluster gives the failover for which a file has a database or ZooKeeper. `own` are Troika's settings.
    pub(crate) fn yield_to_own_cluster(&mut self, own: &toml::Table) {
        for key in self.keys.iter_mut().filter(|_| own.contains_key("cluster")) {
            if matches!(&key.outcome, KeyOutcome::Refused(why) if why.ends_with(stores::PAIR_REMEDY))
            {
                key.outcome = KeyOutcome::Changed(STORE_UNUSED.into());
            }
        }
    }

    /// A file without authentication lets everybody in, unless Troika's own settings say who may log in.
    pub(crate) fn yield_to_own_access(&mut self) {
        let taken = KeyOutcome::Taken(security::OPEN.into());
        if let Some(key) = self.keys.iter_mut().find(|key| key.outcome == taken) {
            let why = "Troika's own [[users]] or [access] decide who may log in";
            key.outcome = KeyOutcome::WithoutEffect(why.into());
            self.settings.retain(|(key, ..)| *key != ANONYMOUS);
            // A server that other machines can reach, but not use, does not start.
            let hosts = self.get(connectors::BIND).and_then(toml::Value::as_table);
            let is_exposed = |(name, host): (&String, &toml::Value)| {
                let host = host.as_str().and_then(|it| it.parse::<ListenHost>().ok());
                name != ListenerName::ActivemqApi.as_str()
                    && host.is_some_and(|it| !it.is_loopback())
            };
            if !hosts.into_iter().flatten().any(is_exposed) {
                self.close_console_port(
                    "with Troika's own [[users]] or [access], it is as local as the connectors",
                );
            }
        }
    }

    /// The users of the web console must not be further ways into a server that has users of its own.
    pub(crate) fn yield_to_own_users(&mut self, is_in_image: bool) {
        let is_of_console = |user: &toml::Table| {
            user["tags"].get(0).and_then(toml::Value::as_str) == Some(CONSOLE_TAG)
        };
        if !self.users.iter().any(is_of_console) {
            return;
        }
        self.users.retain(|user| !is_of_console(user));
        // The broker's users are then admitted at the console's port, so that stays on this machine.
        if self.get(console_users::BROKER_USERS).is_some() {
            self.close_console_port("Troika's own [[users]] replace the console's");
        }
        self.settings
            .retain(|(key, ..)| *key != "access.loopback_users");
        // The image opens that port again, so there they stay out.
        self.settings
            .retain(|(key, ..)| is_in_image || *key != console_users::BROKER_USERS);
        for key in self
            .keys
            .iter_mut()
            .filter(|key| key.key == console::USERS_KEY)
        {
            key.outcome = KeyOutcome::Omitted("Troika's own [[users]] replace it".into());
        }
    }

    /// Takes back the address that Jetty's host gives to the console's port.
    fn close_console_port(&mut self, why: &str) {
        for (key, value, _) in &mut self.settings {
            if let (connectors::BIND | connectors::FURTHER, Some(table)) =
                (*key, value.as_table_mut())
            {
                table.remove(ListenerName::ActivemqApi.as_str());
            }
        }
        for key in self
            .keys
            .iter_mut()
            .filter(|key| key.key == console::HOST_KEY)
        {
            key.outcome = KeyOutcome::Changed(why.into());
        }
    }

    /// What Troika's own `[tls]` says about clients and ciphers also holds in the sections of connectors.
    pub(crate) fn yield_to_own_tls(&mut self, own: &toml::Table) {
        let sections = self
            .settings
            .iter_mut()
            .find(|(key, ..)| *key == ssl_context::SECTIONS);
        let sections = sections.and_then(|(_, value, _)| value.as_table_mut());
        let is_of_connector =
            |name: &str| name.parse().is_ok_and(|name: ListenerName| !name.is_http());
        let keys = ssl_context::CLIENT_KEYS
            .into_iter()
            .chain(["versions", "ciphers"]);
        let demands =
            Vec::from_iter(keys.filter_map(|key| Some((key.to_owned(), own.get(key)?.clone()))));
        for (name, section) in sections.into_iter().flatten() {
            if let Some(section) = section.as_table_mut().filter(|_| is_of_connector(name)) {
                section.extend(demands.clone());
            }
        }
    }

    /// A file in Troika's own `[bridges.tls]` needs no password of a key store.
    pub(crate) fn yield_to_own_bridges(&mut self, own: &toml::Table) {
        for keys in networks::STORES
            .into_iter()
            .filter(|keys| crate::keys::is_set(own, keys[0].0))
        {
            self.settings
                .retain(|(key, ..)| keys.iter().all(|(known, _)| known != key));
            let is_of_store = |ours: &str| keys.iter().any(|(known, _)| *known == ours);
            for key in &mut self.keys {
                if matches!(&key.outcome, KeyOutcome::Taken(ours) if is_of_store(ours)) {
                    key.outcome =
                        KeyOutcome::Changed(format!("bridges have Troika's own {}", keys[0].0));
                }
            }
        }
    }

    /// Troika's own addresses in `[listeners]` also hold for the further ports of their listeners. `listeners.bind` is
    /// for all ports.
    pub(crate) fn yield_to_own_addresses(&mut self, own: &toml::Table) {
        let has_bind = own.contains_key("bind");
        let has_host =
            |name: &str| has_bind || own.get("bind_of").is_some_and(|it| it.get(name).is_some());
        let api = ListenerName::ActivemqApi.as_str();
        // A further port has the number that Jetty names.
        let is_further = self
            .get(connectors::FURTHER)
            .is_some_and(|it| it.get(api).is_some());
        if has_host(api) || (is_further && own.contains_key(api)) {
            self.close_console_port("Troika's own [listeners] override it");
        }
        for (key, value, _) in &mut self.settings {
            let lists = match (key.strip_prefix("listeners.further_"), value) {
                (Some(_), toml::Value::Table(table)) => {
                    Vec::from_iter(table.iter_mut().map(|(name, ports)| (&**name, ports)))
                }
                (Some(name), ports) => vec![(name, ports)],
                (None, _) => continue,
            };
            let lists = lists.into_iter().filter(|(name, _)| has_host(name));
            for port in lists
                .filter_map(|(_, ports)| ports.as_array_mut())
                .flatten()
            {
                let number = port.as_str().and_then(|it| it.rsplit(':').next());
                *port = number.unwrap_or_default().into();
            }
        }
        if !has_bind {
            return;
        }
        self.settings.retain(|(key, ..)| *key != connectors::BIND);
        for key in &mut self.keys {
            if matches!(&key.outcome, KeyOutcome::Taken(ours) if ours.ends_with(connectors::BIND)) {
                let how = "Troika's own setting listeners.bind overrides its host";
                key.outcome = KeyOutcome::Changed(how.into());
            }
        }
    }
}
