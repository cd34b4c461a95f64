use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::time::{Duration, UNIX_EPOCH};

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair, RSA_PKCS1_SHA256, RsaKeyPair,
};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use gateway::access::Grants;
use jsonwebtoken::{Algorithm, EncodingKey};
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::BackendCondition;

const ISSUER: &str = "https://id.example";

struct TestKey {
    pair: EcdsaKeyPair,
    private: EncodingKey,
}

impl TestKey {
    fn new() -> TestKey {
        let curve = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let der = EcdsaKeyPair::generate_pkcs8(curve, &SystemRandom::new()).unwrap();
        TestKey {
            pair: EcdsaKeyPair::from_pkcs8(curve, der.as_ref()).unwrap(),
            private: EncodingKey::from_ec_der(der.as_ref()),
        }
    }

    fn pem(&self) -> String {
        let der = STANDARD.encode(self.pair.public_key().as_der().unwrap().as_ref());
        format!("\u{feff}-----BEGIN PUBLIC KEY-----\r\n{der}\r\n-----END PUBLIC KEY-----\r\n")
    }

    fn jwk(&self, id: &str) -> Value {
        let (x, y) = self.pair.public_key().as_ref()[1..].split_at(32);
        let [x, y] = [x, y].map(|it| URL_SAFE_NO_PAD.encode(it));
        json!({"kty": "EC", "crv": "P-256", "kid": id, "x": x, "y": y})
    }

    fn token(&self, id: &str, changes: Value) -> String {
        signed(json!({"alg": "ES256", "kid": id}), changes, &self.private)
    }
}

fn now() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs()
}

/// `changes` replace valid claims, and `null` removes one.
fn signed(header: Value, changes: Value, key: &EncodingKey) -> String {
    let valid = json!({"iss": ISSUER, "aud": "a", "sub": "ann", "exp": now() + 600});
    let mut claims = valid.as_object().unwrap().clone();
    claims.extend(changes.as_object().unwrap().clone());
    claims.retain(|_, value| !value.is_null());
    let parts = [header.to_string(), Value::from(claims).to_string()];
    let message = parts.map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    let algorithm = header["alg"].as_str().unwrap().parse::<Algorithm>();
    let sign = |algorithm| jsonwebtoken::crypto::sign(message.as_bytes(), key, algorithm).unwrap();
    format!("{message}.{}", algorithm.map(sign).unwrap_or_default())
}

fn settings(changes: Value) -> OauthConfig {
    OauthConfig {
        audience: Some("a".into()),
        ..serde_json::from_value(changes).unwrap()
    }
}

fn backend(config: &OauthConfig) -> Arc<dyn LoginBackend> {
    let setup = BackendSetup {
        read_tls: |_| {
            let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
            let tls = ClientConfig::builder_with_provider(provider);
            let tls = tls.with_safe_default_protocol_versions().unwrap();
            let tls = tls.with_root_certificates(RootCertStore::empty());
            Ok(Arc::new(tls.with_no_client_auth()))
        },
    };
    open(config, &setup).unwrap()
}

/// The user's name, or the kind of the failure with its reason.
async fn outcome(backend: &Arc<dyn LoginBackend>, token: &str) -> String {
    let (password, steps) = (Secret::new(token.as_bytes()), Steps::off());
    let attempt = LoginAttempt {
        name: "ignored".into(),
        password: None,
        address: Ipv4Addr::LOCALHOST.into(),
        vhost: None,
        client_id: None,
    };
    match backend.authenticate(&attempt, &password, &steps).await {
        Ok(account) => format!("user {}", account.name),
        Err(failure) => format!("{failure:?}"),
    }
}

#[tokio::test]
async fn only_a_valid_token_is_accepted() {
    let (dir, key, other) = (tempfile::tempdir().unwrap(), TestKey::new(), TestKey::new());
    let [pem, jwk, mac] = ["pem", "jwk", "mac"].map(|name| dir.path().join(name));
    std::fs::write(&pem, key.pem()).unwrap();
    std::fs::write(&jwk, key.jwk("").to_string()).unwrap();
    std::fs::write(&mac, r#"{"kty":"MAC","alg":"HMACSHA256","value":"k"}"#).unwrap();
    let backend = backend(&settings(json!({
        "keys": {"pem": pem, "jwk": jwk, "mac": mac, "own pem": key.pem(), "own jwk": key.jwk("").to_string()},
        "default_key": "pem",
        "other_issuers": ISSUER,
        "algorithms": ["ES256", "HS256", "HS384"],
        "user_claims": "email",
        "more": [{"audience": "b", "keys": {"jwk": jwk}, "require_expiry": false}],
    })));
    let with = |changes| key.token("pem", changes);
    let hmac = |algorithm, id, secret: &[u8]| {
        let header = json!({"alg": algorithm, "kid": id});
        signed(
            header,
            json!({}),
            &EncodingKey::from_secret(secret).unwrap(),
        )
    };
    let headed = |header| signed(header, json!({}), &key.private);
    #[rustfmt::skip]
    let cases = [
        (with(json!({})), "user ann"),
        (with(json!({})) + "\r\n", "user ann"),
        (key.token("jwk", json!({"email": "a@b"})), "user a@b"),
        (with(json!({"sub": null, "client_id": "app"})), "user app"),
        (with(json!({"sub": "", "client_id": "app"})), "user app"),
        (with(json!({"sub": null})), "user unknown"),
        (with(json!({"sub": ""})), "names no user"),
        (with(json!({"sub": 7})), "names no user"),
        (key.token("own pem", json!({})), "user ann"),
        (key.token("own jwk", json!({})), "user ann"),
        (with(json!({"aud": ["x", "a"], "nbf": now() + 30})), "user ann"),
        (headed(json!({"alg": "ES256"})), "user ann"),
        (hmac("HS256", "mac", b"k"), "user ann"),
        (key.token("jwk", json!({"aud": "b", "iss": null, "exp": null})), "user ann"),
        (
            "Bearer eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.".into(),
            "Invalid(\"the password must be the token alone",
        ),
        ("a.pass.word".into(), "Refused(\"the password is no JWT"),
        (headed(json!({"alg": "none"})), "Invalid(\"the token is not signed"),
        (headed(json!({"alg": "ES256", "crit": ["x"], "x": 1})), "demands an extension"),
        (headed(json!({"alg": "ES256", "ver": 1, "typ": ["x"]})), "user ann"),
        (hmac("HS256", "pem", key.pem().as_bytes()), "not for the algorithm HS256"),
        (hmac("HS256", "pem", key.pair.public_key().as_ref()), "not for the algorithm HS256"),
        (hmac("HS384", "mac", b"k"), "not for the algorithm HS384"),
        (hmac("HS512", "mac", b"k"), "HS512 is not allowed"),
        (other.token("pem", json!({})), "signature is not that of its key"),
        (key.token("x", json!({})), "is unknown"),
        (with(json!({"aud": "b"})), "is unknown"),
        (with(json!({"exp": now()})), "the token expired"),
        (with(json!({"exp": -1})), "the token expired"),
        (with(json!({"exp": null})), "has no expiry"),
        (with(json!({"exp": "never"})), "exp is not a number"),
        (with(json!({"nbf": now() + 600})), "is valid only in"),
        (with(json!({"aud": "ab"})), "for another audience"),
        (with(json!({"aud": null})), "for another audience"),
        (with(json!({"aud": "a b"})), "suits several"),
        (with(json!({"iss": "https://id.example.evil"})), "the token's issuer"),
        (with(json!({"iss": null})), "the token's issuer"),
        (with(json!({"x": "x".repeat(40_000)})), "more than 32768 bytes"),
    ];
    for (at, (token, expected)) in cases.iter().enumerate() {
        let found = outcome(&backend, token).await;
        assert!(found.contains(expected), "case {at}: {found}");
    }
}

/// Its key set; `None` makes it hang.
#[derive(Default)]
struct TestProvider {
    keys: Option<Value>,
    requests: usize,
}

async fn serve(listener: TcpListener, provider: Arc<Mutex<TestProvider>>) {
    let mut hanging = Vec::new();
    while let Ok((mut socket, _)) = listener.accept().await {
        let mut request = [0; 4096];
        assert_ne!(socket.read(&mut request).await.unwrap(), 0);
        let redirects = [
            ("/moved ", "again/"),
            ("/again/ ", "/keys"),
            ("/circle ", "/circle"),
        ];
        let is_asked = |(path, _): &&(&str, &str)| request[4..].starts_with(path.as_bytes());
        if let Some((_, to)) = redirects.iter().find(is_asked) {
            let answer = format!("HTTP/1.0 301 Moved\r\nLocation: {to}\r\n\r\n");
            socket.write_all(answer.as_bytes()).await.unwrap();
            continue;
        }
        provider.lock().unwrap().requests += 1;
        let keys = provider.lock().unwrap().keys.clone();
        match keys {
            Some(keys) => {
                let answer = format!("HTTP/1.0 200 OK\r\n\r\n{}", json!({"keys": keys}));
                socket.write_all(answer.as_bytes()).await.unwrap();
            }
            None => hanging.push(socket),
        }
    }
}

async fn provided(
    keys: Value,
    refresh_s: u64,
) -> (Arc<dyn LoginBackend>, Arc<Mutex<TestProvider>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let uri = format!("http://{}/keys", listener.local_addr().unwrap());
    let provider = Arc::new(Mutex::new(TestProvider::default()));
    provider.lock().unwrap().keys = Some(keys);
    tokio::spawn(serve(listener, Arc::clone(&provider)));
    let config = settings(json!({"jwks_uri": uri, "key_refresh_seconds": refresh_s}));
    let backend = backend(&config);
    // A login that started the first fetch would make the next one pause.
    while provider.lock().unwrap().requests == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    (backend, provider)
}

#[tokio::test]
async fn a_withdrawn_key_stops_working_and_a_published_secret_never_works() {
    let (old, new) = (TestKey::new(), TestKey::new());
    let secret = json!({"kty": "oct", "kid": "s", "k": "aw"});
    let (backend, provider) = provided(json!([old.jwk("old"), secret]), 1).await;
    let token = old.token("old", json!({}));
    assert_eq!(outcome(&backend, &token).await, "user ann");
    let header = json!({"alg": "HS256", "kid": "s"});
    let forged = signed(header, json!({}), &EncodingKey::from_secret(b"k").unwrap());
    assert_ne!(outcome(&backend, &forged).await, "user ann");
    provider.lock().unwrap().keys = Some(json!([new.jwk("new")]));
    while outcome(&backend, &token).await == "user ann" {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let token = new.token("new", json!({}));
    assert_eq!(outcome(&backend, &token).await, "user ann");
}

#[tokio::test]
async fn a_hanging_provider_gets_one_request_and_delays_no_known_key() {
    let key = TestKey::new();
    let (backend, provider) = provided(json!([key.jwk("k")]), 600).await;
    let [known, unknown] = ["k", "x"].map(|id| key.token(id, json!({})));
    assert_eq!(outcome(&backend, &known).await, "user ann");
    provider.lock().unwrap().keys = None;
    let (first, token) = (Arc::clone(&backend), unknown.clone());
    let first = tokio::spawn(async move { outcome(&first, &token).await });
    while provider.lock().unwrap().requests < 2 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    first.abort();
    assert_eq!(outcome(&backend, &known).await, "user ann");
    for _ in 0..20 {
        assert!(outcome(&backend, &unknown).await.starts_with("Unavailable"));
    }
    assert_eq!(provider.lock().unwrap().requests, 2);
}

#[tokio::test]
async fn a_provider_that_has_sent_no_keys_is_down_before_any_login() {
    let (backend, provider) = provided(json!([]), 1).await;
    let mut config = config::logins::LoginsConfig::default();
    config.oauth.audience = Some("a".into());
    let service = crate::LoginService::default();
    let chains = service.prepare_with(&config, |_| Ok(Arc::clone(&backend)));
    service.install(chains.unwrap());
    let condition = || service.reports().remove(0).condition;
    while condition() == BackendCondition::Up {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(matches!(condition(), BackendCondition::Down(why) if why.contains("no public key")));
    provider.lock().unwrap().keys = Some(json!([TestKey::new().jwk("k")]));
    while condition() != BackendCondition::Up {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[test]
fn a_check_names_what_gives_no_rights() {
    let config = settings(json!({"aliases": {"all": "b.y"}, "roles": {"r": "tag:x"}}));
    let claims = json!({"scope": "all b.x a.read:v/{team}.*", "roles": ["r", "s"], "team": ""});
    for syntax in [ScopeSyntax::Wildcard, ScopeSyntax::Regex] {
        let (finder, steps) = (
            ScopeFinder::new(&config, syntax).unwrap(),
            Steps::recorded(),
        );
        let rights = rights_in(claims.as_object().unwrap(), &finder, syntax, &steps);
        assert_eq!(rights.unwrap().grants.iter().count(), 0);
        let notes = Vec::from_iter(steps.take().into_iter().map(|(_, note)| note));
        let expected = [
            r#"ignored the scopes that do not begin with "a.": "b.x", "b.y""#,
            r#"ignored the roles that are not in logins.oauth.roles: "s""#,
            "it has 2 scopes for this audience",
            r#"ignored the scope "read:v/{team}.*": the claim "team" is empty"#,
        ];
        assert_eq!(notes, expected);
    }
}

fn scopes_of(config: Value, claims: Value) -> Result<String, String> {
    let finder = ScopeFinder::new(&settings(config), ScopeSyntax::Wildcard)?;
    Ok(Vec::from_iter(finder.find(claims.as_object().unwrap(), &Steps::off())?).join(" "))
}

#[test]
fn scopes_are_found_where_providers_put_them() {
    let detail = |locations| {
        let actions = ["read", "monitoring", "x"];
        json!({"authorization_details": [{"type": "t", "actions": actions, "locations": locations}]})
    };
    #[rustfmt::skip]
    let cases = [
        (json!({}), json!({"scope": "openid a.x  b.y ab.z a.x"}), "x"),
        (json!({"scope_prefix": ""}), json!({"scope": ["x", 7, "a.y"]}), "a.y x"),
        (json!({}), json!({"authorization": {"permissions": [{"scopes": ["a.x"]}, {"scopes": "a.y"}]}}), "x y"),
        (json!({"scope_claims": ["p.q", "urn:x.y/r"]}), json!({"p": {"q": ["a.x"]}, "urn:x.y/r": "a.y"}), "x y"),
        (json!({"scope_claims": "p"}), json!({"p": {"a": "x y", "b": ["z"]}}), "x y"),
        (json!({"aliases": {"one": "a.x two b.z", "two": "a.y"}}), json!({"scope": "one"}), "x"),
        (json!({"roles": {"An admin": "tag:x", "r": "tag:y"}}), json!({"roles": "An admin", "scope": "r"}), "tag:x"),
        (json!({"roles": {"r": "tag:y"}}), json!({"realm_access": {"roles": ["r", "a.z"]}}), "tag:y"),
        (json!({}), detail(json!("cluster:a")), ""),
        (json!({"details_type": "t"}), detail(json!("cluster:*/vhost:v/queue:q*")), "read:v/q*/* tag:monitoring"),
        (json!({"details_type": "t"}), detail(json!(["cluster:a*a", "vhost:v", "cluster:a/queue:q/exchange:e"])), ""),
    ];
    for (config, claims, expected) in cases {
        let case = format!("{config} {claims}");
        assert_eq!(scopes_of(config, claims).as_deref(), Ok(expected), "{case}");
    }
    let mistake = scopes_of(json!({"roles": {"r": "reed:*/*"}}), json!({}));
    assert!(mistake.unwrap_err().starts_with("role \"r\""));
}

#[test]
fn the_work_for_scopes_has_limits() {
    let read = |claims: Value| read_scopes(&settings(json!({})), claims.to_string().as_bytes());
    let many = |scope: &str, count| Vec::from_iter((0..count).map(|at| format!("a.{scope}{at}")));
    assert_eq!(
        read(json!({"scope": many("read:*/", 1000)})).unwrap().1,
        1000
    );
    for (claims, expected) in [
        (json!({"scope": many("x", 3000)}), "more than 2048 scopes"),
        (json!({"scope": many("tag:", 300)}), "more than 256 tags"),
        (
            json!({"scope": many("read:*/{c}", 200), "c": "c".repeat(1000)}),
            "more than 131072 bytes",
        ),
    ] {
        assert!(read(claims).unwrap_err().contains(expected), "{expected}");
    }
}

fn matches(grants: &Grants, name: &str) -> bool {
    grants.iter().any(|grant| grant.name.is_match(name))
}

/// Whatever characters a claim has, its variable matches that text and no other.
#[test]
fn a_claim_stays_text_in_a_scope() {
    const PIECES: [&str; 20] = [
        "a",
        "b",
        "*",
        "/",
        "%",
        "%2A",
        "+",
        " ",
        ".",
        ".*",
        "|",
        ")",
        "(",
        "\\",
        "\\E",
        "{vhost}",
        "{client_id}",
        "[",
        "$",
        "订",
    ];
    let mut rng = support::Rng::new(52);
    let mut text = || String::from_iter((0..=rng.below(4)).map(|_| rng.choose(&PIECES)));
    for _ in 0..500 {
        let (own, other) = (text(), text());
        let claims = json!({"sub": own});
        for syntax in [ScopeSyntax::Wildcard, ScopeSyntax::Regex] {
            let rights = rights_of(["read:v/q-{sub}"], syntax, claims.as_object().unwrap());
            let grants = rights.unwrap().grants;
            let permits = |name: &str| matches(&grants, &format!("q-{name}"));
            assert!(permits(&own), "{syntax:?} {own}");
            let shown = String::from_iter(grants.iter().map(|it| it.name.to_string()));
            assert!(!shown.contains("{vhost}") && !shown.contains("{client_id}"));
            for other in [&*other, "v", "x", ""] {
                assert_eq!(permits(other), other == own, "{syntax:?} {own} {other}");
            }
        }
    }
}

#[test]
fn a_regular_expression_must_match_the_whole_name() {
    let scopes = ["read:v/a|b", "read:v/c)|(d"];
    let rights = rights_of(scopes, ScopeSyntax::Regex, &Claims::new()).unwrap();
    assert_eq!(rights.ignored.len(), 1);
    let permitted = ["a", "b", "ab", "xb", "c"].map(|name| matches(&rights.grants, name));
    assert_eq!(permitted, [true, true, false, false, false]);
}

#[tokio::test]
async fn a_reload_keeps_the_keys_of_a_provider_that_is_down() {
    let key = TestKey::new();
    let (old, _) = provided(json!([key.jwk("k")]), 600).await;
    let token = key.token("k", json!({}));
    assert_eq!(outcome(&old, &token).await, "user ann");
    let (new, _) = provided(json!([]), 600).await;
    let mut config = config::logins::LoginsConfig::default();
    config.oauth.audience = Some("a".into());
    let service = crate::LoginService::default();
    for backend in [&old, &new] {
        let chains = service.prepare_with(&config, |_| Ok(Arc::clone(backend)));
        service.install(chains.unwrap());
    }
    assert_eq!(outcome(&new, &token).await, "user ann");
}

#[tokio::test]
async fn a_discovery_document_without_its_issuer_is_refused_by_default() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let issuer = format!("http://{}", listener.local_addr().unwrap());
    let provider = TestProvider {
        keys: Some(json!([])),
        requests: 0,
    };
    tokio::spawn(serve(listener, Arc::new(Mutex::new(provider))));
    let unchecked = json!({"issuer": issuer, "verify_discovered_issuer": false});
    for (config, expected) in [
        (
            json!({"issuer": issuer}),
            "set logins.oauth.verify_discovered_issuer to false",
        ),
        (unchecked, "has no jwks_uri"),
    ] {
        let token = TestKey::new().token("k", json!({}));
        let found = outcome(&backend(&settings(config)), &token).await;
        assert!(found.contains(expected), "{found}");
    }
}

#[tokio::test]
async fn the_address_of_the_keys_may_redirect_a_few_times() {
    let (key, listener) = (
        TestKey::new(),
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
    );
    let address = listener.local_addr().unwrap();
    let provider = TestProvider {
        keys: Some(json!([key.jwk("k")])),
        requests: 0,
    };
    tokio::spawn(serve(listener, Arc::new(Mutex::new(provider))));
    for (path, expected) in [("moved", "user ann"), ("circle", "redirects more than 3")] {
        let backend = backend(&settings(
            json!({"jwks_uri": format!("http://{address}/{path}")}),
        ));
        let found = outcome(&backend, &key.token("k", json!({}))).await;
        assert!(found.contains(expected), "{found}");
    }
}

#[tokio::test]
async fn keys_are_taken_as_providers_write_them_or_refused_with_their_reason() {
    let (rsa, ec) = (
        RsaKeyPair::generate(KeySize::Rsa2048).unwrap(),
        TestKey::new(),
    );
    // In DER, two headers of four bytes and the byte for the sign come before it.
    let modulus = rsa.public_key().as_ref()[9..265].to_vec();
    let jwk = |id: &str, n: String| json!({"kty": "RSA", "kid": id, "n": n, "e": "AAEAAQ"});
    let signed_byte = [&[0][..], &modulus[..]].concat();
    let mut padded = ec.jwk("ec");
    padded["x"] = URL_SAFE_NO_PAD
        .encode([&[0][..], &ec.pair.public_key().as_ref()[1..33]].concat())
        .into();
    let keys = json!([
        jwk("java", URL_SAFE_NO_PAD.encode(&signed_byte)),
        jwk("standard", STANDARD.encode(&modulus)),
        jwk("short", URL_SAFE_NO_PAD.encode(&modulus[..128])),
        padded,
    ]);
    let (backend, _) = provided(keys, 600).await;
    let by_rsa = |header: Value| {
        let claims = json!({"aud": "a", "sub": "ann", "exp": now() + 600});
        let message = [header, claims]
            .map(|it| URL_SAFE_NO_PAD.encode(it.to_string()))
            .join(".");
        let (mut signature, random) = ([0; 256], SystemRandom::new());
        rsa.sign(
            &RSA_PKCS1_SHA256,
            &random,
            message.as_bytes(),
            &mut signature,
        )
        .unwrap();
        format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature))
    };
    for (token, expected) in [
        (by_rsa(json!({"alg": "RS256", "kid": "java"})), "user ann"),
        (
            by_rsa(json!({"alg": "RS256", "kid": "standard"})),
            "user ann",
        ),
        (by_rsa(json!({"alg": "RS256", "x5t": "java"})), "user ann"),
        (ec.token("ec", json!({})), "user ann"),
        (
            by_rsa(json!({"alg": "RS256", "kid": "short"})),
            "has 1024 bits",
        ),
    ] {
        let found = outcome(&backend, &token).await;
        assert!(found.contains(expected), "{found}");
    }
}

#[tokio::test]
async fn both_versions_of_an_entra_id_token_count_for_their_tenant_only() {
    const FIRST: &str = "https://sts.windows.net/shop/";
    const SECOND: &str = "https://login.microsoftonline.com/shop/v2.0";
    let key = TestKey::new();
    for configured in [FIRST, SECOND] {
        let backend = backend(&settings(
            json!({"keys": {"k": key.pem()}, "other_issuers": configured}),
        ));
        for (issuer, audience, expected) in [
            (FIRST, "api://a", "user ann"),
            (FIRST, "a", "user ann"),
            (SECOND, "a", "user ann"),
            (SECOND, "api://a", "another audience"),
            (FIRST, "api://b", "another audience"),
            (
                FIRST,
                "00000003-0000-0000-c000-000000000000",
                "Microsoft Graph",
            ),
            (
                "https://sts.windows.net/other/",
                "api://a",
                "the token's issuer",
            ),
            (
                "https://login.microsoftonline.com/other/v2.0",
                "a",
                "the token's issuer",
            ),
        ] {
            let token = key.token("k", json!({"iss": issuer, "aud": audience}));
            let found = outcome(&backend, &token).await;
            assert!(found.contains(expected), "{issuer} {audience}: {found}");
        }
    }
}
