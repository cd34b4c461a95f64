//! What a running server does for the safeguards in ActiveMQ's files.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::{TLS12, TLS13};
use rustls::{
    CipherSuite, ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    SupportedProtocolVersion,
};
use serde_json::{Value, json};

use crate::http::{GUEST, call, send};
use crate::reload::{ANY_PORTS, certificates};
use crate::server::OperatorServer;
use crate::waiting::dial;

const BROKER: &str = "org.apache.activemq:type=Broker,brokerName=localhost";

/// A server with these files, and the addresses of its listeners.
fn start(
    dir: &Path,
    files: &[(&str, &str)],
    flags: &[&str],
) -> (OperatorServer, BTreeMap<String, SocketAddr>) {
    for (name, text) in files {
        fs::write(dir.join(name), text).unwrap();
    }
    let mut server =
        OperatorServer::start(dir, "log", &[&["--config", "activemq.xml"], flags].concat());
    let line = server.line();
    assert!(line.starts_with("troika ready "), "{}", server.log());
    let pairs = line
        .split_whitespace()
        .filter_map(|word| word.split_once('='));
    (
        server,
        pairs
            .map(|(name, at)| (name.to_owned(), at.parse().unwrap()))
            .collect(),
    )
}

fn broker(inner: &str, uris: &[&str]) -> String {
    let connectors = String::from_iter(
        uris.iter()
            .map(|uri| format!("<transportConnector uri='{uri}'/>")),
    );
    let broker =
        format!("<broker>{inner}<transportConnectors>{connectors}</transportConnectors></broker>");
    format!("<beans>{broker}<import resource='jetty.xml'/></beans>")
}

/// Sends a frame, and returns the next one. It is empty if the connection has ended.
fn stomp(connection: &mut BufReader<TcpStream>, frame: &str) -> String {
    connection
        .get_mut()
        .write_all(format!("{frame}\0").as_bytes())
        .unwrap();
    let mut answer = Vec::new();
    let _ = connection.read_until(0, &mut answer);
    String::from_utf8(answer).unwrap().trim_start().to_owned()
}

fn stomp_client(at: SocketAddr) -> BufReader<TcpStream> {
    let mut connection = BufReader::new(dial(at));
    let answer = stomp(
        &mut connection,
        "CONNECT\naccept-version:1.2\nhost:h\nlogin:admin\npasscode:admin\n\n",
    );
    assert!(answer.starts_with("CONNECTED"), "{answer}");
    connection
}

fn jolokia(api: SocketAddr, method: &str, login: &str, request: Value) -> crate::http::Reply {
    let (login, body) = (STANDARD.encode(login), request.to_string());
    let head = format!(
        "{method} /api/jolokia HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nOrigin: http://localhost"
    );
    send(
        api,
        format!(
            "{head}\r\nAuthorization: Basic {login}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .as_bytes(),
    )
}

#[test]
fn the_console_has_the_users_of_its_realm_and_the_policy_of_jolokia() {
    let dir = tempfile::tempdir().unwrap();
    let policy = "<restrict><http><method>post</method></http><commands><command>read</command></commands>\
        <allow><mbean><name>org.apache.activemq:*</name><operation>add*</operation></mbean></allow>\
        <deny><mbean><name>org.apache.activemq:type=Broker,brokerName=*</name><operation>addTopic</operation>\
        <attribute>Queues</attribute></mbean></deny></restrict>";
    let xml = broker("", &["stomp://127.0.0.1:0"]);
    let files = [
        ("activemq.xml", &*xml),
        ("jetty-realm.properties", "admin: sesame, admin"),
        ("jolokia-access.xml", policy),
    ];
    let (_server, at) = start(dir.path(), &files, &[]);
    let (api, read) = (
        at["activemq_api"],
        json!({ "type": "read", "mbean": BROKER }),
    );
    assert_eq!(
        jolokia(api, "POST", "admin:admin", read.clone()).status,
        401
    );
    assert_eq!(
        call(at["management"], GUEST, "GET", "/overview", "").status,
        401
    );
    // As in ActiveMQ, the broker itself takes any password.
    stomp_client(at["stomp"]);

    let ask = |method, request| jolokia(api, method, "admin:sesame", request).json();
    let all = ask("POST", read.clone());
    assert!(
        all["value"]["Topics"].is_array() && all["value"]["Queues"].is_null(),
        "{all}"
    );
    assert_eq!(ask("GET", read)["status"], 403);
    let exec = |operation| json!({ "type": "exec", "mbean": BROKER, "operation": operation, "arguments": ["a"] });
    for (request, status) in [
        (exec("addQueue"), 200),
        (exec("addTopic"), 403),
        (exec("removeQueue"), 403),
        (
            json!({ "type": "read", "mbean": BROKER, "attribute": "Queues" }),
            403,
        ),
        (json!({ "type": "version" }), 403),
    ] {
        assert_eq!(ask("POST", request.clone())["status"], status, "{request}");
    }
}

#[test]
fn a_secured_broker_and_its_console_have_their_own_users_at_all_connectors() {
    let dir = tempfile::tempdir().unwrap();
    let plugin = "<plugins><simpleAuthenticationPlugin><users>\
        <authenticationUser username='admin' password='for-clients'/>\
        <authenticationUser username='both' password='same'/><authenticationUser username='app' password='own'/>\
        </users></simpleAuthenticationPlugin></plugins>";
    // No other test has this address.
    let [.., high, low] = std::process::id().to_be_bytes();
    let second = SocketAddr::from(([127, 61, high, low], 61_612));
    let xml = broker(
        plugin,
        &["stomp://127.0.0.1:0", &format!("stomp+nio://{second}")],
    );
    let realm = "admin: for-operators, admin\nboth: same, admin";
    let files = [("activemq.xml", &*xml), ("jetty-realm.properties", realm)];
    let (_server, at) = start(dir.path(), &files, &[]);
    let api = at["activemq_api"];
    let add =
        json!({ "type": "exec", "mbean": BROKER, "operation": "addQueue", "arguments": ["a"] });
    assert_eq!(
        jolokia(api, "POST", "admin:for-operators", add).json()["status"],
        200
    );
    for (login, list, post) in [
        ("admin:for-operators", 200, 403),
        ("both:same", 200, 200),
        ("admin:for-clients", 401, 401),
        ("app:own", 401, 401),
    ] {
        let status = |request: &str| {
            let login = STANDARD.encode(login);
            let head = format!("{request} HTTP/1.1\r\nHost: localhost\r\nConnection: close");
            let request =
                format!("{head}\r\nAuthorization: Basic {login}\r\nContent-Length: 0\r\n\r\n");
            send(api, request.as_bytes()).status
        };
        let requests = [
            "GET /admin/xml/queues.jsp",
            "POST /api/message/a?type=queue&body=b",
        ];
        assert_eq!(requests.map(status), [list, post], "{login}");
    }
    for port in [at["stomp"], second] {
        for (name, password, answer) in [
            ("admin", "for-clients", "CONNECTED"),
            ("admin", "for-operators", "ERROR"),
            ("admin@console", "for-operators", "ERROR"),
        ] {
            let frame = format!("CONNECT\nlogin:{name}\npasscode:{password}\n\n");
            let found = stomp(&mut BufReader::new(dial(port)), &frame);
            assert!(found.starts_with(answer), "{name} {password}: {found}");
        }
    }
}

#[test]
fn the_role_of_the_console_gives_no_right_to_send() {
    let dir = tempfile::tempdir().unwrap();
    let plugins = "<plugins><simpleAuthenticationPlugin><users>\
        <authenticationUser username='ops' password='same' groups='g'/></users></simpleAuthenticationPlugin>\
        <authorizationPlugin><map><authorizationMap><authorizationEntries>\
        <authorizationEntry queue='own' read='g' write='g' admin='g'/>\
        </authorizationEntries></authorizationMap></map></authorizationPlugin></plugins>";
    let xml = broker(plugins, &["stomp://127.0.0.1:0"]);
    let realm = ("jetty-realm.properties", "ops: same, admin");
    let (_server, at) = start(dir.path(), &[("activemq.xml", &*xml), realm], &[]);
    let status = |queue: &str| {
        let request = format!(
            "POST /api/message/{queue}?type=queue&body=b HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
             Authorization: Basic {}\r\nContent-Length: 0\r\n\r\n",
            STANDARD.encode("ops:same")
        );
        send(at["activemq_api"], request.as_bytes()).status
    };
    assert_eq!(["own", "secret"].map(status), [200, 500]);
}

#[test]
fn a_forced_message_survives_a_crash_and_a_new_limit_refuses_only_new_frames() {
    let dir = tempfile::tempdir().unwrap();
    let forcing = "<plugins><forcePersistencyModeBrokerPlugin persistenceFlag='true'/></plugins>";
    let message = format!(
        "SEND\ndestination:/queue/q\nreceipt:1\n\n{}",
        "x".repeat(3000)
    );
    let (mut server, at) = start(
        dir.path(),
        &[("activemq.xml", &broker(forcing, &["stomp://127.0.0.1:0"]))],
        &[],
    );
    assert!(stomp(&mut stomp_client(at["stomp"]), &message).starts_with("RECEIPT"));
    server.process.kill();

    let limited = broker("", &["stomp://127.0.0.1:0?wireFormat.maxFrameSize=2000"]);
    let (_server, at) = start(dir.path(), &[("activemq.xml", &limited)], &[]);
    let delivered = stomp(
        &mut stomp_client(at["stomp"]),
        "SUBSCRIBE\ndestination:/queue/q\nid:1\n\n",
    );
    assert!(
        delivered.starts_with("MESSAGE") && delivered.len() > 3000,
        "{delivered}"
    );
    assert!(stomp(&mut stomp_client(at["stomp"]), &message).starts_with("ERROR"));
}

/// The suite of a connection on which the server answers these bytes. `identity` is the client's, if it has one.
pub fn answered_with(
    at: SocketAddr,
    tls: &Path,
    version: &'static SupportedProtocolVersion,
    identity: Option<&str>,
    request: &[u8],
) -> Option<CipherSuite> {
    let certificate =
        |name: &str| CertificateDer::from_pem_file(tls.join(format!("{name}.pem"))).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate("ca")).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_protocol_versions(&[version]);
    let builder = builder.unwrap().with_root_certificates(roots);
    let config = match identity {
        Some(name) => {
            let key = PrivateKeyDer::from_pem_file(tls.join(format!("{name}-key.pem"))).unwrap();
            builder
                .with_client_auth_cert(vec![certificate(name)], key)
                .unwrap()
        }
        None => builder.with_no_client_auth(),
    };
    let session = ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap());
    let mut stream = StreamOwned::new(session.unwrap(), dial(at));
    stream.write_all(request).ok()?;
    stream.read_exact(&mut [0]).ok()?;
    Some(stream.conn.negotiated_cipher_suite()?.suite())
}

#[test]
fn each_connector_and_the_console_have_their_own_tls() {
    let dir = tempfile::tempdir().unwrap();
    assert!(certificates(dir.path(), "ann").status.success());
    let tls = dir.path().join("tls");
    let pem = |name| fs::read_to_string(tls.join(name)).unwrap();
    let both = pem("server.pem") + &pem("server-key.pem");
    let context =
        "<sslContext><sslContext keyStore='both.pem' trustStore='tls/ca.pem'/></sslContext>";
    let uris = [
        "ssl://127.0.0.1:0?needClientAuth=true&amp;enabledCipherSuites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
        "stomp+ssl://127.0.0.1:0?transport.enabledProtocols=TLSv1.3",
    ];
    let jetty = "<beans><bean class='x.SslSocketConnector'>\
        <property name='keystore' value='${activemq.conf}/both.pem'/>\
        <property name='truststore' value='${activemq.conf}/tls/ca.pem'/>\
        <property name='needClientAuth' value='true'/></bean></beans>";
    let files = [
        ("activemq.xml", &*broker(context, &uris)),
        ("jetty.xml", jetty),
        ("both.pem", &both),
    ];
    let (_server, at) = start(dir.path(), &files, &ANY_PORTS);
    let ask = |name: &str, version, identity, request: &[u8]| {
        answered_with(at[name], &tls, version, identity, request)
    };

    // A broker of OpenWire speaks first.
    let suite = ask("openwires", &TLS12, Some("ann"), b"").map(|suite| format!("{suite:?}"));
    assert!(suite.is_some_and(|name| name.ends_with("_WITH_AES_128_GCM_SHA256")));
    assert_eq!(
        [
            ask("openwires", &TLS13, Some("ann"), b""),
            ask("openwires", &TLS12, None, b"")
        ],
        [None; 2]
    );
    let connect = b"CONNECT\n\n\0";
    assert_eq!(
        [&TLS12, &TLS13].map(|version| ask("stomps", version, None, connect).is_some()),
        [false, true]
    );
    let get = b"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    for port in ["activemq_api", "management", "management_tls"] {
        assert_eq!(
            [None, Some("ann")].map(|identity| ask(port, &TLS13, identity, get).is_some()),
            [false, true],
            "{port}"
        );
    }
}

#[test]
fn a_network_connector_uses_the_key_stores() {
    let stores = Path::new(env!("CARGO_MANIFEST_DIR")).join("../runtime/server/tests/key-stores");
    let stores = stores.display();
    let context = format!(
        "<sslContext><sslContext keyStore='{stores}/keytool.jks' keyStorePassword='sesame' \
         trustStore='{stores}/trust.p12' trustStorePassword='sesame'/></sslContext>"
    );
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let xml = broker(
        &context,
        &[
            "ssl://localhost:0?needClientAuth=true",
            "stomp://127.0.0.1:0",
        ],
    );
    let (_peer, at) = start(first.path(), &[("activemq.xml", &xml)], &ANY_PORTS);
    let mut consumer = stomp_client(at["stomp"]);
    assert!(
        stomp(
            &mut consumer,
            "SUBSCRIBE\ndestination:/queue/q\nid:1\nreceipt:1\n\n"
        )
        .starts_with("RECEIPT")
    );

    let port = at["openwires"].port();
    let network = format!(
        "{context}<networkConnectors><networkConnector uri='static:(ssl://localhost:{port})'/></networkConnectors>"
    );
    let xml =
        broker(&network, &["stomp://127.0.0.1:0"]).replace("<broker>", "<broker brokerName='b'>");
    let (_dialler, at) = start(second.path(), &[("activemq.xml", &xml)], &[]);
    stomp(
        &mut stomp_client(at["stomp"]),
        "SEND\ndestination:/queue/q\nreceipt:1\n\nacross",
    );
    let mut delivered = Vec::new();
    consumer.read_until(0, &mut delivered).unwrap();
    assert!(delivered.ends_with(b"across\0"));
}
