//! The defaults of `troika rabbitmq-server`: name, cookie, ports and data directory, from RabbitMQ's variables. Every
//! other source of settings overrides them.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::foreign::rabbitmq::EnabledPlugins;
use super::listeners::all_addresses;
use super::{CLUSTER_PORT, ConfigError, NodeAddress, SecretKey};

pub(crate) const COOKIE_FILE: &str = ".erlang.cookie";
/// The home of the user `rabbitmq` in RabbitMQ's packages and image.
const RABBITMQ_HOME: &str = "/var/lib/rabbitmq";
const ROOT_HOME: &str = "/root";
const RABBITMQ_SETTINGS: &str = "/etc/rabbitmq";
/// Of 26 letters each: 150 bits.
const COOKIE_LETTERS: usize = 32;
const DEFAULT_LABEL: &str = "rabbit";
const AMQP_PORT: u16 = 5672;
/// How far these ports are above that of AMQP.
const MANAGEMENT_DISTANCE: u16 = 10_000;
const LINKS_DISTANCE: u16 = CLUSTER_PORT - AMQP_PORT;
/// These are never reported as without effect.
const READ_VARIABLES: [&str; 11] = [
    "RABBITMQ_NODE_NAME",
    "RABBITMQ_ERL_COOKIE",
    "RABBITMQ_NODENAME",
    "RABBITMQ_ERLANG_COOKIE",
    "RABBITMQ_DIST_PORT",
    "RABBITMQ_USE_LONGNAME",
    "RABBITMQ_MNESIA_BASE",
    "RABBITMQ_LOG_BASE",
    "RABBITMQ_LOGS",
    "RABBITMQ_PID_FILE",
    "RABBITMQ_KEEP_PID_FILE_ON_EXIT",
];

/// A node as RabbitMQ's variables describe it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RabbitmqNode {
    /// The two parts of `rabbit@host`.
    label: String,
    host: String,
    home: Option<PathBuf>,
    /// [`RABBITMQ_HOME`], and whether this process is root, which keeps its cookie there.
    packaged_home: PathBuf,
    is_root: bool,
    /// Has a data directory for each name.
    base: PathBuf,
    cookie: Option<SecretKey>,
    bind: Option<String>,
    amqp_port: u16,
    links_port: Option<u16>,
}

/// The name of this machine, as it is set: with or without a domain.
pub fn host_name() -> String {
    let name = platform::current().host_name();
    let name = name.or_else(|| std::env::var("HOSTNAME").ok());
    name.map_or("localhost".into(), |name| name.trim().to_lowercase())
}

/// Whether `RABBITMQ_NODE_NAME` names a node. Files for the official image, which ignores it, give it the host's name.
pub(crate) fn is_bitnami_name(value: &str) -> bool {
    value.contains('@') || !value.contains('.')
}

impl RabbitmqNode {
    /// `host` is [`host_name`].
    pub fn of(environment: &[(String, String)], host: &str) -> Result<RabbitmqNode, ConfigError> {
        let mut environment = environment.to_vec();
        crate::image::read_variable_files(&mut environment);
        let variable = |name: &str| {
            let found = environment.iter().find(|(known, _)| known == name);
            found.map(|(_, value)| &**value).filter(|it| !it.is_empty())
        };
        let port = |name: &str| {
            let wrong = |_| ConfigError::Value(format!("{name} must be a port, from 0 to 65535"));
            variable(name)
                .map(|it| it.parse().map_err(wrong))
                .transpose()
        };
        let host = match variable("RABBITMQ_USE_LONGNAME") {
            Some("true") => host,
            _ => host.split('.').next().unwrap_or(host),
        };
        let home = variable("HOME").map(PathBuf::from);
        let state = home.as_deref().unwrap_or(Path::new(RABBITMQ_HOME));
        let base = variable("RABBITMQ_MNESIA_BASE").map(|base| Path::new(base).join("troika"));
        let amqp_port: u16 = port("RABBITMQ_NODE_PORT")?.unwrap_or(AMQP_PORT);
        let beside = amqp_port.checked_add(LINKS_DISTANCE);
        let node = RabbitmqNode {
            label: DEFAULT_LABEL.into(),
            host: host.into(),
            base: base.unwrap_or_else(|| state.join(".local/state/troika")),
            home,
            packaged_home: RABBITMQ_HOME.into(),
            is_root: rustix::process::geteuid().is_root(),
            cookie: variable("RABBITMQ_ERLANG_COOKIE")
                .or(variable("RABBITMQ_ERL_COOKIE"))
                .map(|it| SecretKey(it.into())),
            bind: variable("RABBITMQ_NODE_IP_ADDRESS").map(String::from),
            amqp_port,
            links_port: port("RABBITMQ_DIST_PORT")?.or(beside),
        };
        let of_bitnami = variable("RABBITMQ_NODE_NAME").filter(|it| is_bitnami_name(it));
        let name = variable("RABBITMQ_NODENAME").or(of_bitnami);
        Ok(node.named(name.unwrap_or(DEFAULT_LABEL)))
    }

    /// The node `name` or `name@host`, with this one's other settings.
    pub fn named(&self, name: &str) -> RabbitmqNode {
        let (label, host) = name.split_once('@').unwrap_or((name, &self.host));
        RabbitmqNode {
            label: label.into(),
            host: host.to_lowercase(),
            ..self.clone()
        }
    }

    /// `rabbit@host`
    pub fn name(&self) -> String {
        format!("{}@{}", self.label, self.host)
    }

    pub fn label(&self) -> &str {
        &self.label
    }

    pub fn host(&self) -> &str {
        &self.host
    }

    /// Unless the configuration names one.
    pub fn data_dir(&self) -> PathBuf {
        self.base.join(self.name().replace('/', "_"))
    }

    /// In the order in which a new one is tried. For root, RabbitMQ's packages switch to their own user.
    fn cookie_files(&self) -> Vec<PathBuf> {
        let mut homes = Vec::from_iter(self.home.iter().chain([&self.packaged_home]));
        // A root with another home runs a private instance, and creates nothing in the system.
        let is_login = self.home.as_deref().is_none_or(|home| home == ROOT_HOME);
        if self.is_root && (is_login || self.packaged_home.is_dir()) {
            homes.reverse();
        }
        homes.iter().map(|home| home.join(COOKIE_FILE)).collect()
    }

    /// The first that exists, else the first. Root may have copied a cookie to either place, so its newer one counts.
    pub fn cookie_file(&self) -> PathBuf {
        let files = self.cookie_files();
        let dated = |file: &PathBuf| Some((file.metadata().ok()?.modified().ok()?, file.clone()));
        let existing = files.iter().filter_map(dated);
        let chosen = existing.reduce(|first, second| match self.is_root && second.0 > first.0 {
            true => second,
            false => first,
        });
        chosen.map_or_else(|| files[0].clone(), |(_, file)| file)
    }

    /// Creates a cookie in the first place that allows it, unless there is one. Returns whether it has.
    pub fn create_cookie(&self) -> bool {
        if self.cookie.is_some() || self.cookie_file().exists() {
            return false;
        }
        let files = self.cookie_files();
        let is_packaged = self.is_root && files[0].starts_with(&self.packaged_home);
        if is_packaged {
            // Without the folder, the next place is tried.
            let _ = fs::create_dir(&self.packaged_home);
        }
        let created = files.iter().position(|file| write_cookie(file).is_ok());
        if let (true, Some(0), [packaged, own]) = (is_packaged, created, &files[..]) {
            // Only for scripts that copy `~/.erlang.cookie`.
            let _ = symlink(packaged, own);
        }
        created.is_some()
    }

    /// A warning if root has two different cookies.
    fn other_cookie(&self) -> Option<String> {
        let used = self.cookie_file();
        let secret = |file: &Path| Some(fs::read(file).ok()?.trim_ascii().to_vec());
        let own = secret(&used).filter(|_| self.is_root && self.cookie.is_none())?;
        let mut files = self.cookie_files().into_iter();
        let other = files.find(|file| secret(file).is_some_and(|other| other != own))?;
        let (used, other) = (used.display(), other.display());
        Some(format!(
            "{other} is not used: {used} has another cookie, and is newer"
        ))
    }

    pub(super) fn cookie(&self) -> Option<SecretKey> {
        self.cookie.clone()
    }

    /// Whether the variable is read here, and not with `rabbitmq.conf`.
    pub(super) fn reads(&self, variable: &str) -> bool {
        READ_VARIABLES.contains(&variable)
    }

    /// Where RabbitMQ has its `rabbitmq.conf`, if that folder exists.
    pub(super) fn settings_folder() -> Option<PathBuf> {
        Some(PathBuf::from(RABBITMQ_SETTINGS)).filter(|folder| folder.is_dir())
    }

    /// Where RabbitMQ would keep its data. `of_file` has the folders that `rabbitmq-env.conf` names.
    pub(super) fn database_folder(
        environment: &[(String, String)],
        of_file: &[(&str, PathBuf)],
    ) -> PathBuf {
        let named = |name: &str| {
            let set = environment
                .iter()
                .find(|it| it.0 == name && !it.1.is_empty());
            let written = || Some(of_file.iter().find(|it| it.0 == name)?.1.clone());
            set.map(|(_, folder)| PathBuf::from(folder))
                .or_else(written)
        };
        let folder = named("RABBITMQ_MNESIA_DIR").or_else(|| named("RABBITMQ_MNESIA_BASE"));
        folder.unwrap_or_else(|| Path::new(RABBITMQ_HOME).join("mnesia"))
    }

    /// Adds to a configuration what it does not set itself, and returns warnings. A container has its ports to
    /// itself.
    pub(super) fn fill(
        &self,
        table: &mut Table,
        is_image: bool,
        plugins: &EnabledPlugins,
    ) -> Vec<String> {
        let text = |path: PathBuf| Value::from(path.to_string_lossy().into_owned());
        let port = |port: u16| Value::Integer(port.into());
        table.entry("data_dir").or_insert(text(self.data_dir()));
        let is_standby = table.get("standby") == Some(&Value::Boolean(true));
        let mut set = |section: &str, key: &str, value: Value| {
            if let Value::Table(section) = table.entry(section).or_insert(Table::new().into()) {
                section.entry(key).or_insert(value);
            }
        };
        let bind = self.bind.clone().map_or_else(all_addresses, Value::from);
        set("listeners", "bind", bind);
        set("listeners", "amqp", port(self.amqp_port));
        // Their usual ports are the management ports of the third and fourth node on a machine.
        for name in ["web_stomp", "web_mqtt"] {
            if !is_image && !plugins.has(name) {
                set("listeners", name, false.into());
            }
        }
        if self.amqp_port != AMQP_PORT && !is_image {
            let beside = self.amqp_port.checked_add(MANAGEMENT_DISTANCE);
            set("listeners", "management", port(beside.unwrap_or(0)));
            // Another node on this machine may have the usual ports.
            for key in [
                "openwire",
                "nameserver",
                "remoting",
                "metrics",
                "activemq_api",
            ] {
                set("listeners", key, port(0));
            }
        }
        match self.address() {
            Ok(_) if is_standby => Vec::new(),
            Ok(address) => {
                set("cluster", "advertise", address.to_string().into());
                set("cluster", "secret_file", text(self.cookie_file()));
                Vec::from_iter(self.other_cookie())
            }
            Err(why) => vec![format!("{} cannot join a cluster: {why}", self.name())],
        }
    }

    pub(super) fn address(&self) -> Result<NodeAddress, String> {
        let port = self.links_port.ok_or("set RABBITMQ_DIST_PORT")?;
        format!("{}:{port}", self.name()).parse()
    }
}

/// Of nodes that start at the same time, one writes the file, and no other sees a part of it.
fn write_cookie(file: &Path) -> io::Result<()> {
    let mut random = [0; 2 * COOKIE_LETTERS];
    getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
    let pairs = random.as_chunks::<2>().0.iter();
    let letters: Vec<u8> = pairs
        .map(|pair| b'A' + (u16::from_le_bytes(*pair) % 26) as u8)
        .collect();
    let draft = file.with_extension(format!("cookie.{}", std::process::id()));
    let mut options = crate::private_file::options();
    let mut out = options.write(true).create_new(true).open(&draft)?;
    let written = out.write_all(&letters).and_then(|()| out.sync_all());
    let linked = written.and_then(|()| fs::hard_link(&draft, file));
    fs::remove_file(&draft)?;
    linked.or_else(|error| if file.exists() { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ServerConfig;

    fn load(home: &Path, variables: &str) -> ServerConfig {
        let pairs = variables.split(';').filter_map(|it| it.split_once('='));
        let home_variable = ("HOME", home.to_str().unwrap());
        let pairs = pairs.chain([home_variable, ("TROIKA__RABBITMQ__FILE", home_variable.1)]);
        let environment: Vec<(String, String)> = pairs.map(|(a, b)| (a.into(), b.into())).collect();
        let node = RabbitmqNode::of(&environment, "node1.example.org").unwrap();
        ServerConfig::load_as(Some(node), None, environment, []).unwrap()
    }

    #[test]
    fn rabbitmqs_variables_give_name_and_ports() {
        let home = tempfile::tempdir().unwrap();
        let second = "RABBITMQ_NODE_PORT=5673;RABBITMQ_NODENAME=rabbit2";
        let own_management = format!(
            "{second};RABBITMQ_SERVER_START_ARGS=-rabbitmq_management listener [{{port,15680}}]"
        );
        for (variables, name, ports) in [
            ("", "node1:25672", (5672, 15672, 61616)),
            (
                "RABBITMQ_USE_LONGNAME=true",
                "node1.example.org:25672",
                (5672, 15672, 61616),
            ),
            (
                "RABBITMQ_NODENAME=hare@B;RABBITMQ_DIST_PORT=7",
                "hare@b:7",
                (5672, 15672, 61616),
            ),
            (
                "RABBITMQ_NODE_NAME=rabbit@b",
                "b:25672",
                (5672, 15672, 61616),
            ),
            (
                "RABBITMQ_NODE_NAME=b.example.org",
                "node1:25672",
                (5672, 15672, 61616),
            ),
            (second, "rabbit2@node1:25673", (5673, 15673, 0)),
            (&own_management, "rabbit2@node1:25673", (5673, 15680, 0)),
            (
                "TROIKA__CLUSTER__ADVERTISE=c;TROIKA__LISTENERS__AMQP=1",
                "c:25672",
                (1, 15672, 61616),
            ),
        ] {
            let config = load(home.path(), variables);
            assert_eq!(config.cluster, None, "{variables}");
            assert_eq!(config.joinable.as_ref().unwrap().name(), name);
            let is = &config.listeners;
            assert_eq!((is.amqp, is.management, is.openwire), ports, "{variables}");
            assert!(config.data_dir.0.starts_with(home.path()));
            let told = format!("{:?}", config.foreign.keys);
            assert!(!told.contains("WithoutEffect"), "{told}");
            let member = config.in_cluster();
            assert_eq!(member.read_again().unwrap().cluster, member.cluster);
        }
    }

    #[test]
    fn each_way_to_give_a_cookie_works_without_a_discovery() {
        let home = tempfile::tempdir().unwrap();
        for variables in [
            "RABBITMQ_ERL_COOKIE=sesame",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-setcookie sesame",
        ] {
            let section = load(home.path(), variables).joinable.unwrap();
            assert_eq!(section.cookie.unwrap().0, "sesame", "{variables}");
        }
    }

    #[test]
    fn a_node_that_cannot_be_in_a_cluster_is_a_plain_single_one() {
        let home = tempfile::tempdir().unwrap();
        for variables in [
            "RABBITMQ_NODE_PORT=50000",
            "RABBITMQ_NODENAME=a b",
            "TROIKA__STANDBY=true",
        ] {
            assert_eq!(load(home.path(), variables).cluster_section(), None);
        }
    }

    #[test]
    fn root_keeps_its_cookie_where_the_packages_do_and_the_last_copy_counts() {
        let (home, packaged) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let [own, usual] = [&home, &packaged].map(|dir| dir.path().join(COOKIE_FILE));
        let node = |is_root| RabbitmqNode {
            home: Some(home.path().into()),
            packaged_home: packaged.path().into(),
            is_root,
            ..RabbitmqNode::of(&[], "a").unwrap()
        };
        let copy = |file: &Path, second: u64| {
            let _ = fs::remove_file(file);
            fs::write(file, second.to_string()).unwrap();
            let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(second);
            fs::File::open(file).unwrap().set_modified(time).unwrap();
        };
        assert_eq!(node(false).cookie_file(), own);
        assert!(node(true).create_cookie() && !node(true).create_cookie());
        assert_eq!(node(true).cookie_file(), usual);
        assert_eq!(fs::read(&own).unwrap(), fs::read(&usual).unwrap());
        assert_eq!(node(true).other_cookie(), None);

        fs::remove_file(&usual).unwrap();
        copy(&own, 2);
        assert!(!node(true).create_cookie());
        copy(&usual, 1);
        assert_eq!(node(true).cookie_file(), own);
        copy(&usual, 3);
        assert_eq!(node(true).cookie_file(), usual);
        assert!(node(true).other_cookie().unwrap().contains("is newer"));
        assert_eq!(node(false).cookie_file(), own);
    }

    #[test]
    fn a_cookie_is_written_once_and_the_variable_is_not_shown() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join(COOKIE_FILE);
        write_cookie(&file).unwrap();
        let cookie = fs::read(&file).unwrap();
        assert!(cookie.len() == COOKIE_LETTERS && cookie.iter().all(u8::is_ascii_uppercase));
        write_cookie(&file).unwrap();
        assert_eq!(fs::read(&file).unwrap(), cookie);
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1);
        let config = load(home.path(), "RABBITMQ_ERLANG_COOKIE=sesame");
        assert!(!format!("{:?}", config.effective_settings()).contains("sesame"));
        let section = config.joinable.unwrap();
        assert_eq!(
            (section.secret_file, section.cookie.unwrap().0),
            (file, "sesame".into())
        );
    }
}
