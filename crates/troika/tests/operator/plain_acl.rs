//! `mqbroker` with `aclEnable=true`, while its `plain_acl.yml` is edited.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::json;

use crate::http::call;
use crate::mq_scripts::{ScriptHome, own_address, send};
use crate::server::{OperatorServer, refusal};
use crate::waiting::until;

const ACCOUNTS: &str = "accounts:
- {accessKey: operator, secretKey: operator-secret, admin: true}
- {accessKey: the-shop, secretKey: shop-secret, topicPerms: [orders=PUB]}
";

struct AclHome {
    home: ScriptHome,
    master: SocketAddr,
    slave: SocketAddr,
}

impl AclHome {
    /// Each test has its own `port`, and the 20 above it.
    fn new(port: u16, access: &str) -> AclHome {
        let (home, ip) = (ScriptHome::new(), own_address(0));
        let [master, slave] = [0, 10].map(|it| SocketAddr::from((ip, port + it)));
        fs::create_dir(home.0.path().join("conf")).unwrap();
        let of_slave = format!(
            "brokerId=1\nbrokerRole=SLAVE\nhaMasterAddress={ip}:{}",
            port + 1
        );
        for (name, at, role) in [
            ("m", master, "brokerRole=ASYNC_MASTER"),
            ("s", slave, &of_slave),
        ] {
            let text = format!(
                "bindAddress={ip}\nlistenPort={}\n{role}\n{access}",
                at.port()
            );
            home.write(&format!("conf/{name}.properties"), &text);
        }
        AclHome {
            home,
            master,
            slave,
        }
    }

    fn command(&self, line: &str) -> std::process::Command {
        let mut command = self.home.command(line);
        command.env("ROCKETMQ_HOME", self.home.0.path());
        command
    }

    fn start(&self, name: &str) -> OperatorServer {
        let command = self.command(&format!("mqbroker -c conf/{name}.properties"));
        self.home.start(command, &format!("{name}.log")).0
    }

    /// The output of `mqadmin` with these keys, or `None` if it fails.
    fn admin(&self, keys: &str, at: SocketAddr, line: &str) -> Option<String> {
        let (name, secret) = keys.split_once(':').unwrap();
        let keys = format!("accessKey: {name}\nsecretKey: {secret}\n");
        self.home.write("conf/tools.yml", &keys);
        let line = format!("troika mqadmin {line} -b {at}");
        let output = self.command(&line).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        output.status.success().then_some(text)
    }

    /// Runs a command of Troika's own tool at the master.
    #[track_caller]
    fn operate(&self, line: &str) -> String {
        let folder = format!(".local/state/troika/mqbroker-{}", self.master.port());
        let (code, said) = self.home.run(&format!("troika {line} --data-dir {folder}"));
        assert_eq!(code, 0, "{line}: {said}");
        said
    }

    fn admits(&self, keys: &str, at: SocketAddr) -> bool {
        self.admin(keys, at, "brokerStatus").is_some()
    }
}

#[test]
fn a_change_of_the_file_applies_and_a_broken_file_opens_nothing() {
    let it = AclHome::new(13_100, "aclEnable=true");
    let broken =
        format!("globalWhiteRemoteAddresses: ['*']\n{ACCOUNTS}- {{accessKey: newcomer}}\n");
    let error = "plain_acl.yml: line 5: the account has no secretKey";
    it.home.write("conf/plain_acl.yml", &broken);
    assert!(refusal(it.command("mqbroker -c conf/m.properties")).contains(error));

    it.home.write("conf/plain_acl.yml", ACCOUNTS);
    let server = it.start("m");
    for (text, said) in [(&*broken, error), ("", "plain_acl.yml is empty")] {
        it.home.write("conf/plain_acl.yml", text);
        server.says(said);
        assert!(it.admits("the-shop:shop-secret", it.master) && !it.admits("any:thing", it.master));
    }
    it.home.write(
        "conf/plain_acl.yml",
        &ACCOUNTS.replace("the-shop", "newcomer"),
    );
    server.says("RocketMQ's accounts are read again");
    assert!(it.admits("newcomer:shop-secret", it.master));
    assert!(!it.admits("the-shop:shop-secret", it.master));
}

#[test]
fn a_slave_in_the_white_list_needs_no_secret_and_gets_the_changes_of_its_master() {
    let it = AclHome::new(13_200, "aclEnable=true");
    let file = format!("globalWhiteRemoteAddresses: [127.*.*.*]\n{ACCOUNTS}");
    it.home.write("conf/plain_acl.yml", &file);
    let (_master, slave) = (it.start("m"), it.start("s"));
    slave.says("this broker is a slave of");
    let has = |name: &str| {
        let listed = it.admin("operator:operator-secret", it.slave, "getAclConfig");
        listed.is_some_and(|listed| listed.contains(name))
    };
    until("the slave has the accounts", || has("the-shop"));
    it.home
        .write("conf/plain_acl.yml", &file.replace("the-shop", "newcomer"));
    until("the slave has the change", || {
        has("newcomer") && !has("the-shop")
    });
}

#[test]
fn without_a_white_list_a_slave_proves_the_secret_of_the_first_administrator() {
    let it = AclHome::new(13_900, "aclEnable=true");
    let write = |text: &str| it.home.write("conf/plain_acl.yml", text);
    write(&ACCOUNTS.replace("admin: true", "admin: false"));
    assert!(refusal(it.command("mqbroker -c conf/s.properties")).contains("need the same secret"));
    write(ACCOUNTS);
    let _master = it.start("m");
    let other = ScriptHome::new();
    fs::create_dir(other.0.path().join("conf")).unwrap();
    let of_slave = fs::read_to_string(it.home.0.path().join("conf/s.properties")).unwrap();
    other.write("conf/s.properties", &of_slave);
    other.write(
        "conf/plain_acl.yml",
        &ACCOUNTS.replace("operator-secret", "guessed-secret"),
    );
    let mut command = other.command("mqbroker -c conf/s.properties");
    command.env("ROCKETMQ_HOME", other.0.path());
    let stranger = OperatorServer::of(command, other.0.path().join("s.log"));
    stranger.says("secret");
    assert!(!stranger.log().contains("this broker is a slave of"));
    drop(stranger);
    let slave = it.start("s");
    slave.says("this broker is a slave of");
    until("the slave has the accounts", || {
        it.admits("the-shop:shop-secret", it.slave)
    });
}

#[test]
fn brokers_of_acl_2_prove_their_inner_credentials_to_each_other() {
    let access = r#"authenticationEnabled=true
innerClientAuthenticationCredentials={"accessKey":"inner","secretKey":"between-brokers"}"#;
    let it = AclHome::new(13_300, access);
    let path = it.home.0.path().join("conf/s.properties");
    let wrong = fs::read_to_string(path)
        .unwrap()
        .replace("between", "guessed");
    it.home.write("conf/x.properties", &wrong);
    let _master = it.start("m");
    let command = it.command("mqbroker -c conf/x.properties");
    let stranger = OperatorServer::of(command, it.home.0.path().join("x.log"));
    stranger.says("secret");
    assert!(!stranger.log().contains("this broker is a slave of"));
    drop(stranger);
    let _slave = it.start("s");
    until("the slave has the user", || {
        it.admits("inner:between-brokers", it.slave)
    });
    assert!(!it.admits("inner:guessed-brokers", it.slave));
    // Apache's tool asks all brokers of a cluster, in any order.
    let admin = |at, line| it.admin("inner:between-brokers", at, line);
    for at in [it.slave, it.master, it.slave] {
        until("the user is created", || {
            admin(at, "createUser -u shop -p sesame").is_some()
        });
    }
    assert!(admin(it.slave, "createUser -u shop -p another").is_none());
    assert!(
        admin(it.master, "getUser -u shop")
            .unwrap()
            .contains("shop")
    );
}

#[test]
fn the_word_all_allows_something_in_an_account_that_moves_to_acl_2() {
    let it = AclHome::new(
        13_800,
        "authenticationEnabled=true\nauthorizationEnabled=true\nmigrateAuthFromV1Enabled=true\n\
         innerClientAuthenticationCredentials={\"accessKey\":\"inner\",\"secretKey\":\"between-brokers\"}",
    );
    let file =
        "accounts:\n- {accessKey: the-shop, secretKey: shop-secret, topicPerms: [a=ALL, b=deny]}";
    it.home.write("conf/plain_acl.yml", file);
    let _master = it.start("m");
    let listed = it.admin(
        "inner:between-brokers",
        it.master,
        "getAcl -s User:the-shop",
    );
    let listed = Vec::from_iter(listed.as_deref().unwrap().split_whitespace()).join(" ");
    for entry in ["Topic:a [Pub, Sub] null Allow", "Topic:b [All] null Deny"] {
        assert!(listed.contains(entry), "{listed}");
    }
}

#[test]
fn the_template_admits_nobody_until_its_example_is_filled_in() {
    let it = AclHome::new(13_400, "aclEnable=true");
    let template = include_str!("../../../../deploy/rocketmq/conf/plain_acl.yml");
    it.home.write("conf/plain_acl.yml", template);
    let server = it.start("m");
    assert_eq!(send(it.master), Some(16));
    let example = template.replace("\n#  ", "\n  ");
    it.home.write("conf/plain_acl.yml", &example);
    server.says("plain_acl.yml: line 6: the account has no secretKey");
    let filled = example.replace("secretKey:", "secretKey: our-own-secret");
    it.home.write("conf/plain_acl.yml", &filled);
    server.says("RocketMQ's accounts are read again");
    assert!(it.admits("orders-app:our-own-secret", it.master));
    assert_eq!(send(it.master), Some(16));
}

#[test]
fn an_account_with_a_password_sees_all_brokers_in_the_console() {
    // Consoles are at 127.0.0.1, so these ports belong to this process.
    let port = 14_001 + 20 * (std::process::id() % 100) as u16;
    let names = format!("{}:{}", own_address(0), port + 5);
    let it = AclHome::new(port, &format!("aclEnable=true\nnamesrvAddr={names}"));
    let other = fs::read_to_string(it.home.0.path().join("conf/m.properties")).unwrap();
    let other = format!("{other}\nbrokerName=other\nlistenPort={}", port + 10);
    it.home.write("conf/other.properties", &other);
    it.home.write("conf/plain_acl.yml", ACCOUNTS);
    let line = names.replace(':', " --nameserver-port ");
    let command = it.command(&format!("mqnamesrv --bind {line}"));
    let _servers = [
        it.home.start(command, "names.log").0,
        it.start("m"),
        it.start("other"),
    ];
    let console = SocketAddr::from((Ipv4Addr::LOCALHOST, port + 5000));
    let ask = |login: &str| {
        let login = BASE64_STANDARD.encode(login);
        call(console, &login, "GET", "/troika/brokers", "")
    };
    let column = |login: &str, name: &str| {
        let brokers = ask(login).json()["brokers"].as_array().unwrap().clone();
        Vec::from_iter(brokers.iter().map(|it| it[name].clone()))
    };
    for login in ["guest:guest", "operator:operator-secret"] {
        assert_eq!(ask(login).status, 401, "{login}");
    }
    it.operate("user password operator --password for-the-console");
    until("both tell their backlog", || {
        column("operator:for-the-console", "backlog") == [json!(0), json!(0)]
    });
    // The keys of the last survey are not lent to a user without any.
    it.operate("user add viewer --password for-the-viewer --tags monitoring");
    let faults = column("viewer:for-the-viewer", "fault");
    assert!(
        faults.len() == 2 && faults.iter().all(|it| it.to_string().contains("16")),
        "{faults:?}"
    );
}

/// `cargo xtask differential rocketmq-migration` has the accounts of Apache's brokers, which reveal their secrets.
#[test]
fn a_migration_names_the_accounts_whose_secret_is_hidden() {
    let names = format!("{}:13505", own_address(0));
    let it = AclHome::new(13_500, &format!("aclEnable=true\nnamesrvAddr={names}"));
    it.home.write("conf/plain_acl.yml", ACCOUNTS);
    let line = names.replace(':', " --nameserver-port ");
    let command = it.command(&format!("mqnamesrv --bind {line}"));
    let _source = [it.home.start(command, "names.log").0, it.start("m")];
    let target = AclHome::new(13_600, "");
    let _target = target.start("m");
    let url = format!("rocketmq://operator:operator-secret@{names}");
    until("the source is listed", || {
        let listed = it.home.run(&format!("troika mqadmin topicList -n {names}"));
        listed.1.contains("TBW102")
    });
    let said = target.operate(&format!("migrate start {url} --dry-run --partial"));
    let remark = "not carried over, because the source hides their SecretKey: operator, the-shop";
    assert!(said.contains(remark), "{said}");
}

/// A migration hands accounts over in this form.
#[test]
fn imported_definitions_give_an_account_its_secret_and_its_rights() {
    let it = AclHome::new(13_700, "aclEnable=true");
    it.home.write("conf/plain_acl.yml", ACCOUNTS);
    let _master = it.start("m");
    let rights = json!({ "defaultGroupPerm": "SUB", "topicPerms": ["news=PUB|SUB"] });
    let definitions = json!({
        "users": [{ "name": "newcomer", "secret_key": "its-secret", "tags": ["acl-account"] }],
        "permissions": [
            { "user": "newcomer", "vhost": "/", "configure": "", "write": "", "read": "", "rocketmq_account": rights },
        ],
    });
    it.home.write("users.json", &definitions.to_string());
    it.operate("definitions import users.json");
    assert!(it.admits("newcomer:its-secret", it.master) && !it.admits("newcomer:other", it.master));
    let listed = it.admin("operator:operator-secret", it.master, "getAclConfig");
    assert!(listed.unwrap().contains("[news=PUB|SUB]"));
    assert!(
        !it.operate("definitions export --partial")
            .contains("its-secret")
    );
}
