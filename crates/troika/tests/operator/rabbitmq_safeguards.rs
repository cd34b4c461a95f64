//! What a `rabbitmq.conf` demands is enforced: each test observes the effect of its keys on a running server.

use std::collections::HashMap;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::{TLS12, TLS13};
use rustls::{
    CipherSuite, ClientConfig, ClientConnection, HandshakeKind, RootCertStore, StreamOwned,
    SupportedProtocolVersion,
};
use serde_json::json;
use tempfile::TempDir;

use crate::control::{done, fails};
use crate::http::{GUEST, Reply, call, send};
use crate::reload::hang_up;
use crate::server::{OperatorServer, command, refusal};
use crate::waiting::dial;

/// `make.sh` there describes the files.
const CHAIN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/operator/chain");
const PLAIN_HTTP: &str = "management metrics activemq-api";

struct ConfiguredServer {
    server: OperatorServer,
    ports: HashMap<String, SocketAddr>,
    dir: TempDir,
}

impl ConfiguredServer {
    /// The system chooses the ports of the clients, and those in `chosen`.
    fn start(conf: &str, chosen: &str) -> ConfiguredServer {
        let dir = tempfile::tempdir().unwrap();
        fs::write(
            dir.path().join("rabbitmq.conf"),
            conf.replace("CHAIN", CHAIN),
        )
        .unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command.current_dir(&dir).args([
            "serve",
            "--data-dir",
            "data",
            "--config",
            "rabbitmq.conf",
        ]);
        for name in
            format!("amqp openwire nameserver remoting remoting-vip {chosen}").split_whitespace()
        {
            command.args([&format!("--{name}-port"), "0"]);
        }
        let mut server = OperatorServer::of(command, dir.path().join("log"));
        let line = server.line();
        assert!(line.starts_with("troika ready"), "{}", server.log());
        let ports = line
            .split_whitespace()
            .filter_map(|word| word.split_once('='));
        let ports = ports
            .map(|(name, at)| (name.to_owned(), at.parse().unwrap()))
            .collect();
        ConfiguredServer { server, ports, dir }
    }

    fn get(&self, listener: &str, path: &str, login: &str) -> Reply {
        send(self.ports[listener], request(path, login).as_bytes())
    }

    /// `None` if the handshake fails.
    fn get_secure(
        &self,
        listener: &str,
        path: &str,
        client: &Arc<ClientConfig>,
    ) -> Option<(String, ClientConnection)> {
        let mut stream = secure(self.ports[listener], client);
        stream.write_all(request(path, GUEST).as_bytes()).ok()?;
        let mut answer = [0; 12];
        stream.read_exact(&mut answer).ok()?;
        Some((
            String::from_utf8_lossy(&answer[9..]).into_owned(),
            stream.conn,
        ))
    }

    fn status(&self, listener: &str, path: &str, client: &Arc<ClientConfig>) -> Option<String> {
        self.get_secure(listener, path, client)
            .map(|(status, _)| status)
    }

    /// Runs a command at the HTTP API.
    fn remotely(&self, profile: &str, words: &str) -> Result<(), String> {
        let file = self.dir.path().join("profiles.toml");
        fs::write(
            &file,
            format!("[it]\nuser = 'guest'\npassword = 'guest'\n{profile}"),
        )
        .unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command.env("TROIKA_PROFILES", file).env("NO_PROXY", "*");
        let output = command
            .args(words.split(' '))
            .args(["--profile", "it"])
            .output()
            .unwrap();
        output
            .status
            .success()
            .then_some(())
            .ok_or(String::from_utf8(output.stderr).unwrap())
    }
}

fn request(path: &str, login: &str) -> String {
    format!(
        "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAuthorization: Basic {login}\r\n\r\n"
    )
}

fn secure(
    address: SocketAddr,
    client: &Arc<ClientConfig>,
) -> StreamOwned<ClientConnection, TcpStream> {
    let session = ClientConnection::new(Arc::clone(client), "localhost".try_into().unwrap());
    StreamOwned::new(session.unwrap(), dial(address))
}

/// It sends so many certificates of its chain.
fn client(version: &'static SupportedProtocolVersion, certificates: usize) -> Arc<ClientConfig> {
    let file = |name: &str| Path::new(CHAIN).join(name);
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_file(file("root.pem")).unwrap())
        .unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[version]);
    let builder = builder.unwrap().with_root_certificates(roots);
    if certificates == 0 {
        return Arc::new(builder.with_no_client_auth());
    }
    let chain = CertificateDer::pem_file_iter(file("own.pem"))
        .unwrap()
        .flatten()
        .take(certificates);
    let key = PrivateKeyDer::from_pem_file(file("key.pem")).unwrap();
    Arc::new(builder.with_client_auth_cert(chain.collect(), key).unwrap())
}

/// The options of one port with TLS.
fn options(prefix: &str, more: &str) -> String {
    let lines = "certfile = CHAIN/own.pem, keyfile = CHAIN/key.pem"
        .split(", ")
        .chain(more.split(", "));
    lines.map(|line| format!("{prefix}.{line}\n")).collect()
}

#[test]
fn each_http_port_has_its_own_rules_for_tls() {
    let management = "port = 0, cacertfile = CHAIN/root.pem, verify = verify_peer, versions.1 = tlsv1.3, depth = 1, \
        keyfile = CHAIN/key-aes256.pem, password = sesame";
    let metrics = "port = 0, ciphers.1 = ECDHE-ECDSA-CHACHA20-POLY1305, ciphers.2 = AES128-SHA, \
        reuse_sessions = false, keyfile = CHAIN/key-des3.pem, password = sesame";
    let conf = options("management.ssl", management) + &options("prometheus.ssl", metrics);
    let it = ConfiguredServer::start(&conf, "amqps openwires");
    for closed in ["management", "activemq_api", "metrics"] {
        assert!(!it.ports.contains_key(closed), "{closed}");
    }
    let whoami = |client| it.status("management_tls", "/api/whoami", &client);
    assert_eq!(whoami(client(&TLS13, 2)).as_deref(), Some("200"));
    assert_eq!(
        [whoami(client(&TLS13, 0)), whoami(client(&TLS12, 2))],
        [None, None]
    );
    assert_eq!(
        it.status("metrics_tls", "/metrics", &client(&TLS13, 0)),
        None
    );
    let scraper = client(&TLS12, 0);
    for _ in 0..2 {
        let (status, session) = it.get_secure("metrics_tls", "/metrics", &scraper).unwrap();
        let suite = session.negotiated_cipher_suite().unwrap().suite();
        assert_eq!(
            (&*status, session.handshake_kind()),
            ("200", Some(HandshakeKind::Full))
        );
        assert_eq!(
            suite,
            CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
        );
    }
    let port = it.ports["management_tls"].port();
    let profile = format!("url = 'https://localhost:{port}'\nca = '{CHAIN}/root.pem'\n");
    assert!(it.remotely(&profile, "list users").is_err());
    let identity = format!("certificate = '{CHAIN}/own.pem'\nkey = '{CHAIN}/key.pem'");
    assert_eq!(it.remotely(&(profile + &identity), "list users"), Ok(()));
    let certificates = done(it.dir.path(), "list certificates --json");
    assert!(certificates.contains("tls.listeners.management_tls.client_ca"));
}

#[test]
fn the_depth_counts_an_issuer_whether_it_is_sent_or_trusted() {
    let rules = "port = 0, verify = verify_peer, depth = 0, cacertfile = CHAIN";
    let conf = options("management.ssl", &format!("{rules}/root.pem"))
        + &options("prometheus.ssl", &format!("{rules}/both.pem"));
    let it = ConfiguredServer::start(&conf, "amqps openwires");
    for listener in ["management_tls", "metrics_tls"] {
        for certificates in [1, 2] {
            assert_eq!(
                it.status(listener, "/health/live", &client(&TLS13, certificates)),
                None
            );
        }
    }
}

#[test]
fn a_certificate_replaces_the_password_only_where_the_file_says_so() {
    for (is_allowed, answer) in [(false, "ERROR"), (true, "CONNE")] {
        let conf = options(
            "ssl_options",
            "cacertfile = CHAIN/root.pem, verify = verify_peer",
        ) + &format!(
            "ssl_cert_login_from = common_name\ndefault_user = ann\ndefault_pass = sesame\n\
                 stomp.ssl_cert_login = {is_allowed}"
        );
        let it = ConfiguredServer::start(
            &conf,
            &format!("{PLAIN_HTTP} amqps openwires stomps management-tls"),
        );
        let mut stream = secure(it.ports["stomps"], &client(&TLS13, 2));
        stream
            .write_all(b"CONNECT\naccept-version:1.2\n\n\0")
            .unwrap();
        let mut found = [0; 5];
        stream.read_exact(&mut found).unwrap();
        assert_eq!(String::from_utf8_lossy(&found), answer);
    }
}

#[test]
fn only_listed_pages_open_a_websocket() {
    let conf = "web_stomp.allow_origins.1 = https://shop.example";
    let it = ConfiguredServer::start(conf, &format!("{PLAIN_HTTP} web-stomp"));
    for (origin, status) in [
        ("Origin: https://shop.example\r\n", "101"),
        ("", "101"),
        ("Origin: https://a\r\n", "403"),
    ] {
        let request = format!(
            "GET /ws HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n{origin}\
             Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
        );
        let (mut stream, mut answer) = (dial(it.ports["web_stomp"]), [0; 12]);
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_exact(&mut answer).unwrap();
        assert!(answer.ends_with(status.as_bytes()), "{origin}");
    }
}

#[test]
fn the_default_user_has_only_its_tags_and_permissions() {
    let conf = "default_user = ops\ndefault_pass = pw\ndefault_vhost = shop\ndefault_user_tags.management = true\n\
        default_permissions.configure = ^own\n";
    let it = ConfiguredServer::start(conf, PLAIN_HTTP);
    let ask = |method, path| {
        call(
            it.ports["management"],
            &BASE64.encode("ops:pw"),
            method,
            path,
            "{}",
        )
    };
    assert_eq!(ask("GET", "/whoami").json()["tags"], json!(["management"]));
    assert_eq!(ask("PUT", "/queues/shop/own").status, 201);
    for path in ["/queues/shop/other", "/queues/%2F/own", "/users/eve"] {
        assert!([401, 404].contains(&ask("PUT", path).status), "{path}");
    }
    fs::write(
        it.dir.path().join("rabbitmq.conf"),
        conf.replace("^own", "^other"),
    )
    .unwrap();
    hang_up(&it.server);
    it.server.says("configuration loaded");
    assert_eq!(ask("PUT", "/queues/shop/other").status, 201);
}

/// The answer to `mqadmin createUser`.
fn create_rocketmq_user(address: SocketAddr, password: &str) -> String {
    let header = br#"{"code":3001,"flag":0,"language":"JAVA","opaque":1,"version":475,"extFields":{"username":"mq"}}"#;
    let body = json!({ "username": "mq", "password": password }).to_string();
    let lengths = [header.len() + body.len() + 4, header.len()].map(|it| (it as u32).to_be_bytes());
    let (mut stream, mut length) = (dial(address), [0; 4]);
    stream
        .write_all(&[&lengths.concat()[..], header, body.as_bytes()].concat())
        .unwrap();
    stream.read_exact(&mut length).unwrap();
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut answer).unwrap();
    String::from_utf8_lossy(&answer).into_owned()
}

#[test]
fn the_rule_for_passwords_holds_on_every_way_to_set_one() {
    const REASON: &str = "minimum required password length is 8";
    let backend = "credential_validator.validation_backend = rabbit_credential_validator_";
    let it = ConfiguredServer::start(
        &format!("{backend}min_password_length\ncredential_validator.min_length = 8"),
        PLAIN_HTTP,
    );
    let ask = |method, path, body: &str| call(it.ports["management"], GUEST, method, path, body);
    let put = |password: &str| {
        ask(
            "PUT",
            "/users/ann",
            &json!({ "password": password, "tags": "" }).to_string(),
        )
    };
    assert!(put("short").body.contains(REASON));
    assert_eq!(put("long enough").status, 201);
    assert_eq!(put("short").status, 400);
    assert!(
        ask(
            "PUT",
            "/troika/users/ann/secret-key",
            r#"{"secret_key": "short"}"#
        )
        .body
        .contains(REASON)
    );
    assert!(
        ask(
            "POST",
            "/definitions",
            r#"{"users": [{"name": "bob", "password": "short"}]}"#
        )
        .body
        .contains(REASON)
    );
    for words in ["add_user bob short", "change_password ann short"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
        command
            .current_dir(&it.dir)
            .env("TROIKA__DATA_DIR", "data")
            .arg("rabbitmqctl");
        let output = command.args(words.split(' ')).output().unwrap();
        assert!(
            !output.status.success() && format!("{output:?}").contains(REASON),
            "{output:?}"
        );
    }
    assert_eq!(ask("GET", "/users/bob", "").status, 404);
    assert!(create_rocketmq_user(it.ports["remoting"], "short").contains(REASON));
    assert!(create_rocketmq_user(it.ports["remoting"], "long enough").contains("\"code\":0"));
    let by_pattern = format!("{backend}password_regexp\ncredential_validator.regexp = ^(?=.*\\d)");
    fs::write(it.dir.path().join("rabbitmq.conf"), by_pattern).unwrap();
    hang_up(&it.server);
    it.server.says("configuration loaded");
    assert_eq!([put("long enough").status, put("a1").status], [400, 204]);
}

#[test]
fn the_api_and_the_metrics_are_where_the_file_says() {
    let conf = "management.path_prefix = mq/\nprometheus.path = /a/b\nprometheus.authentication.enabled = true\n\
        management.hsts.policy = max-age=7\nmanagement.csp.policy = img-src data:\ncluster_name = shop";
    let it = ConfiguredServer::start(conf, PLAIN_HTTP);
    let get = |path| it.get("management", path, GUEST);
    for path in [
        "/mq/",
        "/mq/console.js",
        "/mq/docs/index.html",
        "/mq/health/ready",
        "/health/ready",
    ] {
        assert_eq!(get(path).status, 200, "{path}");
    }
    for path in [
        "/api/overview",
        "/mqx/api/overview",
        "/mqapi/overview",
        "/console.js",
    ] {
        assert_eq!(get(path).status, 404, "{path}");
    }
    for (path, location) in [
        ("/", "/mq/"),
        ("/mq", "/mq/"),
        ("/mq/docs/", "/mq/docs/index.html"),
    ] {
        assert_eq!(get(path).header("location"), Some(location), "{path}");
    }
    let page = get("/mq/");
    assert!(!page.body.contains("=\"/") && !get("/mq/console.js").body.contains("`/api"));
    assert_eq!(page.header("strict-transport-security"), Some("max-age=7"));
    assert!(page.head.contains("img-src data:") && page.head.contains("default-src 'self'"));
    assert_eq!(get("/mq/api/cluster-name/").json()["name"], "shop");
    let login = request("/mq/api/troika/session", GUEST).replace("GET", "POST");
    let cookie = send(it.ports["management"], login.as_bytes());
    assert!(
        cookie
            .header("set-cookie")
            .unwrap()
            .contains("Path=/mq/api;")
    );
    assert_eq!(
        it.remotely(
            &format!("url = 'http://{}/mq'", it.ports["management"]),
            "list users"
        ),
        Ok(())
    );
    let scrape = |path, login| it.get("metrics", path, login).status;
    assert_eq!(
        [scrape("/a/b", GUEST), scrape("/a/b/per-object", GUEST)],
        [200; 2]
    );
    assert_eq!(
        [
            scrape("/a/b", ""),
            scrape("/metrics", GUEST),
            scrape("/health/live", "")
        ],
        [401, 404, 200]
    );
}

#[test]
fn what_the_file_takes_from_the_api_is_refused() {
    let conf = "management.restrictions.operator_policy_changes.disabled = true\nmanagement.http.max_body_size = 200\n\
        management.restrictions.quorum_queue_replica_operations.disabled = true\n\
        management.require_auth_for_api_reference = true";
    let it = ConfiguredServer::start(conf, PLAIN_HTTP);
    let ask =
        |method, path, body: &str| call(it.ports["management"], GUEST, method, path, body).status;
    let policy = r#"{"pattern": "", "definition": {"max-length": 1}}"#;
    assert_eq!(ask("PUT", "/policies/%2F/a", policy), 201);
    assert_eq!(ask("PUT", "/policies/%2F/a", &format!("{policy:201}")), 400);
    assert_eq!(ask("PUT", "/operator-policies/%2F/a", policy), 405);
    assert_eq!(ask("POST", "/queues/quorum/%2F/a/replicas/add", "{}"), 405);
    assert_eq!(ask("GET", "/openapi.json", ""), 405);
    let value = json!({"pattern": "", "definition": {"max-length": 1}});
    let file =
        json!({"parameters": [{"component": "operator_policy", "name": "a", "value": value}]});
    assert_eq!(ask("POST", "/definitions/%2F", &file.to_string()), 405);
    assert_eq!(
        ask("POST", "/troika/definitions/%2F/apply", &file.to_string()),
        409
    );
    let parameter = json!({"value": value}).to_string();
    assert_eq!(
        ask("PUT", "/parameters/operator_policy/%2F/a", &parameter),
        405
    );
    assert_eq!(ask("GET", "/operator-policies/%2F/a", ""), 404);
    assert_eq!(ask("POST", "/troika/definitions/%2F/apply", "{}"), 200);
    let profile = format!("url = 'http://{}'", it.ports["management"]);
    let words = "policy delete a --operator";
    assert!(
        it.remotely(&profile, words)
            .unwrap_err()
            .contains("http.disabled")
    );
    assert!(!fails(it.dir.path(), words, 1).contains("http.disabled"));
}

#[test]
fn definitions_whose_restriction_is_lost_stop_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let definitions = json!({
        "users": [{ "name": "ann", "password": "sesame" }],
        "permissions": [{ "user": "ann", "vhost": "/", "configure": "", "write": ".*", "read": ".*" }],
        "topic_permissions": [{ "user": "ann", "vhost": "/", "exchange": "amq.topic", "write": "(", "read": "" }],
    });
    fs::write(dir.path().join("a.json"), definitions.to_string()).unwrap();
    fs::write(
        dir.path().join("troika.toml"),
        "definitions.file = 'a.json'",
    )
    .unwrap();
    assert!(refusal(command(dir.path())).contains("correct the topic_permissions of user \"ann\""));
}

#[test]
fn the_limits_and_the_delay_of_rabbitmq_4_4_apply() {
    let conf = "listeners.startup_delay = 1\npolicies.max_name_length = 3\nstomp.max_prefetch_count = 9\n\
        management.polling_consumer.max_messages = 3\nmanagement.polling_consumer.max_payload_bytes = 8";
    let begun = Instant::now();
    let started = ConfiguredServer::start(conf, &format!("{PLAIN_HTTP} stomp"));
    assert!(begun.elapsed().as_secs() >= 1);
    started
        .server
        .says("the start waits for listeners.startup_delay");
    let api = started.ports["management"];

    let policy = r#"{"pattern": "^x", "definition": {"max-length": 1}}"#;
    let set = |name: &str| call(api, GUEST, "PUT", &format!("/policies/%2F/{name}"), policy).status;
    assert_eq!([set("abc"), set("abcd")], [201, 400]);

    let mut stomp = BufReader::new(dial(started.ports["stomp"]));
    let mut ask = |frame: &str| {
        write!(stomp.get_mut(), "{frame}\0").unwrap();
        let mut answer = Vec::new();
        stomp.read_until(0, &mut answer).unwrap();
        String::from_utf8(answer).unwrap()
    };
    assert!(ask("CONNECT\nlogin:guest\npasscode:guest\n\n").contains("CONNECTED"));
    for (count, expected) in [(10, "must not exceed 9, got 10"), (9, "RECEIPT")] {
        let answer = ask(&format!(
            "SUBSCRIBE\ndestination:/queue/s\nprefetch-count:{count}\nreceipt:r\n\n"
        ));
        assert!(answer.contains(expected), "{answer}");
    }

    for _ in 0..3 {
        assert!(ask("SEND\ndestination:/queue/q\nreceipt:r\n\nfour").contains("RECEIPT"));
    }
    let get = |count: u64| {
        let body = json!({"count": count, "ackmode": "ack_requeue_false", "encoding": "auto"});
        call(api, GUEST, "POST", "/queues/%2F/q/get", &body.to_string())
    };
    assert_eq!(get(4).status, 400);
    assert_eq!(get(3).json().as_array().unwrap().len(), 2);
}
