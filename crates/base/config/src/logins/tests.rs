use std::path::Path;

use super::*;
use crate::foreign::TranslatedSettings;

const HTTP: &str = "[logins.http]\nurl = 'https://auth.example/mq/'\n";

fn parse(text: &str) -> Result<ServerConfig, String> {
    ServerConfig::parse(Path::new("troika.toml"), text, [], []).map_err(|error| error.to_string())
}

/// Through the text that `troika import` prints.
fn imported(file: &str, text: &str) -> Result<LoginsConfig, String> {
    let translation = TranslatedSettings::of_text(Path::new(file), text, |_| None).unwrap();
    translation.check().map_err(|error| error.to_string())?;
    Ok(parse(&translation.to_toml())?.logins)
}

fn shown(steps: Vec<ChainStep>) -> String {
    Vec::from_iter(steps.iter().map(ToString::to_string)).join(" ")
}

#[test]
fn one_url_is_a_whole_configuration_and_closes_the_defaults() {
    let config = parse(HTTP).unwrap();
    assert_eq!(shown(config.logins.chain()), "internal http");
    let url = config.logins.http.url_of(HttpBackendQuestion::Topic);
    assert_eq!(url.as_deref(), Some("https://auth.example/mq/topic"));
    assert_eq!(config.access.anonymous_networks, Some(Vec::new()));
    assert!(!config.access.default_users && !config.trust().admits_anonymous);
    let kept = parse(&format!("access.default_users = true\n{HTTP}")).unwrap();
    assert!(kept.access.default_users && !kept.trust().admits_anonymous);
    assert!(parse("").unwrap().access.default_users);
}

#[test]
fn a_backend_closes_what_the_files_of_other_brokers_leave_open() {
    let dir = tempfile::tempdir().unwrap();
    let xml = "<beans><broker xmlns='http://activemq.apache.org/schema/core'><transportConnectors>\
        <transportConnector uri='tcp://0.0.0.0:61616'/></transportConnectors></broker></beans>";
    for (key, name, text) in [
        ("activemq.file", "activemq.xml", xml),
        ("rocketmq.file", "broker.conf", "bindAddress=0.0.0.0"),
    ] {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        let is_open = |own: &str| {
            let access = parse(&format!("{key} = {path:?}\n{own}")).unwrap().access;
            access.activemq_anonymous || access.anonymous_networks.is_some_and(|it| !it.is_empty())
        };
        assert_eq!([is_open(""), is_open(HTTP)], [true, false], "{name}");
    }
}

#[test]
fn mistakes_are_named() {
    for (text, expected) in [
        ("logins.backends = ['http']", "needs its settings"),
        ("logins.backends = ['htp']", "there is no backend \"htp\""),
        (
            &format!("logins.backends = ['internal']\n{HTTP}"),
            "has no effect",
        ),
        ("logins.http.user_url = 'http://a/'", "needs url"),
        ("logins.http.url = 'auth.example'", "must begin with"),
        ("logins.http.url = 'http://a:sesame@b/'", "user or password"),
        ("logins.http.urll = 'x'", "logins.http.url"),
        ("logins.cache_refusals = true", "without logins.cache_ms"),
        ("logins.timeout_ms = 0", "from 1 to"),
        (&format!("{HTTP}tls.key = 'a'"), "no effect without"),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
        assert!(!error.contains("sesame"), "{error}");
    }
}

#[test]
fn the_settings_in_use_show_no_secret() {
    let text = format!("{HTTP}tls.certificate = 'a'\ntls.key_password = 'sesame'");
    let config = parse(&text).unwrap();
    let shown = format!("{:?} {config:?}", config.effective_settings());
    assert!(shown.contains("logins.http.tls.key_password") && !shown.contains("sesame"));
}

#[test]
fn rabbitmqs_chains_keep_their_order_and_their_cache() {
    for (text, chain, api_chain, cached) in [
        ("auth_backends.1 = internal", "internal", "internal", false),
        (
            "auth_http.user_path = http://a/",
            "internal",
            "internal",
            false,
        ),
        (
            "auth_backends.10 = internal\nauth_backends.2 = rabbit_auth_backend_http",
            "http internal",
            "http internal",
            false,
        ),
        (
            "auth_backends.1.authn = internal\nauth_backends.1.authz = http\nauth_backends.2.authz = http",
            "internal+http http",
            "internal+http http",
            false,
        ),
        (
            "auth_backends.1 = cache\nauth_cache.cached_backend.authn = http\n\
             auth_cache.cached_backend.authz = internal",
            "http+internal",
            "http+internal",
            true,
        ),
        (
            "auth_backends.1 = cache\nauth_cache.cached_backend = http\nauth_cache.cache_ttl = 0",
            "http",
            "http",
            false,
        ),
        (
            "http_dispatch.auth_backends.1 = http",
            "internal",
            "http",
            false,
        ),
        (
            "auth_backends.1 = internal_loopback",
            "internal_loopback",
            "internal_loopback",
            false,
        ),
    ] {
        let found = imported("rabbitmq.conf", text).unwrap();
        assert_eq!(shown(found.chain()), chain, "{text}");
        assert_eq!(shown(found.api_chain()), api_chain, "{text}");
        assert_eq!(found.caches(BackendKind::Http), cached, "{text}");
    }
    for text in [
        "auth_backends.one = http",
        "auth_backends.1 = rabbit_auth_backend_ip_range",
        "auth_backends.1 = http\nauth_backends.1.authz = internal",
        "auth_backends.1 = cache\nauth_cache.cached_backend = cache",
        "auth_backends.1 = http\nauth_http.http_method = put",
        "auth_backends.1 = http\nauth_http.user_paht = http://a/",
        "auth_backends.1 = http\nauth_http.ssl_options.crl_check = true",
    ] {
        assert!(imported("rabbitmq.conf", text).is_err(), "{text}");
    }
}

#[test]
fn both_of_rabbitmqs_syntaxes_give_the_same_http_backend() {
    let conf = "auth_backends.1 = cache\nauth_backends.2.authn = internal\nauth_backends.2.authz = http\n\
        auth_cache.cached_backend = http\nauth_cache.cache_ttl = 5000\nauth_cache.cache_refusals = true\n\
        auth_http.user_path = https://a/u\nauth_http.request_timeout = 700\n\
        auth_http.ssl_options.cacertfile = ca.pem\nauth_http.ssl_options.versions.1 = tlsv1.3";
    let erlang = r#"[{rabbit, [{auth_backends, [rabbit_auth_backend_cache,
            {rabbit_auth_backend_internal, [rabbit_auth_backend_http]}]}]},
        {rabbitmq_auth_backend_cache, [{cached_backend, rabbit_auth_backend_http}, {cache_ttl, 5000},
            {cache_refusals, true}]},
        {rabbitmq_auth_backend_http, [{user_path, "https://a/u"}, {request_timeout, 700},
            {ssl_options, [{cacertfile, "ca.pem"}, {versions, ['tlsv1.3']}]}]}]."#;
    let found = imported("rabbitmq.conf", conf).unwrap();
    assert_eq!(imported("advanced.config", erlang).as_ref(), Ok(&found));
    assert_eq!((found.cache_ms, found.cache_refusals), (5000, true));
    let http = &found.http;
    assert_eq!(http.method, HttpBackendMethod::Get);
    assert_eq!(http.timeout_ms, Some(700));
    assert_eq!(http.tls.ca.as_deref(), Some("ca.pem"));
    let urls = [HttpBackendQuestion::User, HttpBackendQuestion::Vhost].map(|it| http.url_of(it));
    assert_eq!(
        urls.map(Option::unwrap),
        ["https://a/u", "http://localhost:8000/auth/vhost"]
    );
}
