use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use super::data_dir::DataPlaces;
use super::mounts::MountTable;
use super::{ImageData, activemq, bitnami};
use crate::ServerConfig;

const OWN: &str = "var/lib/troika";

/// The files of a container, below a temporary directory.
struct TestContainer(TempDir);

impl TestContainer {
    fn new() -> TestContainer {
        TestContainer(tempfile::tempdir().unwrap())
    }

    fn path(&self, path: &str) -> PathBuf {
        self.0.path().canonicalize().unwrap().join(path)
    }

    fn write(&self, path: &str, text: &str) {
        fs::create_dir_all(self.path(path).parent().unwrap()).unwrap();
        fs::write(self.path(path), text).unwrap();
    }

    /// The image's own volume is anonymous, unless it is among `mounts`. A suffix gives another kind.
    fn places<'a>(&self, own: &'a Path, mounts: &str) -> DataPlaces<'a> {
        let mut mountinfo = "1 0 0:1 / / rw - overlay overlay rw\n".to_owned();
        for mount in format!("{OWN}:anonymous {mounts}").split_whitespace() {
            let (point, kind) = mount.split_once(':').unwrap_or((mount, ""));
            fs::create_dir_all(self.path(point)).unwrap();
            let anonymous = format!("/var/lib/docker/volumes/{}/_data", "0f".repeat(32));
            let (source, options, system) = match kind {
                "anonymous" => (&*anonymous, "rw", "ext4"),
                "ro" => ("/a", "ro,relatime", "ext4"),
                "tmpfs" => ("/", "rw", "tmpfs"),
                "pod" => ("/pods/1/volumes/kubernetes.io~empty-dir/a", "rw", "ext4"),
                "cri" => (
                    "/io.containerd.grpc.v1.cri/containers/1/volumes/2",
                    "rw",
                    "ext4",
                ),
                _ => ("/var/lib/docker/volumes/shop/_data", "rw", "ext4"),
            };
            let point = self.path(point);
            mountinfo += &format!(
                "2 1 8:1 {source} {} {options} - {system} a rw\n",
                point.display()
            );
        }
        DataPlaces {
            own,
            named: None,
            is_chosen: false,
            explicit: None,
            folders: vec![self.path("var/lib/rabbitmq")],
            rabbitmq: Some(self.path("var/lib/rabbitmq")),
            home_store: None,
            command: None,
            mounts: MountTable::parse(&mountinfo),
        }
    }

    /// The data directory, relative to the container.
    fn choose(&self, mounts: &str, change: impl FnOnce(&mut DataPlaces)) -> (String, ImageData) {
        let own = self.path(OWN);
        let mut places = self.places(&own, mounts);
        change(&mut places);
        let (dir, data) = places.choose();
        let dir = dir.strip_prefix(self.path("")).unwrap();
        (dir.to_str().unwrap().into(), data)
    }
}

#[test]
fn new_data_goes_to_the_mounted_volume() {
    for (mounts, folder) in [
        (
            "var/lib/rabbitmq/mnesia var/lib/rabbitmq",
            "var/lib/rabbitmq/mnesia",
        ),
        (
            "var/lib/rabbitmq:pod var/lib/rabbitmq/mnesia",
            "var/lib/rabbitmq/mnesia",
        ),
        (
            "var/lib/rabbitmq var/lib/rabbitmq/mnesia:anonymous",
            "var/lib/rabbitmq",
        ),
        (
            "var/lib/rabbitmq var/lib/rabbitmq/mnesia var/lib/rabbitmq/mnesia/rabbit@a",
            "var/lib/rabbitmq/mnesia/rabbit@a",
        ),
        ("bitnami bitnami/rabbitmq/mnesia", "bitnami/rabbitmq/mnesia"),
        ("var/lib/rabbitmq/mnesia", "var/lib/rabbitmq/mnesia"),
        (
            "var/lib/rabbitmq/mnesia/rabbit@a",
            "var/lib/rabbitmq/mnesia/rabbit@a",
        ),
        ("bitnami", "bitnami"),
        ("bitnami/rabbitmq/mnesia", "bitnami/rabbitmq/mnesia"),
        ("var/log/activemq data/activemq", "data/activemq"),
        (
            "opt/apache-activemq-5.15.9/data data",
            "opt/apache-activemq-5.15.9/data",
        ),
        ("opt/activemq/data/kahadb", "opt/activemq/data/kahadb"),
        (
            "opt/activemq/data opt/activemq/data/kahadb",
            "opt/activemq/data/kahadb",
        ),
        (
            "home/rocketmq/logs home/rocketmq/store",
            "home/rocketmq/store",
        ),
        ("root/store var/lib/rabbitmq:anonymous", "root/store"),
        ("home/rocketmq", "home/rocketmq/store"),
        ("root/store/commitlog", "root/store/commitlog"),
        ("root/store/commitlog root/store", "root/store"),
        ("data", "data"),
        ("var/lib/troika:cri data", "data"),
    ] {
        let (dir, data) = TestContainer::new().choose(mounts, |_| {});
        assert_eq!(dir, format!("{folder}/troika"));
        assert_eq!((data.loss, data.unused), (None, Vec::new()), "{mounts}");
    }
    let (dir, data) = TestContainer::new().choose("data var/lib/troika", |_| {});
    assert_eq!((&*dir, data.loss, data.is_plain), (OWN, None, true));
}

#[test]
fn data_on_no_volume_is_reported() {
    for (mounts, expected, place) in [
        ("", OWN, "but an anonymous one"),
        ("var/log/activemq data:ro", OWN, "but an anonymous one"),
        ("var/lib/troika:pod", OWN, "on no volume:"),
        ("var/lib/troika:cri", OWN, "on no volume:"),
        (
            "var/lib/rabbitmq:tmpfs",
            "var/lib/rabbitmq/troika",
            "on no volume:",
        ),
    ] {
        let (dir, data) = TestContainer::new().choose(mounts, |_| {});
        assert_eq!(dir, expected);
        assert!(data.loss.unwrap().contains(place), "{mounts}");
    }
}

#[test]
fn a_file_names_the_directory_if_that_is_on_a_volume_and_a_variable_always() {
    for (mounts, is_chosen, expected, is_lost) in [
        ("srv root/store", false, "srv/a/troika", false),
        ("root/store", false, "root/store/troika-srv-a", false),
        ("", false, OWN, true),
        ("root/store", true, "srv/a/troika", true),
    ] {
        let container = TestContainer::new();
        let (dir, data) = container.choose(mounts, |places| {
            (places.named, places.is_chosen) = (Some(container.path("srv/a/troika")), is_chosen);
        });
        let root = container.path("").to_string_lossy().replace('/', "-");
        let dir = dir.replace(&root, "-");
        assert_eq!(
            (&*dir, data.loss.is_some()),
            (expected, is_lost),
            "{mounts}"
        );
    }
}

#[test]
fn existing_data_is_found_and_other_data_is_named() {
    let container = TestContainer::new();
    container.write("data/troika/node", "");
    assert_eq!(container.choose("data root/store", |_| {}).0, "data/troika");
    container.write("var/lib/troika/node", "");
    container.write("root/store/commitlog/0", "");
    container.write("data/activemq/kahadb/db.data", "");
    container.write("var/lib/rabbitmq/mnesia/rabbit@a/msg_stores", "");
    let (dir, data) = container.choose("data root/store var/lib/rabbitmq", |_| {});
    assert_eq!(dir, OWN);
    assert!(data.loss.unwrap().contains("move its files to"));
    let parts = [
        "data/troika has data of Troika",
        "mnesia has RabbitMQ's data",
        "kahadb has ActiveMQ's data",
        "store has RocketMQ's data",
    ];
    assert_eq!(data.unused.len(), parts.len(), "{:?}", data.unused);
    let mut config = ServerConfig::default();
    config.foreign.other_data.clone_from(&data.other_data);
    config.data_dir.0 = container.path(OWN);
    config.check_other_data().unwrap();
    // A container engine creates the image's own volume.
    fs::remove_file(container.path(OWN).join("node")).unwrap();
    assert!(config.check_other_data().is_err());
    for (line, part) in data.unused.iter().zip(parts) {
        assert!(line.contains(part), "{line}");
    }
}

#[test]
fn data_beside_an_inner_volume_is_used_and_reported_until_it_is_moved() {
    let (outer, inner) = ("var/lib/rabbitmq/troika", "var/lib/rabbitmq/mnesia/troika");
    for kind in ["", ":pod"] {
        let container = TestContainer::new();
        let mounts = format!("var/lib/rabbitmq{kind} var/lib/rabbitmq/mnesia");
        container.write(&format!("{outer}/node"), "");
        let (dir, data) = container.choose(&mounts, |_| {});
        assert_eq!(dir, outer);
        assert!(data.loss.unwrap().ends_with(inner));
        fs::rename(container.path(outer), container.path(inner)).unwrap();
        let (dir, data) = container.choose(&mounts, |_| {});
        assert_eq!((&*dir, data.loss, data.unused), (inner, None, Vec::new()));
    }
}

#[test]
fn a_named_store_wins_over_the_data_in_usual_places_but_that_of_a_release() {
    for (mounts, data, named, expected) in [
        (
            "home/rocketmq",
            "home/rocketmq/store",
            "home/rocketmq/b",
            "home/rocketmq/b",
        ),
        ("srv data", "data", "srv", "srv"),
        (
            "srv var/lib/rabbitmq",
            "var/lib/rabbitmq",
            "srv",
            "var/lib/rabbitmq",
        ),
        (
            "srv var/lib/rabbitmq var/lib/rabbitmq/mnesia",
            "var/lib/rabbitmq/mnesia",
            "srv",
            "srv",
        ),
    ] {
        let container = TestContainer::new();
        container.write(&format!("{data}/troika/node"), "");
        let choose = || container.choose(mounts, |it| it.explicit = Some(container.path(named)));
        let (dir, found) = choose();
        assert_eq!(dir, format!("{expected}/troika"));
        assert_eq!(
            found.unused.len(),
            usize::from(data != expected),
            "{mounts}"
        );
        container.write(&format!("{named}/troika/node"), "");
        assert_eq!(choose().0, format!("{named}/troika"));
    }
    // A store that is on no volume gets a substitute of its own.
    let container = TestContainer::new();
    container.write("data/troika/node", "");
    let choose = |mounts| {
        container
            .choose(mounts, |it| it.explicit = Some("/none/b".into()))
            .0
    };
    assert_eq!(choose("data"), "data/troika-none-b");
    container.write("data/troika-none-b/node", "");
    assert_eq!(choose("data root/store"), "data/troika-none-b");
}

#[test]
fn a_name_server_never_takes_the_directory_of_a_broker() {
    let container = TestContainer::new();
    let choose = |mounts| container.choose(mounts, |it| it.command = Some("mqnamesrv"));
    container.write("opt/store/troika/node", "");
    assert_eq!(choose("opt/store").0, "opt/store/troika-mqnamesrv");
    // Its own, from an earlier release.
    container.write("var/lib/troika/node", "");
    assert_eq!(choose("").0, OWN);
    std::os::unix::fs::symlink(container.path(OWN), container.path(OWN).join("in-use")).unwrap();
    let (dir, data) = choose("");
    assert_eq!(
        (&*dir, data.loss),
        ("var/lib/troika/troika-mqnamesrv", None)
    );
    assert_eq!(data.in_use, Some(container.path(OWN)));
}

fn variables(text: &str) -> Vec<(String, String)> {
    let pairs = text.split_whitespace().filter_map(|it| it.split_once('='));
    pairs
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

fn load(container: &TestContainer, text: &str) -> Result<ServerConfig, String> {
    let own = container.path("own").display().to_string();
    let all = variables(&format!(
        "TROIKA_IMAGE_VOLUME={own} TROIKA__DATA_DIR={own}/a {text}"
    ));
    ServerConfig::parse(Path::new("troika.toml"), "", all, []).map_err(|it| it.to_string())
}

#[test]
fn the_accounts_of_activemqs_images_become_users() {
    let container = TestContainer::new();
    container.write("secret", "sesame\n");
    let from_file = format!(
        "ACTIVEMQ_USERNAME=app ACTIVEMQ_PASSWORD_FILE={} ACTIVEMQ_REMOVE_DEFAULT_ACCOUNT=true",
        container.path("secret").display()
    );
    let groups = "ACTIVEMQ_CONFIG_AUTHENABLED=true ACTIVEMQ_USERS_w=x ACTIVEMQ_GROUPS_writes=w \
                  ACTIVEMQ_CONFIG_DEFAULTACCOUNT=false";
    for (text, users, needs_login) in [
        ("ACTIVEMQ_MIN_MEMORY=1 ACTIVEMQ_PASSWORD=x", "", false),
        ("ACTIVEMQ_WEB_PASSWORD=x", "admin+", false),
        (
            "ACTIVEMQ_CONNECTION_USER=app ACTIVEMQ_CONNECTION_PASSWORD=x",
            "admin+local app",
            true,
        ),
        (
            "ACTIVEMQ_CONNECTION_USER=admin ACTIVEMQ_CONNECTION_PASSWORD=x ACTIVEMQ_WEB_PASSWORD=y",
            "admin",
            true,
        ),
        (&from_file, "app", true),
        (groups, "w", true),
    ] {
        let config = load(&container, text).unwrap();
        let shown = config.users.iter().map(|user| {
            let is_admin = user.tags.contains(&"administrator".into());
            let (admin, local) = (["", "+"][usize::from(is_admin)], ["", "local"]);
            format!(
                "{}{admin}{}",
                user.name,
                local[usize::from(user.loopback_only)]
            )
        });
        assert_eq!(Vec::from_iter(shown).join(" "), users, "{text}");
        let networks = &config.access.anonymous_networks;
        assert_eq!(*networks, needs_login.then(Vec::new), "{text}");
        assert_eq!(config.activemq.authorization.is_some(), text == groups);
        assert!(!config.access.activemq_anonymous);
        assert_eq!(config.trust().admits_anonymous, !needs_login, "{text}");
    }
    for others in ["TROIKA_USER=a TROIKA_PASSWORD=b", "RABBITMQ_DEFAULT_PASS=b"] {
        let config = load(&container, &format!("ACTIVEMQ_WEB_PASSWORD=x {others}")).unwrap();
        assert!(!config.trust().admits_anonymous, "{others}");
    }
    for (text, error) in [
        (
            "ACTIVEMQ_CONNECTION_USER=app",
            "ACTIVEMQ_CONNECTION_PASSWORD is not set",
        ),
        ("ACTIVEMQ_ENABLED_AUTH=yes", "true or false"),
        ("ACTIVEMQ_USERNAME_FILE=/none", "cannot read /none"),
        ("RABBITMQ_ENABLE_LDAP=yes", "no LDAP"),
    ] {
        assert!(
            load(&container, text).unwrap_err().contains(error),
            "{text}"
        );
    }
}

#[test]
fn a_mounted_activemq_xml_is_found_and_opens_only_its_connectors() {
    let container = TestContainer::new();
    let file = "opt/apache-activemq-5.15.9/conf/activemq.xml";
    let xml = r#"<broker><persistenceAdapter><kahaDB directory="/mnt/a"/></persistenceAdapter><transportConnectors>
        <transportConnector uri="tcp://127.0.0.1:61616"/></transportConnectors></broker>"#;
    container.write(file, xml);
    let (file, root) = (container.path(file), container.path(""));
    assert_eq!(activemq::find_file(&[], &root), Some(file.clone()));
    let folders = crate::foreign::activemq::store_folders(&file);
    assert_eq!(folders.0, Some("/mnt/a".into()));
    let folder = file.parent().unwrap().display();
    for (import, more, expected) in [
        ("", "", ""),
        ("", "TROIKA_TRUST=private", ""),
        ("", "TROIKA__LISTENERS__AMQP=5672", "amqp"),
        ("<import resource='jetty.xml'/>", "", "activemq_api"),
    ] {
        fs::write(&file, format!("<beans>{xml}{import}</beans>")).unwrap();
        let config = load(&container, &format!("ACTIVEMQ_CONF={folder} {more}")).unwrap();
        assert_eq!(exposed(&config), expected, "{import} {more}");
    }
}

#[test]
fn beside_activemq_xml_the_account_of_the_console_is_no_user_of_the_broker() {
    let container = TestContainer::new();
    let xml = "<broker><plugins><simpleAuthenticationPlugin><users>\
        <authenticationUser username='admin' password='a'/></users></simpleAuthenticationPlugin></plugins></broker>";
    container.write("conf/activemq.xml", xml);
    let folder = container.path("conf");
    let text = format!("ACTIVEMQ_CONF={} ACTIVEMQ_WEB_PASSWORD=b", folder.display());
    let users = load(&container, &text).unwrap().users;
    let users = users
        .iter()
        .map(|it| format!("{} {}", it.name, it.tags.last().unwrap()));
    assert_eq!(
        Vec::from_iter(users),
        ["admin activemq-only", "admin@console http-only"]
    );
    assert!(!load(&container, &text).unwrap().has_only_console_users());
    container.write("conf/activemq.xml", "<broker/>");
    assert!(load(&container, &text).unwrap().has_only_console_users());
    let own = load(
        &container,
        &format!("{text} TROIKA_USER=a TROIKA_PASSWORD=b"),
    );
    assert!(!own.unwrap().has_only_console_users());
}

#[test]
fn a_variable_for_a_client_leaves_the_console_its_default_account() {
    let container = TestContainer::new();
    container.write(
        "conf/activemq.xml",
        "<beans><broker/><import resource='jetty.xml'/></beans>",
    );
    let folder = container.path("conf");
    let users = |more: &str| {
        let text = format!(
            "ACTIVEMQ_CONF={} ACTIVEMQ_USERS_app=x {more}",
            folder.display()
        );
        let users = load(&container, &text).unwrap().users;
        let names = users
            .iter()
            .map(|it| format!("{}:{}", it.name, it.loopback_only));
        Vec::from_iter(names).join(" ")
    };
    assert_eq!(users(""), "admin:true app:false");
    assert_eq!(users("ACTIVEMQ_CONFIG_DEFAULTACCOUNT=false"), "app:false");
    assert!(!users("TROIKA_USER=a TROIKA_PASSWORD=b").contains("admin"));
    container.write("conf/jetty-realm.properties", "ops: sesame, admin");
    assert_eq!(users(""), "ops:false app:false");
}

#[test]
fn guest_uses_activemqs_api_only_by_order() {
    let container = TestContainer::new();
    let admits = |text| load(&container, text).unwrap().http.activemq_default_guest;
    assert!(!admits("TROIKA_TRUST=private"));
    assert!(admits("TROIKA__HTTP__ACTIVEMQ_DEFAULT_GUEST=true"));
}

#[test]
fn a_realm_without_activemq_xml_replaces_the_default_users() {
    let container = TestContainer::new();
    container.write("conf/jetty-realm.properties", "ops: sesame, admin");
    let folder = container.path("conf");
    for (more, expected, is_open) in [
        ("", "ops", true),
        ("TROIKA_USER=a TROIKA_PASSWORD=b", "a", false),
        (
            "ACTIVEMQ_CONNECTION_USER=a ACTIVEMQ_CONNECTION_PASSWORD=b",
            "a ops",
            false,
        ),
    ] {
        let config = load(
            &container,
            &format!("ACTIVEMQ_CONF={} {more}", folder.display()),
        )
        .unwrap();
        let names = Vec::from_iter(config.users.iter().map(|it| &*it.name));
        assert_eq!(names.join(" "), expected);
        assert!(!config.access.default_users && !config.access.activemq_anonymous);
        assert_eq!(config.trust().admits_anonymous, is_open, "{more}");
    }
}

#[test]
fn the_password_of_a_variable_replaces_that_of_the_realm() {
    let container = TestContainer::new();
    container.write(
        "conf/jetty-realm.properties",
        "admin: admin, admin\nops: sesame, admin",
    );
    let folder = container.path("conf");
    let text = format!(
        "ACTIVEMQ_CONF={} ACTIVEMQ_WEB_PASSWORD=strong",
        folder.display()
    );
    let password = |name: &str| {
        let mut users = load(&container, &text).unwrap().users.into_iter();
        users.find(|it| it.name == name).unwrap().password
    };
    let expected = Some(crate::PasswordConfig::Clear("strong".into()));
    assert_eq!(password("admin"), expected);
    // The tag of the realm keeps its restrictions.
    assert!(load(&container, &text).unwrap().has_only_console_users());
    let xml = "<beans><broker><plugins><simpleAuthenticationPlugin/></plugins></broker>\
        <import resource='jetty.xml'/></beans>";
    container.write("conf/activemq.xml", xml);
    assert_eq!(password("admin@console"), expected);
    let users = load(&container, &text.replace("_WEB_", "_ADMIN_"))
        .unwrap()
        .users;
    let of_realm = users.into_iter().find(|it| it.name == "admin@console");
    assert_eq!(of_realm.unwrap().password, expected);
}

/// A container with the realm `admin: admin`, and a plugin whose `admin` has this password.
fn secured_container(password: &str) -> (TestContainer, String) {
    let container = TestContainer::new();
    let xml = format!(
        "<beans><broker><plugins><simpleAuthenticationPlugin><users>\
         <authenticationUser username='admin' password='{password}' groups='admins'/>\
         </users></simpleAuthenticationPlugin></plugins></broker><import resource='jetty.xml'/></beans>"
    );
    container.write("conf/activemq.xml", &xml);
    container.write("conf/jetty-realm.properties", "admin: admin, admin");
    let text = format!("ACTIVEMQ_CONF={}", container.path("conf").display());
    (container, text)
}

fn has_tag(config: &ServerConfig, name: &str, tag: &str) -> bool {
    let user = config.users.iter().find(|it| it.name == name).unwrap();
    user.tags.iter().any(|it| it == tag)
}

#[test]
fn the_new_password_of_the_realm_decides_on_the_rights_of_the_brokers_user() {
    for (of_broker, has_rights) in [("admin", false), ("strong", true)] {
        let (container, text) = secured_container(of_broker);
        let config = load(&container, &format!("{text} ACTIVEMQ_WEB_PASSWORD=strong")).unwrap();
        assert_eq!(
            has_tag(&config, "admin@console", "activemq-only"),
            has_rights
        );
    }
}

#[test]
fn a_variable_for_clients_does_not_open_the_console_to_the_brokers_users() {
    let (container, text) = secured_container("secret");
    let text = format!("{text} ACTIVEMQ_CONNECTION_USER=app ACTIVEMQ_CONNECTION_PASSWORD=x");
    assert!(!load(&container, &text).unwrap().http.activemq_only_users);
}

#[test]
fn the_restrictions_of_the_console_hold_for_the_users_of_files_and_variables() {
    let container = TestContainer::new();
    let text = format!("ACTIVEMQ_CONF={}", container.path("conf").display());
    container.write("conf/jetty-realm.properties", "ops: sesame, admin");
    for (is_closed, is_local) in [("true", true), ("false", false)] {
        let config = load(
            &container,
            &format!("{text} ACTIVEMQ_DISALLOW_WEBCONSOLE={is_closed}"),
        );
        assert_eq!(
            config
                .unwrap()
                .access
                .loopback_users
                .contains(&"ops".into()),
            is_local
        );
    }
    container.write("conf/jetty-realm.properties", "admin: admin, admin");
    let xml = "<beans><bean class='org.eclipse.jetty.server.handler.InetAccessHandler'/></beans>";
    container.write("conf/jetty.xml", xml);
    let config = load(&container, &format!("{text} ACTIVEMQ_WEB_PASSWORD=strong")).unwrap();
    assert!(has_tag(&config, "admin", "console"));
}

#[test]
fn a_local_address_list_without_activemq_xml_keeps_other_machines_out() {
    let container = TestContainer::new();
    let xml = "<beans><bean class='org.eclipse.jetty.server.handler.InetAccessHandler'/></beans>";
    container.write("conf/jetty.xml", xml);
    let text = format!("ACTIVEMQ_CONF={}", container.path("conf").display());
    let networks = load(&container, &text).unwrap().http.activemq_networks;
    assert_eq!(networks, Some(Vec::new()));
}

fn exposed(config: &ServerConfig) -> String {
    Vec::from_iter(config.listeners.exposed().map(|(name, _)| name.as_str())).join(" ")
}

#[test]
fn a_broker_conf_opens_only_rocketmqs_ports_and_admits_nobody() {
    const PORTS: &str = "nameserver remoting remoting_vip grpc";
    let container = TestContainer::new();
    let file = format!(
        "TROIKA__ROCKETMQ__FILE={}",
        container.path("b.conf").display()
    );
    for (text, expected) in [
        ("brokerName=a", PORTS),
        ("brokerIP1=10.0.0.1", PORTS),
        ("bindAddress=127.0.0.1", ""),
    ] {
        container.write("b.conf", text);
        for trust in ["", "private"] {
            let config = load(&container, &format!("{file} TROIKA_TRUST={trust}")).unwrap();
            assert_eq!(exposed(&config), expected, "{text}");
            assert_eq!(config.access.anonymous_networks, None);
        }
    }
    let plain = load(&container, "").unwrap();
    assert_eq!(
        plain.listeners.exposed().count(),
        plain.listeners.open().count()
    );
}

#[test]
fn all_addresses_include_ipv6_unless_troikas_own_settings_name_one() {
    use crate::ListenerName::{ActivemqApi, Amqp, Openwire, Remoting};
    const BOTH: &str = "0.0.0.0 ::";
    let container = TestContainer::new();
    container.write("b.conf", "brokerIP1=10.0.0.1");
    container.write(
        "a.xml",
        "<broker><transportConnectors><transportConnector uri='tcp://0.0.0.0:61616'/></transportConnectors></broker>",
    );
    let conf = format!(
        "TROIKA__ROCKETMQ__FILE={}",
        container.path("b.conf").display()
    );
    let xml = format!(
        "TROIKA__ACTIVEMQ__FILE={}",
        container.path("a.xml").display()
    );
    for (text, listener, expected) in [
        ("", Amqp, BOTH),
        ("TROIKA__LISTENERS__BIND=0.0.0.0", Amqp, "0.0.0.0"),
        (&conf, Remoting, BOTH),
        (&xml, Openwire, BOTH),
        (&xml, ActivemqApi, "localhost"),
        (
            &format!("{xml} TROIKA__LISTENERS__BIND=0.0.0.0"),
            Openwire,
            "0.0.0.0",
        ),
    ] {
        let config = load(&container, text).unwrap();
        let hosts = config
            .listeners
            .hosts(listener)
            .iter()
            .map(ToString::to_string);
        assert_eq!(Vec::from_iter(hosts).join(" "), expected, "{text}");
    }
}

#[test]
fn files_name_folders_for_data() {
    let container = TestContainer::new();
    container.write("b.conf", "storePathCommitLog=/mq/a,/mq/b");
    container.write(
        "etc/rabbitmq-env.conf",
        "MNESIA_BASE=/mq/db\nMNESIA_DIR=$HOME/a",
    );
    let text = format!(
        "TROIKA__ROCKETMQ__FILE={} TROIKA__RABBITMQ__FILE={} TROIKA__RABBITMQ__VOLUME=/none",
        container.path("b.conf").display(),
        container.path("etc").display()
    );
    let expected = [
        ("RABBITMQ_MNESIA_BASE", "/mq/db".into()),
        ("storePathCommitLog", "/mq/a".into()),
    ];
    assert_eq!(
        load(&container, &text).unwrap().foreign.store_folders,
        expected
    );
}

#[test]
fn a_file_overrides_bitnamis_variable_and_an_unreadable_one_is_reported() {
    let container = TestContainer::new();
    container.write("cookie", "a cookie from a mounted secret\n");
    container.write("name", "app\n");
    let text = format!(
        "RABBITMQ_ERL_COOKIE=other RABBITMQ_ERL_COOKIE_FILE={} RABBITMQ_USERNAME_FILE={} RABBITMQ_PASSWORD=x \
         RABBITMQ_VHOST_FILE=/none TROIKA__CLUSTER__DISCOVERY=ordinal RABBITMQ_NODE_NAME=rabbit@mq-0.nodes",
        container.path("cookie").display(),
        container.path("name").display()
    );
    let config = load(&container, &text).unwrap();
    assert_eq!(config.users[0].name, "app");
    let reported = format!("{:?}", config.foreign);
    assert!(reported.contains("cannot read /none"), "{reported}");
    let cookie = config.cluster.unwrap().cookie.unwrap();
    assert_eq!(cookie.0, "a cookie from a mounted secret");
    // Outside the image, they may be meant for another program.
    let mut outside = variables(&text);
    bitnami::read_variable_files(&mut outside);
    assert_eq!(outside, variables(&text));
}

#[test]
fn bitnamis_variables_and_files_yield_to_the_official_ones() {
    let container = TestContainer::new();
    for (text, name) in [
        ("RABBITMQ_PASSWORD=x", "user"),
        ("RABBITMQ_USERNAME=app RABBITMQ_PASSWORD=x", "app"),
        ("RABBITMQ_USERNAME=app RABBITMQ_DEFAULT_PASS=y", "guest"),
    ] {
        let users = load(&container, text).unwrap().users;
        assert_eq!((&*users[0].name, users[0].loopback_only), (name, false));
    }
    container.write("bitnami/rabbitmq/conf/custom.conf", "");
    let mut environment = Vec::new();
    bitnami::rename(&mut environment, &container.path(""), false);
    assert_eq!(environment[0].0, "RABBITMQ_CONFIG_FILES");
}

#[test]
fn the_password_of_a_start_script_is_not_bitnamis() {
    let container = TestContainer::new();
    for (text, is_node, is_bitnamis) in [
        ("RABBITMQ_USER=app", true, false),
        ("RABBITMQ_USER=app", false, true),
        ("RABBITMQ_USER=app RABBITMQ_ERL_COOKIE=c", true, true),
        ("RABBITMQ_USER=app RABBITMQ_USERNAME=app", true, true),
        ("", true, true),
    ] {
        let mut environment = variables(&format!("RABBITMQ_PASSWORD=x {text}"));
        bitnami::rename(&mut environment, &container.path(""), is_node);
        let has_user = environment
            .iter()
            .any(|(name, _)| name == "RABBITMQ_DEFAULT_USER");
        assert_eq!(has_user, is_bitnamis, "{text} {is_node}");
    }
}

#[test]
fn bitnamis_user_is_local_unless_the_variable_or_a_file_decides() {
    let container = TestContainer::new();
    container.write("own.conf", "");
    container.write("more/custom.conf", "loopback_users.user = false");
    let [own, more] = ["own.conf", "more"].map(|it| container.path(it).display().to_string());
    for (text, is_local) in [
        ("", true),
        ("RABBITMQ_USERNAME=guest", true),
        ("RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS=yes", false),
        ("RABBITMQ_DEFAULT_PASS=y", false),
        (&format!("RABBITMQ_CONF_FILE={own}"), false),
        (
            &format!("TROIKA__RABBITMQ__FILE={more} RABBITMQ_CONFIG_FILES={more}"),
            false,
        ),
    ] {
        let config = load(&container, &format!("RABBITMQ_PASSWORD=x {text}")).unwrap();
        assert_eq!(
            config.access.loopback_users.contains(&config.users[0].name),
            is_local,
            "{text}"
        );
        let is_advised = format!("{:?}", config.foreign).contains("ALLOW_WEB_ACCESS=true");
        assert_eq!(is_advised, is_local, "{text}");
        let mut lines = config.foreign.keys.iter().map(ToString::to_string);
        assert!(!lines.any(|it| it.contains("ACCESS is without effect")));
    }
}

#[test]
fn bitnamis_node_joins_the_first_and_its_default_user_needs_trust() {
    let container = TestContainer::new();
    let text =
        "RABBITMQ_NODE_NAME=rabbit@b RABBITMQ_CLUSTER_NODE_NAME=rabbit@a RABBITMQ_ERL_COOKIE=x";
    let config = load(&container, text).unwrap();
    let user = &config.users[0];
    assert_eq!((&*user.name, user.loopback_only), ("user", true));
    assert!(config.trust().users.contains(&user.name));
    let cluster = config.cluster.unwrap();
    assert_eq!(cluster.name(), "b:25672");
    assert_eq!(cluster.seeds[0].to_string(), "a:25672");
}
