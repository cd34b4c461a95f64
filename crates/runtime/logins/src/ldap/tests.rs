//! With servers that follow a script. The scenario `logins_directory` has a real one.

use std::sync::Mutex;

use broker::topology::Action;
use bytes::BytesMut;
use config::ServerConfig;
use config::logins::ldap::{LdapTemplate, LdapValues, SearchFilter};
use gateway::access::{AskedRight, RightsQuestion};
use ldap3_proto::proto::{
    LdapBindResponse, LdapExtendedResponse, LdapFilter, LdapMsg, LdapOp, LdapPartialAttribute,
    LdapResult, LdapResultCode, LdapSearchResultEntry, LdapSearchResultReference,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::AccountRights;

mod events;
#[path = "../../../../../fuzz/targets/ldap.rs"]
mod fuzz_target;

const BY_PATTERN: &str = "user_dn = 'uid=${username},dc=x'\n";

enum ScriptedReply {
    Messages(Vec<LdapOp>),
    Bytes(Vec<u8>),
    /// This message, until the client leaves.
    Endless(LdapOp),
    Silence,
}

type ReplyScript = Arc<dyn Fn(&LdapOp) -> ScriptedReply + Send + Sync>;

struct ScriptedServer {
    url: String,
    requests: Arc<Mutex<Vec<LdapOp>>>,
}

impl ScriptedServer {
    async fn start(
        script: impl Fn(&LdapOp) -> ScriptedReply + Send + Sync + 'static,
    ) -> ScriptedServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("ldap://{}", listener.local_addr().unwrap());
        let (script, requests) = (Arc::new(script) as ReplyScript, Arc::default());
        let shared = Arc::clone(&requests);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(serve(socket, Arc::clone(&script), Arc::clone(&shared)));
            }
        });
        ScriptedServer { url, requests }
    }

    fn count(&self) -> usize {
        self.requests.lock().unwrap().len()
    }
}

async fn serve(
    mut socket: TcpStream,
    script: ReplyScript,
    requests: Arc<Mutex<Vec<LdapOp>>>,
) -> Option<()> {
    let mut input = Vec::new();
    socket.set_nodelay(true).ok()?;
    while socket.read_buf(&mut input).await.ok()? > 0 {
        let Some(LdapMsg { msgid, op, .. }) = connection::decode(&input) else {
            continue;
        };
        input.clear();
        let reply = script(&op);
        requests.lock().unwrap().push(op);
        match reply {
            ScriptedReply::Messages(all) => {
                let bytes = Vec::from_iter(all.into_iter().flat_map(|op| encoded(msgid, op)));
                socket.write_all(&bytes).await.ok()?;
            }
            ScriptedReply::Bytes(bytes) => socket.write_all(&bytes).await.ok()?,
            ScriptedReply::Endless(op) => loop {
                socket.write_all(&encoded(msgid, op.clone())).await.ok()?;
            },
            ScriptedReply::Silence => {}
        }
    }
    None
}

fn encoded(msgid: i32, op: LdapOp) -> Vec<u8> {
    let (mut bytes, ctrl) = (BytesMut::new(), Vec::new());
    ldap3_lber::write::encode_into(&mut bytes, LdapMsg { msgid, op, ctrl }.into()).unwrap();
    bytes.to_vec()
}

fn result(code: LdapResultCode) -> LdapResult {
    LdapResult {
        code,
        ..LdapBindResponse::new_success("").res
    }
}

fn bound() -> LdapOp {
    LdapOp::BindResponse(LdapBindResponse::new_success(""))
}

fn entry(dn: &str, name: &str, values: &[&str]) -> LdapOp {
    let vals = values.iter().map(|it| it.as_bytes().to_vec()).collect();
    LdapOp::SearchResultEntry(LdapSearchResultEntry {
        dn: dn.into(),
        attributes: vec![LdapPartialAttribute {
            atype: name.into(),
            vals,
        }],
    })
}

fn found(entries: impl IntoIterator<Item = LdapOp>) -> ScriptedReply {
    let done = LdapOp::SearchResultDone(result(LdapResultCode::Success));
    ScriptedReply::Messages(entries.into_iter().chain([done]).collect())
}

/// It accepts every bind. `search` gets the base.
fn admitting(search: impl Fn(&str) -> ScriptedReply) -> impl Fn(&LdapOp) -> ScriptedReply {
    move |op| match op {
        LdapOp::SearchRequest(request) => search(&request.base),
        _ => ScriptedReply::Messages(vec![bound()]),
    }
}

fn backend(servers: &[&ScriptedServer], settings: &str) -> LdapBackend {
    let urls = Vec::from_iter(servers.iter().map(|it| &it.url));
    let limit = if settings.contains("timeout_ms") {
        ""
    } else {
        "timeout_ms = 60000"
    };
    let text = format!("[logins.ldap]\nservers = {urls:?}\n{limit}\n{settings}");
    let config = ServerConfig::parse("troika.toml".as_ref(), &text, [], []).unwrap();
    LdapBackend::new(&config.logins.ldap, None)
}

async fn log_in(
    backend: &LdapBackend,
    name: &str,
    password: &str,
) -> Result<Account, BackendFailure> {
    let password = Secret::new(password.as_bytes());
    let attempt = LoginAttempt {
        name: name.into(),
        password: Some(password.clone()),
        address: [127, 0, 0, 1].into(),
        vhost: None,
        client_id: None,
    };
    backend
        .authenticate(&attempt, &password, &Steps::off())
        .await
}

async fn failure(backend: &LdapBackend) -> BackendFailure {
    log_in(backend, "ann", "sesame")
        .await
        .err()
        .expect("no login")
}

/// Texts of the pieces that mean something in a DN, a filter, a pattern or a template.
fn odd_names() -> impl Iterator<Item = String> {
    const PIECES: &str =
        "a|é| |#|,|+|=|\\|\"|<|;|*|(|)|&|!|\0|\\2c|2a|${user_dn}|${vhost}|.|^|\\E|ou=admins";
    let pieces = Vec::from_iter(PIECES.split('|'));
    let mut rng = support::Rng::new(1);
    (0..3000).map(move |_| (0..=rng.below(6)).map(|_| rng.choose(&pieces)).collect())
}

#[test]
fn a_name_stays_text_in_a_dn_a_filter_and_a_pattern() {
    let dn: LdapTemplate = "uid=${username},ou=people".parse().unwrap();
    let after_backslash: LdapTemplate = "uid=a\\${username},ou=people".parse().unwrap();
    let filter: SearchFilter = "(&(uid=${username})(member=uid=${username},ou=people))"
        .parse()
        .unwrap();
    let pattern: LdapTemplate = "^${username}-${vhost}$".parse().unwrap();
    for name in odd_names() {
        let values = LdapValues::of_user(&name).with("vhost".parse().unwrap(), "v");
        let dn = dn.dn(&values);
        let parts = Vec::from_iter(dn::components(dn.as_str()));
        assert_eq!(parts, [[("uid", name.clone())], [("ou", "people".into())]]);
        let parts =
            Vec::from_iter(dn::components(after_backslash.dn(&values).as_str()).map(|it| it.len()));
        assert_eq!(parts, [1, 1], "{name:?}");
        let expected = [("uid", &*name), ("member", dn.as_str())];
        let expected = expected.map(|(key, value)| LdapFilter::Equality(key.into(), value.into()));
        assert_eq!(
            search::filled(&filter, &values),
            LdapFilter::And(expected.into())
        );
        let pattern = patterns::compile_pattern(&pattern.pattern(&values)).unwrap();
        let other = name.replace(|_| true, "b");
        let matches = [name, other].map(|it| pattern.matches(&format!("{it}-v")).unwrap());
        assert_eq!(matches, [true, false]);
    }
}

#[test]
fn equal_dns_are_equal_however_they_are_written() {
    let of = dn::ComparableDn::of;
    assert_eq!(
        of("CN=Lee\\, Ann+UID=é, DC=X"),
        of("uid=\\C3\\89+cn=lee\\2c  ann ,dc=x")
    );
    assert_eq!(
        of("cn=a,ou=groups,dc=x").depth_below(&of("OU=Groups, DC=x")),
        Some(1)
    );
    assert_eq!(
        of("cn=a\\,ou=groups,dc=x").depth_below(&of("ou=groups,dc=x")),
        None
    );
}

#[tokio::test]
async fn no_bind_has_an_empty_name_or_password() {
    let server = ScriptedServer::start(admitting(|_| found([]))).await;
    let backend = backend(&[&server], "user_dn = '${username}'");
    for (name, password) in [
        ("ann", ""),
        ("ann", "\0"),
        ("", "a"),
        (" ", "a"),
        ("ann\0x", "a"),
    ] {
        let refused = log_in(&backend, name, password).await.err();
        assert!(
            matches!(refused, Some(BackendFailure::Refused(_))),
            "{name:?}"
        );
    }
    assert_eq!(server.count(), 0);
    assert_eq!(
        log_in(&backend, "CORP\\Ann ", "a").await.unwrap().name,
        "CORP\\Ann"
    );
}

#[tokio::test]
async fn a_server_that_misbehaves_admits_nobody() {
    let nested = (0..5000).fold(Vec::new(), |inner, _| {
        [
            &[0x30, 0x82],
            &(inner.len() as u16).to_be_bytes()[..],
            &inner,
        ]
        .concat()
    });
    for (bytes, expected) in [
        (b"HTTP/1.1 200 OK\r\n\r\n".to_vec(), "not LDAP"),
        (vec![0x30, 0], "not LDAP"),
        (vec![0x30, 0x84, 0x40, 0, 0, 0], "more than 524288 bytes"),
        (nested, "not LDAP"),
        (encoded(7, bound()), "not LDAP"),
        (encoded(1, entry("a", "b", &[])), "not LDAP"),
    ] {
        let server = ScriptedServer::start(move |_| ScriptedReply::Bytes(bytes.clone())).await;
        let failure = failure(&backend(&[&server], BY_PATTERN)).await;
        assert!(
            matches!(&failure, BackendFailure::Unavailable(why) if why.contains(expected)),
            "{failure:?}"
        );
    }
    let reference = LdapOp::SearchResultReference(LdapSearchResultReference {
        uris: vec!["a".into()],
    });
    for (message, expected) in [
        (entry("a", "b", &[]), "more than 1000 entries"),
        (reference, "more than 1000 entries"),
        (
            entry("a", "b", &[&"c".repeat(100_000)]),
            "more than 524288 bytes",
        ),
    ] {
        let server =
            ScriptedServer::start(admitting(move |_| ScriptedReply::Endless(message.clone())))
                .await;
        let failure = failure(&backend(&[&server], BY_PATTERN)).await;
        assert!(failure.reason().contains(expected), "{failure:?}");
    }
}

#[test]
fn ldap_corpus() {
    support::corpus::replay("ldap", fuzz_target::run);
}

#[test]
fn no_change_of_a_message_makes_the_decoder_panic() {
    for op in [bound(), entry("cn=a", "memberOf", &["cn=b", "cn=c"])] {
        let whole = encoded(1, op);
        assert!(is_ldap_message(&whole));
        for at in 0..whole.len() {
            assert!(!is_ldap_message(&whole[..at]));
            for byte in 0..=u8::MAX {
                is_ldap_message(&[&whole[..at], &[byte], &whole[at + 1..]].concat());
            }
        }
    }
}

#[tokio::test]
async fn a_silent_server_is_asked_once_and_the_next_one_decides() {
    let silent = ScriptedServer::start(|_| ScriptedReply::Silence).await;
    let working = ScriptedServer::start(admitting(|_| found([]))).await;
    let settings = format!("{BY_PATTERN}timeout_ms = 50");
    assert!(
        failure(&backend(&[&silent], &settings))
            .await
            .reason()
            .contains("within 50 ms")
    );
    // The limit of the whole login ends the first attempt.
    let (backend, before) = (backend(&[&silent, &working], BY_PATTERN), silent.count());
    let is_asked = async {
        while silent.count() == before {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        _ = log_in(&backend, "ann", "a") => panic!("it has no answer"),
        () = is_asked => {}
    }
    let asked = silent.count();
    for _ in 0..3 {
        assert!(log_in(&backend, "ann", "a").await.is_ok());
    }
    assert_eq!(silent.count(), asked);
}

#[tokio::test]
async fn no_password_is_sent_if_start_tls_is_refused() {
    let (res, name, value) = (result(LdapResultCode::ProtocolError), None, None);
    let refusal = LdapOp::ExtendedResponse(LdapExtendedResponse { res, name, value });
    let server =
        ScriptedServer::start(move |_| ScriptedReply::Messages(vec![refusal.clone()])).await;
    let failure = failure(&backend(
        &[&server],
        &format!("{BY_PATTERN}start_tls = true"),
    ))
    .await;
    assert!(failure.reason().contains("refuses StartTLS"), "{failure:?}");
    assert!(matches!(
        server.requests.lock().unwrap()[..],
        [LdapOp::ExtendedRequest(_)]
    ));
    // A list with an encrypted server demands it, too. Nothing can listen at port 0.
    let servers = format!("servers = ['ldaps://127.0.0.1:0', '{}']", server.url);
    let text = format!("[logins.ldap]\n{servers}\ntimeout_ms = 60000\n{BY_PATTERN}");
    let config = ServerConfig::parse("troika.toml".as_ref(), &text, [], []).unwrap();
    let mixed = LdapBackend::new(&config.logins.ldap, None);
    assert!(log_in(&mixed, "ann", "a").await.is_err());
    assert!(matches!(
        server.requests.lock().unwrap()[..],
        [LdapOp::ExtendedRequest(_), LdapOp::ExtendedRequest(_)]
    ));
}

#[tokio::test]
async fn groups_without_end_refuse_the_login() {
    let settings = format!("{BY_PATTERN}group_base = 'dc=x'\nmember_of_attribute = 'memberOf'");
    for (name, width, expected) in [
        ("memberOf", 1, "nested more than 16 deep"),
        ("memberOf", 40, "more than 1000 groups"),
        ("memberOf;range=0-1499", 1, "too many values"),
    ] {
        let parents = move |base: &str| {
            let parents = Vec::from_iter((0..width).map(|number| format!("cn={number},{base}")));
            found([entry(
                base,
                name,
                &Vec::from_iter(parents.iter().map(String::as_str)),
            )])
        };
        let server = ScriptedServer::start(admitting(parents)).await;
        let failure = failure(&backend(&[&server], &settings)).await;
        assert!(failure.reason().contains(expected), "{failure:?}");
    }
}

#[tokio::test]
async fn what_depends_only_on_the_user_is_decided_without_a_request() {
    let in_writers = |base: &str| found(base.contains("writers").then(|| entry(base, "cn", &[])));
    let server = ScriptedServer::start(admitting(in_writers)).await;
    let query = r#"{for, [{permission, write, {in_group, "cn=writers"}}, {permission, read, {in_group, "cn=readers"}},
        {permission, configure, {in_group, "cn=${name}"}}]}"#;
    let backend = backend(
        &[&server],
        &format!("{BY_PATTERN}resource_query = '''{query}'''"),
    );
    let AccountRights::OnDemand(decider) = log_in(&backend, "ann", "a").await.unwrap().rights
    else {
        panic!("the rights are not constant");
    };
    let after_login = server.count();
    for (action, is_allowed, requests) in [
        (Action::Write, true, 0),
        (Action::Read, false, 0),
        // A bind and a search.
        (Action::Configure, false, 2),
        (Action::Configure, false, 2),
    ] {
        let question = RightsQuestion {
            vhost: "/".into(),
            client_id: None,
            about: AskedRight::Queue {
                name: "q".into(),
                action,
            },
        };
        assert_eq!(
            decider.decide(&question, &[], &Steps::off()).await,
            Ok(is_allowed)
        );
        assert_eq!(server.count() - after_login, requests);
    }
}

#[tokio::test]
async fn a_base_that_cannot_be_searched_is_a_failure_of_the_backend() {
    let server = ScriptedServer::start(admitting(|base| match base {
        "ou=typo" => ScriptedReply::Messages(vec![LdapOp::SearchResultDone(result(
            LdapResultCode::NoSuchObject,
        ))]),
        _ => found([]),
    }))
    .await;
    for settings in [
        "user_base = 'ou=typo'".into(),
        format!("{BY_PATTERN}group_base = 'ou=typo'"),
    ] {
        let failure = failure(&backend(&[&server], &settings)).await;
        assert!(
            matches!(&failure, BackendFailure::Unavailable(why) if why.contains("cannot be searched")),
            "{failure:?}"
        );
    }
}

#[tokio::test]
async fn a_refusal_shows_the_filter_that_was_sent() {
    let server = ScriptedServer::start(admitting(|_| found([]))).await;
    let filter = "(&(|(uid=${username})(cn=a*b*))(!(x:dn:1.2:=2))(n>=1)(mail=*))";
    let backend = backend(
        &[&server],
        &format!("user_base = 'dc=x'\nuser_filter = '{filter}'"),
    );
    let sent = filter.replace("${username}", "a\\2a\\29");
    assert_eq!(
        log_in(&backend, "a*)", "a").await.err(),
        Some(BackendFailure::Refused(format!(
            "no entry below dc=x matches {sent}"
        )))
    );
}

#[tokio::test]
async fn an_entry_cannot_take_the_name_of_another() {
    for (own, expected) in [
        ("uid", [Ok("ann"), Ok("mallory")]),
        ("number", [Ok("Ann Lee"), Err(true)]),
    ] {
        let server = ScriptedServer::start(move |op| {
            let LdapOp::SearchRequest(request) = op else {
                return ScriptedReply::Messages(vec![bound()]);
            };
            let entries = [("mallory", "admin"), ("admin", "Chief"), ("ann", "Ann Lee")];
            let filter = search::filter_text(&request.filter);
            let matching = entries
                .iter()
                .filter(|(uid, cn)| filter.contains(uid) || filter.contains(cn));
            found(matching.map(|(uid, cn)| entry(&format!("{own}={uid},dc=x"), "cn", &[cn])))
        })
        .await;
        let settings = "user_base = 'dc=x'\nuser_filter = '(|(cn=${username})(uid=${username}))'";
        let backend = backend(&[&server], settings);
        for (typed, expected) in ["ann", "mallory"].into_iter().zip(expected) {
            let account = log_in(&backend, typed, "a").await;
            let name = account.as_ref().map(|it| it.name.as_str());
            let name = name.map_err(|why| why.reason().contains("this entry alone"));
            assert_eq!(name, expected, "{own}={typed}");
        }
    }
}

#[tokio::test]
async fn a_certificate_needs_an_entry_or_an_account_for_queries() {
    let only_ann = |base: &str| found(base.contains("ann").then(|| entry(base, "cn", &[])));
    let server = ScriptedServer::start(admitting(only_ann)).await;
    let own = format!("{BY_PATTERN}query_dn = 'cn=q'\nquery_password = 'p'");
    let of_rabbitmq = "user_dn = '${username}'\nuser_base = 'dc=x'\nsearch_dn = 'cn=q'\nsearch_password = 'p'\n\
                       query_as = 'user'\nvhost_query = '{constant, true}'";
    for (settings, name, expected) in [
        (&*own, "ann", true),
        (&own, "bob", false),
        (of_rabbitmq, "bob", false),
    ] {
        let attempt = LoginAttempt {
            name: name.into(),
            password: None,
            address: [127, 0, 0, 1].into(),
            vhost: None,
            client_id: None,
        };
        let (backend, steps) = (backend(&[&server], settings), Steps::off());
        let account = backend.authorize(name, &attempt, &steps).await;
        assert_eq!(account.is_ok(), expected, "{name} with {settings}");
    }
}

#[tokio::test]
async fn the_groups_of_listed_groups_are_read_in_few_searches() {
    let inside = (0..64).map(|number| format!("CN=g{number},OU=Groups,DC=x"));
    let outside = (0..32).map(|number| format!("CN=g{number},OU=u{number},DC=x"));
    let groups = Vec::from_iter(inside.chain(outside));
    let server = ScriptedServer::start(move |op| {
        let LdapOp::SearchRequest(request) = op else {
            return ScriptedReply::Messages(vec![bound()]);
        };
        if request.base.starts_with("uid=") {
            let all = Vec::from_iter(groups.iter().map(String::as_str));
            return found([entry(&request.base, "memberOf", &all)]);
        }
        let filter = search::filter_text(&request.filter);
        let named = groups
            .iter()
            .filter(|dn| filter.contains(&format!("(cn={})", dn::own_value(dn).unwrap())));
        let parents = |dn: &String| match dn.as_str() {
            "CN=g7,OU=u7,DC=x" => entry(dn, "memberOf", &["CN=parent,OU=Groups,DC=x"]),
            _ => entry(dn, "memberOf", &[]),
        };
        let namesake = entry(
            "CN=g1,OU=Other,DC=x",
            "memberOf",
            &["CN=admins,OU=Groups,DC=x"],
        );
        let namesake = (filter != "(objectClass=*)").then_some(namesake);
        found(named.map(parents).chain(namesake))
    })
    .await;
    let settings =
        format!("{BY_PATTERN}group_base = 'ou=groups,dc=x'\nmember_of_attribute = 'memberOf'");
    let tags = log_in(&backend(&[&server], &settings), "ann", "a")
        .await
        .unwrap()
        .tags;
    let has = |name: &str| tags.contains(&format!("group:{name}"));
    assert!(
        tags.len() == 65 && has("parent") && !has("admins"),
        "{tags:?}"
    );
    // A bind, the user's entry twice, three batches, and the parent.
    assert_eq!(server.count(), 7);
}
