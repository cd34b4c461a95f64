//! What connectors, plugins and Java's options demand of access, encryption and durability.

use std::path::Path;

use super::{config, read, refusal, with_connectors, with_plugins};
use crate::{ListenerName, ServerConfig, TlsConfig};

const STORES: &str = "<sslContext><sslContext keyStore='k' trustStore='t'/></sslContext>";

fn offered(tls: &TlsConfig) -> String {
    Vec::from_iter(tls.usable_ciphers().iter().map(ToString::to_string)).join(" ")
}

fn with_own(xml: &str, own: &str) -> Result<ServerConfig, String> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("activemq.xml");
    std::fs::write(&path, xml).unwrap();
    let own = format!("activemq.file = {path:?}\n{own}");
    ServerConfig::parse(Path::new("troika.toml"), &own, [], []).map_err(|error| error.to_string())
}

#[test]
fn lists_of_protocols_and_suites_narrow_tls() {
    let long_of_12 =
        "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
    for (options, script, security, expected) in [
        (
            "enabledProtocols=TLSv1.3&amp;enabledCipherSuites=TLS_AES_128_GCM_SHA256",
            "",
            "",
            "TLS_AES_128_GCM_SHA256",
        ),
        (
            "transport.enabledCipherSuites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384%2CSSL_X",
            "",
            "",
            long_of_12,
        ),
        (
            "enabledProtocols=TLSv1,TLSv1.2&amp;enabledCipherSuites=TLS_RSA_WITH_AES_256_CBC_SHA",
            "",
            "",
            long_of_12,
        ),
        (
            "",
            "O=\"-Djdk.tls.server.cipherSuites=TLS_AES_256_GCM_SHA384\"",
            "",
            "TLS_AES_256_GCM_SHA384",
        ),
        (
            "",
            "O=\"-Djava.security.properties=$ACTIVEMQ_CONF/java.security\"",
            "jdk.tls.disabledAlgorithms=SSLv3, TLSv1.2, AES_128_GCM, ChaCha20-Poly1305, RSA keySize < 2048",
            "TLS_AES_256_GCM_SHA384",
        ),
    ] {
        let xml = with_connectors(&[&format!("ssl://h:1?{options}")], STORES);
        let files = [("/b/bin/env", script), ("java.security", security)];
        assert_eq!(
            offered(&config(&xml, &files).tls),
            expected,
            "{options}{script}"
        );
    }
    let xml = with_connectors(&["ssl://h:1"], STORES);
    let checks = [(
        "/b/bin/setenv",
        "O=\"-Dcom.sun.net.ssl.checkRevocation=true\"",
    )];
    assert!(
        refusal(&xml, &checks).contains("setenv:1: com.sun.net.ssl.checkRevocation is refused")
    );
}

#[test]
fn connectors_that_differ_keep_their_own_tls_and_obey_troikas_own() {
    let uris = [
        "ssl://h:1?needClientAuth=true&amp;wantClientAuth=true",
        "wss://h:2?enabledProtocols=TLSv1.3",
    ];
    let xml = with_connectors(&uris, STORES);
    let sections = |own: &str| {
        let tls = with_own(&xml, own).unwrap().tls;
        let found = tls.of_listeners().map(|(name, it)| {
            (
                name,
                it.require_client_certificate,
                it.usable_ciphers().len(),
            )
        });
        Vec::from_iter(found)
    };
    assert_eq!(
        sections(""),
        [
            (ListenerName::Openwires, true, 9),
            (ListenerName::StompWss, false, 3)
        ]
    );
    let own = "tls = { client_ca = 'own', require_client_certificate = true }";
    assert_eq!(
        sections(own),
        [
            (ListenerName::Openwires, true, 9),
            (ListenerName::StompWss, true, 3)
        ]
    );
}

#[test]
fn certificates_as_the_only_login_close_the_other_protocols() {
    for (other, is_open) in [
        ("stomp+ssl://h:2?needClientAuth=true", false),
        ("stomp://h:2", true),
    ] {
        let access = config(
            &with_connectors(&["ssl://h:1?needClientAuth=true", other], STORES),
            &[],
        )
        .access;
        assert_eq!(
            (access.default_users, access.anonymous_networks.is_none()),
            (is_open, is_open)
        );
    }
}

#[test]
fn a_bridge_never_trusts_the_public_authorities_in_place_of_a_trust_store() {
    let xml = |uri: &str| {
        format!(
            "<broker>{STORES}<networkConnectors><networkConnector uri='static:({uri})'/></networkConnectors></broker>"
        )
    };
    let tls = |uri: &str, own: &str| {
        with_own(
            &xml(uri).replace("'t'", "'/t' trustStorePassword='sesame'"),
            own,
        )
        .unwrap()
    };
    let found = tls("ssl://b:1", "bridges.tls.files = 'f'");
    assert!(!format!("{:?}", found.effective_settings()).contains("sesame"));
    let found = found.bridges.tls;
    assert_eq!(
        (found.ca.as_deref(), found.trust_store_password.unwrap().0),
        (Some("/t"), "sesame".into())
    );
    assert!(found.certificate.is_some() && found.files == ["f"]);
    let own = tls("ssl://b:1", "bridges.tls.ca = 'ca.pem'").bridges.tls;
    assert_eq!(
        (own.ca.as_deref(), own.trust_store_password),
        (Some("ca.pem"), None)
    );
    assert!(tls("tcp://b:1", "").bridges.is_default());
}

#[test]
fn a_connector_that_does_not_start_by_itself_stays_closed() {
    let xml = "<broker><transportConnectors><transportConnector uri='stomp://0.0.0.0:1' autoStart='false'/>\
        <transportConnector uri='tcp://h:2' autoStart='true'/></transportConnectors><networkConnectors>\
        <networkConnector uri='static:(tcp://b:1)' autoStart='false'/></networkConnectors></broker>";
    let found = config(xml, &[]);
    assert_eq!(
        (
            found.listeners.port(ListenerName::Stomp),
            found.listeners.openwire
        ),
        (None, 2)
    );
    assert!(found.activemq.network_connectors.is_empty());
}

#[test]
fn a_connector_without_uri_gives_its_options_and_opens_nothing_beside_tls() {
    for (other, port, needs_tls) in [
        ("stomp://h:1", 61616, false),
        ("tcp://h:1", 1, false),
        ("ssl://h:1", 0, true),
    ] {
        let bare = "<transportConnectors><transportConnector name='openwire' updateClusterClients='true'/>";
        let found = config(
            &with_connectors(&[other], STORES).replace("<transportConnectors>", bare),
            &[],
        );
        assert!(found.openwire.update_cluster_clients);
        let listeners = found.listeners;
        assert_eq!(
            (listeners.openwire, !listeners.tls_required.is_empty()),
            (port, needs_tls),
            "{other}"
        );
    }
}

#[test]
fn frames_have_the_highest_limit_of_all_connectors() {
    let limited = "tcp://h:1?wireFormat.maxFrameSize=1000";
    for (other, bytes) in [
        ("mqtt://h:2", 1000),
        ("auto://h:2?wireFormat.stomp.maxFrameSize=2000", 2000),
        ("stomp://h:2", 100 << 20),
        ("stomp://h:2?wireFormat.maxFrameSize=9999999999", 100 << 20),
    ] {
        assert_eq!(
            config(&with_connectors(&[limited, other], ""), &[])
                .openwire
                .max_frame_size,
            bytes
        );
    }
}

#[test]
fn plugins_that_keep_messages_keep_them_here() {
    for (flag, is_forced) in [("persistenceFlag='true'", true), ("", false)] {
        let xml = with_plugins(&format!("<forcePersistencyModeBrokerPlugin {flag}/>"));
        assert_eq!(config(&xml, &[]).activemq.force_persistent, is_forced);
    }
    let topic = "<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><virtualTopic name='a' \
        selectorAware='true'/></virtualDestinations>\
        </virtualDestinationInterceptor></destinationInterceptors></broker>";
    for (plugin, drops) in [
        ("<virtualSelectorCacheBrokerPlugin persistFile='f'/>", false),
        ("", true),
    ] {
        let xml = with_plugins(plugin).replace("</broker>", topic);
        assert_eq!(
            config(&xml, &[]).activemq.virtual_topics.unwrap()[0].selector_aware,
            drops
        );
    }
    let xml = "<broker><persistenceAdapter><kahaDB journalDiskSyncStrategy='always'/></persistenceAdapter></broker>";
    let keys = read(xml.as_bytes(), &[]).unwrap().keys;
    assert!(keys.iter().any(|key| {
        key.to_string()
            .contains("Strategy of <kahaDB> is taken as fulfilled")
    }));
}

#[test]
fn a_switch_for_security_that_is_not_understood_stops_the_start() {
    for (uri, error) in [
        ("ssl://h:1?needClientAuth=yes", "must be true or false"),
        ("ssl://h:1?needClientAuht=true", "does not know"),
        ("tcp://h:1?needClientAuth=true", "has no TLS"),
        ("tcp://h:1?sslEnabled=true", "does not know"),
    ] {
        let found = refusal(&with_connectors(&[uri], STORES), &[]);
        assert!(found.contains(error), "{found}");
    }
    assert!(refusal("<broker populateJMSXUserIDs='true'/>", &[]).contains("does not know"));
}
