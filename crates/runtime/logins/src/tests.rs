//! The chain with planted backends, and the HTTP backend with a service on loopback.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use broker::topology::{Topology, TopologyFact, TopologyLimits, UserSpec};
use config::ServerConfig;
use config::logins::{BackendKind, LoginTlsConfig, LoginsConfig};
use gateway::access::{
    Action, AskedRight, Grants, RightsAnswer, RightsQuestion, RightsSource, User, UserKind,
};

use crate::asker::BLOCKED_THREADS_MAX;
use crate::cache::{CacheKeys, CacheTable, ENTRIES_MAX};
use crate::health::{BackendCallKind, BackendHealth, CALL_BYTES, SLOW, WAITING_BYTES_MAX};
use crate::http_backend::Verdict;
use crate::turns::IN_FLIGHT_MAX;
use crate::*;

type Seen = Arc<Mutex<Vec<String>>>;

/// Knows `ann` and `guest`, whose password is its own name. As `oauth`, it takes what begins with `token`.
struct Planted {
    kind: BackendKind,
    seen: Seen,
}

impl Planted {
    fn account(&self, name: &str) -> Result<Account, BackendFailure> {
        let account = Account {
            name: name.into(),
            tags: vec![format!("of-{}", self.kind)],
            rights: match self.kind {
                BackendKind::Ldap => AccountRights::OnDemand(Arc::new(PermissiveDecider)),
                _ => AccountRights::Granted(Grants::new(Vec::new()).unwrap()),
            },
            expires: (name == "expired").then_some(SystemTime::UNIX_EPOCH),
        };
        let is_known = ["ann", "Ann", "Guest", "guest", "expired"].contains(&name);
        let unknown = || BackendFailure::Refused("unknown".into());
        is_known.then_some(account).ok_or_else(unknown)
    }
}

impl LoginBackend for Planted {
    fn authenticate<'a>(
        &'a self,
        attempt: &'a LoginAttempt,
        password: &'a Secret,
        _: &'a Steps,
    ) -> Answering<'a, Account> {
        Box::pin(async move {
            self.seen.lock().unwrap().push(self.kind.to_string());
            match (self.kind, password.text().unwrap()) {
                (BackendKind::Ldap, _) if attempt.client_id.is_some() => {
                    std::future::pending().await
                }
                (BackendKind::Ldap, "slow") => {
                    tokio::time::sleep(SLOW + SLOW / 2).await;
                    self.account(&attempt.name)
                }
                (BackendKind::Ldap, "panic") => panic!("planted"),
                (BackendKind::Oauth, "token") => self.account("ann"),
                (BackendKind::Oauth, "token-guest") => self.account("guest"),
                (BackendKind::Oauth, "token-ended") => self.account("expired"),
                (BackendKind::Oauth, "token-down") => {
                    Err(BackendFailure::Unavailable("down".into()))
                }
                (BackendKind::Oauth, _) => Err(BackendFailure::Invalid("expired".into())),
                (kind, password) if password == kind.name() => self.account(&attempt.name),
                _ => Err(BackendFailure::Refused("wrong".into())),
            }
        })
    }

    fn authorize<'a>(
        &'a self,
        name: &'a str,
        _: &'a LoginAttempt,
        _: &'a Steps,
    ) -> Answering<'a, Account> {
        Box::pin(async move { self.account(name) })
    }

    fn recognizes(&self, password: &Secret) -> Option<bool> {
        (self.kind == BackendKind::Oauth).then(|| password.reveal().starts_with(b"token"))
    }
}

fn planted(backends: &str, config: LoginsConfig) -> (LoginService, Seen) {
    let service = LoginService::default();
    let seen = reload(&service, backends, config);
    (service, seen)
}

fn reload(service: &LoginService, backends: &str, config: LoginsConfig) -> Seen {
    let backends = backends.split(' ').map(|it| it.parse().unwrap()).collect();
    let seen = Seen::default();
    let open = |kind| {
        let seen = Arc::clone(&seen);
        Ok(Arc::new(Planted { kind, seen }) as Arc<dyn LoginBackend>)
    };
    let prepared = service.prepare_with(&LoginsConfig { backends, ..config }, open);
    service.install(prepared.unwrap());
    seen
}

/// The stored users `ann` and `guest` have the password `internal`. `-` stands for a certificate.
fn request(name: &str, password: &str) -> ChainRequest {
    let mut users = Topology::new(&[], |_| None, TopologyLimits::default());
    for name in ["ann", "guest"] {
        users.apply(&TopologyFact::UserSet(UserSpec::created(name)));
    }
    let is_proven = ["internal", "-"].contains(&password);
    ChainRequest {
        attempt: LoginAttempt {
            name: name.into(),
            password: (password != "-").then(|| Secret::new(password.as_bytes())),
            address: [10, 0, 0, 7].into(),
            vhost: None,
            client_id: None,
        },
        is_local: false,
        is_token: false,
        stored: is_proven.then_some(()).ok_or("wrong password"),
        users,
        lends_rights: |user| &*user.name != "guest",
        steps: Steps::off(),
    }
}

/// To the backend `ldap`, which never answers it.
fn hanging(name: &str, password: &str) -> ChainRequest {
    let mut request = request(name, password);
    request.attempt.client_id = Some("hang".into());
    request
}

fn run(service: &LoginService, request: ChainRequest) -> ChainResult {
    service.chain().unwrap().log_in_and_wait(request)
}

fn shown(result: ChainResult) -> String {
    let Ok(ChainAdmission { user, step, .. }) = result else {
        return "refused".into();
    };
    let kind = match user.kind == UserKind::Stored {
        true => "stored",
        false => "outside",
    };
    let words = [&step.to_string(), kind, user.name(), &user.tags.join(",")];
    words.join(" ").trim_end().into()
}

#[test]
fn the_first_step_that_admits_decides_and_later_ones_see_no_password() {
    #[rustfmt::skip]
    let rows = [
        ("internal ldap", "ann", "internal", "internal stored ann", ""),
        ("internal ldap http", "ann", "ldap", "ldap outside ann of-ldap", "ldap"),
        ("ldap http", "ann", "http", "http outside ann of-http", "ldap http"),
        ("ldap http", "ann", "internal", "refused", "ldap http"),
        ("ldap http", "ann", "", "refused", ""),
        ("ldap http", "expired", "ldap", "refused", "ldap http"),
        ("ldap internal", "ann", "panic", "refused", "ldap"),
        ("ldap+internal", "ann", "ldap", "ldap+internal stored ann of-ldap", "ldap"),
        ("ldap+internal", "guest", "ldap", "refused", "ldap"),
        ("ldap+internal", "Ann", "ldap", "ldap+internal stored ann of-ldap", "ldap"),
        ("ldap+internal", "Guest", "ldap", "refused", "ldap"),
        ("http+internal", "Ann", "http", "refused", "http"),
        ("internal+ldap", "ann", "internal", "internal+ldap stored ann of-ldap", ""),
        ("internal+http", "ann", "internal", "internal+http stored ann", ""),
        ("http+ldap", "ann", "http", "http+ldap outside ann of-http,of-ldap", "http"),
        ("internal_loopback", "ann", "internal", "refused", ""),
        ("ldap", "ann", "-", "ldap outside ann of-ldap", ""),
        ("ldap", "bob", "-", "refused", ""),
        ("oauth ldap", "", "token", "oauth outside ann of-oauth", "oauth"),
        ("oauth ldap", "", "token-old", "refused", "oauth"),
        ("oauth ldap", "", "token-down", "refused", "oauth"),
        ("oauth http", "", "token-ended", "refused", "oauth"),
        ("oauth+internal ldap", "", "token-guest", "refused", "oauth"),
        ("oauth+internal ldap oauth", "", "token-guest", "oauth outside guest of-oauth", "oauth oauth"),
        ("oauth ldap", "ann", "ldap", "ldap outside ann of-ldap", "ldap"),
    ];
    for (chain, name, password, expected, asked) in rows {
        let (service, seen) = planted(chain, LoginsConfig::default());
        let found = shown(run(&service, request(name, password)));
        let seen = seen.lock().unwrap().join(" ");
        assert_eq!([&*found, &seen], [expected, asked], "{chain}: {password}");
    }
}

#[test]
fn a_repeated_login_reaches_only_the_backend_that_has_proved_it() {
    let (service, seen) = planted("ldap http", LoginsConfig::default());
    let again = |backend| {
        let chain = service.chain().unwrap().proving_by(backend);
        shown(chain.log_in_and_wait(request("ann", "http")))
    };
    assert_eq!(again("http"), "http outside ann of-http");
    assert_eq!(again("oauth"), "refused");
    assert_eq!(*seen.lock().unwrap(), ["http"]);
}

#[test]
fn stored_users_alone_need_no_chain() {
    let (service, _) = planted("internal", LoginsConfig::default());
    assert!(service.chain().is_none() && service.reports().is_empty());
}

#[test]
fn a_bearer_token_reaches_no_other_backend_and_is_no_guess() {
    let (service, seen) = planted("ldap oauth", LoginsConfig::default());
    let bearer = ChainRequest {
        is_token: true,
        ..request("", "token-old")
    };
    assert!(!run(&service, bearer).err().unwrap().is_guess);
    assert_eq!(*seen.lock().unwrap(), ["oauth"]);
    assert!(run(&service, request("ann", "x")).err().unwrap().is_guess);
}

/// The time limit is longer than a test may take, so a login that waits for it fails the test.
#[test]
fn a_backend_that_hangs_holds_few_logins_and_delays_no_other_step() {
    let config = LoginsConfig {
        timeout_ms: 600_000,
        ..LoginsConfig::default()
    };
    let in_flight = config.ldap.connections / 2;
    let (service, seen) = planted("ldap internal http", config);
    let (sender, results) = mpsc::channel();
    let chain = service.chain().unwrap();
    for password in ["ldap"; 3 * IN_FLIGHT_MAX]
        .into_iter()
        .chain(["internal", "http"])
    {
        let sender = sender.clone();
        chain.start(hanging("ann", password), move |it| {
            drop(sender.send(shown(it)))
        });
    }
    let next = |_| results.recv_timeout(Duration::from_secs(120)).unwrap();
    let mut found = Vec::from_iter((0..3 * IN_FLIGHT_MAX - in_flight + 2).map(next));
    found.retain(|it| it != "refused");
    found.sort();
    assert_eq!(found, ["http outside ann of-http", "internal stored ann"]);
    let seen = seen.lock().unwrap();
    assert_eq!(seen.iter().filter(|it| *it == "ldap").count(), in_flight);
    let conditions = service.reports().into_iter().map(|it| it.condition);
    assert_eq!(
        Vec::from_iter(conditions),
        [
            BackendCondition::Down("it does not answer".into()),
            BackendCondition::Up
        ]
    );
}

#[test]
fn a_slow_step_is_waited_for() {
    let (service, _) = planted("ldap internal", LoginsConfig::default());
    let known_to_both = ChainRequest {
        stored: Ok(()),
        ..request("ann", "slow")
    };
    assert_eq!(
        shown(run(&service, known_to_both)),
        "ldap outside ann of-ldap"
    );
}

struct PermissiveDecider;

impl Decider for PermissiveDecider {
    fn decide<'a>(
        &'a self,
        _: &'a RightsQuestion,
        _: &'a [String],
        _: &'a Steps,
    ) -> Answering<'a, bool> {
        Box::pin(async { Ok(true) })
    }
}

#[test]
fn logins_that_hang_leave_turns_to_other_names_and_to_questions() {
    let config = LoginsConfig {
        timeout_ms: 600_000,
        ..LoginsConfig::default()
    };
    let (service, _) = planted("ldap", config);
    let chain = service.chain().unwrap();
    let hang = |requests: Vec<ChainRequest>| {
        let count = service.reports()[0].waiting + requests.len();
        requests.into_iter().for_each(|it| chain.start(it, drop));
        while service.reports()[0].waiting < count && service.reports()[0].failed == 0 {
            thread::yield_now();
        }
    };
    hang((0..150).map(|_| hanging("hang", "x")).collect());
    let admitted = run(&service, request("ann", "ldap")).unwrap();
    let of_others = (0..150).map(|host| {
        let mut request = hanging(&format!("hang{host}"), "x");
        request.attempt.address = [10, 0, 1, host].into();
        request
    });
    hang(of_others.collect());
    let RightsSource::Asked(asker) = admitted.user.rights() else {
        panic!("the backend is asked about each right");
    };
    let question = RightsQuestion {
        vhost: "/".into(),
        client_id: None,
        about: AskedRight::Vhost,
    };
    assert_eq!(asker.ask_and_wait(&question).answer, RightsAnswer::Allow);
}

#[test]
fn a_reload_revokes_the_logins_of_changed_steps_only() {
    let mut changed = LoginsConfig::default();
    changed.ldap.nested_groups ^= true;
    let cached = LoginsConfig {
        cache_ms: 1000,
        ..LoginsConfig::default()
    };
    let with_password = |password: &str| {
        let mut config = LoginsConfig::default();
        config.ldap.search_password = Some(config::StorePassword(password.into()));
        config
    };
    let [one, other] = ["a", "b"].map(|it| planted("ldap", with_password(it)).0.summary());
    assert!(!one.has_settings_of(&other));
    for (backends, config, expected) in [
        ("http internal ldap", cached, [false, false]),
        ("ldap http", changed, [true, false]),
        ("ldap http+internal", LoginsConfig::default(), [false, true]),
        ("internal", LoginsConfig::default(), [true, true]),
    ] {
        let (service, _) = planted("ldap http", LoginsConfig::default());
        let users = ["ldap", "http"].map(|it| run(&service, request("ann", it)).unwrap().user);
        let before = ChainSummary::decode(&service.summary().encode()).unwrap();
        let (follower, _) = planted("ldap http", LoginsConfig::default());
        assert!(follower.summary().has_settings_of(&before));
        let lease_of = |user: &User| {
            let settings = user.lease().unwrap().settings();
            follower.chain().unwrap().lease_with(settings).unwrap()
        };
        let moved = users.each_ref().map(lease_of);

        reload(&service, backends, config);
        let revoked = users.each_ref().map(|it| it.lease().unwrap().is_revoked());
        assert_eq!(revoked, expected, "{backends}");
        let after = service.summary();
        assert!(!follower.summary().has_settings_of(&after));
        before
            .revoked_until(&after)
            .for_each(|it| follower.revoke(it));
        assert_eq!(moved.map(|it| it.is_revoked()), expected, "{backends}");
        assert!(users.iter().all(|it| !lease_of(it).is_revoked()));
    }
}

#[test]
fn an_admission_that_is_used_again_has_the_stored_tags_of_now() {
    let (service, _) = planted("ldap+internal", LoginsConfig::default());
    let mut earlier = request("ann", "ldap");
    let now = earlier.users.clone();
    earlier.users.apply(&TopologyFact::UserSet(UserSpec {
        tags: vec!["administrator".into()],
        ..UserSpec::created("ann")
    }));
    let admission = run(&service, earlier).unwrap();
    assert_eq!(admission.user.tags.join(" "), "of-ldap administrator");
    assert_eq!(admission.current_user(&now).tags.join(" "), "of-ldap");
}

#[test]
fn a_check_names_the_cache_that_it_avoids() {
    for (cache_ms, expected) in [(0, false), (1000, true)] {
        let (service, _) = planted(
            "ldap",
            LoginsConfig {
                cache_ms,
                ..LoginsConfig::default()
            },
        );
        let (mut check, steps) = (request("ann", "old"), Steps::recorded());
        check.steps = steps.clone();
        assert!(run(&service, check).is_err());
        assert_eq!(steps.take()[0].1.contains("cache"), expected);
    }
}

#[test]
fn one_network_gets_half_of_a_queue() {
    let health = BackendHealth::new(BackendKind::Http);
    let fill = |host: u8| {
        let enter = || health.enter(BackendCallKind::Login, [10, 0, 0, host].into(), 0);
        Vec::from_iter(std::iter::from_fn(enter))
    };
    let places = [fill(1), fill(2), fill(3)];
    let half = WAITING_BYTES_MAX / CALL_BYTES / 2;
    assert_eq!(places.each_ref().map(Vec::len), [half, half, 0]);
    assert!(
        health
            .enter(BackendCallKind::Question, [10, 0, 0, 1].into(), 0)
            .is_some()
    );
    drop(places);
    assert_eq!((health.report().waiting, fill(3).len()), (0, half));
}

#[test]
fn the_cache_answers_only_the_same_password() {
    for (cache_refusals, calls) in [(false, 3), (true, 2)] {
        let config = LoginsConfig {
            cache_ms: 600_000,
            cache_refusals,
            ..LoginsConfig::default()
        };
        let (service, seen) = planted("ldap", config);
        let passwords = ["ldap", "other", "ldap", "other"];
        let found = passwords.map(|it| run(&service, request("ann", it)).is_ok());
        assert_eq!(found, [true, false, true, false]);
        assert_eq!(seen.lock().unwrap().len(), calls);
        assert_eq!(service.reports()[0].cached, 4 - calls as u64);
    }
}

#[test]
fn cached_answers_are_limited_in_number_and_time() {
    let (keys, now) = (CacheKeys::new().unwrap(), Instant::now());
    let key = |number: usize| keys.of(&[Some(&number.to_le_bytes())]);
    let table = CacheTable::new(Duration::from_secs(1));
    (0..=ENTRIES_MAX).for_each(|number| table.insert(key(number), number, now));
    assert!(table.find(key(0), now).is_none() && table.find(key(1), now).is_some());
    assert!(table.find(key(1), now + Duration::from_secs(1)).is_none());
    let parts = |a: &str, b: Option<&str>| keys.of(&[Some(a.as_bytes()), b.map(str::as_bytes)]);
    assert!(parts("ab", Some("c")) != parts("a", Some("bc")));
    assert!(parts("a", Some("")) != parts("a", None));
}

fn without_roots(_: &LoginTlsConfig) -> Result<Arc<rustls::ClientConfig>, String> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = rustls::ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().unwrap();
    let builder = builder.with_root_certificates(rustls::RootCertStore::empty());
    Ok(Arc::new(builder.with_no_client_auth()))
}

/// A service that records the first line of each request, and lets `answer` write to the socket.
fn with_service(timeout_ms: u64, answer: fn(&mut TcpStream)) -> (LoginService, Seen) {
    let (listener, seen) = (TcpListener::bind("127.0.0.1:0").unwrap(), Seen::default());
    let text = format!(
        "logins.backends = 'http'\n[logins.http]\nurl = 'http://{}/a'\nmethod = 'get'\ntimeout_ms = {timeout_ms}",
        listener.local_addr().unwrap()
    );
    let requests = Arc::clone(&seen);
    thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            let lines = BufReader::new(&socket).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            requests.lock().unwrap().extend(head.into_iter().next());
            answer(&mut socket);
        }
    });
    let config = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
    let service = LoginService::default();
    service.install(service.prepare(&config.logins, without_roots).unwrap());
    (service, seen)
}

fn send(socket: &mut TcpStream, text: &str) -> bool {
    socket.write_all(text.as_bytes()).is_ok()
}

/// The service closes each connection without saying so, which the client must get over.
#[test]
fn the_four_requests_have_the_parameters_of_rabbitmq() {
    let (service, seen) = with_service(60_000, |socket| {
        send(
            socket,
            "HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nALLOW\n",
        );
    });
    let admitted = run(&service, request("a&b=c", "x y+é")).unwrap();
    let RightsSource::Asked(asker) = admitted.user.rights() else {
        panic!("the service is asked about each right");
    };
    // An asker that has moved to a worker sends the same.
    let (lease, state) = (admitted.user.lease().unwrap(), asker.export().unwrap());
    let asker = service.chain().unwrap().import_asker(lease, &state);
    let asker = asker.unwrap();
    let (name, action) = (Arc::<str>::from("q"), Action::Write);
    let topic = AskedRight::Topic {
        exchange: "amq.topic".into(),
        key: "a.#".into(),
        action,
    };
    for (about, client_id) in [
        (AskedRight::Vhost, None),
        (AskedRight::Queue { name, action }, None),
        (topic, Some("d1".into())),
    ] {
        let vhost = "/".into();
        let question = RightsQuestion {
            vhost,
            client_id,
            about,
        };
        assert_eq!(asker.ask_and_wait(&question).answer, RightsAnswer::Allow);
    }
    let expected = [
        "user?username=NAME&password=x+y%2B%C3%A9",
        "vhost?username=NAME&vhost=%2F&ip=10.0.0.7&tags=",
        "resource?username=NAME&vhost=%2F&resource=queue&name=q&permission=write&tags=",
        "topic?username=NAME&vhost=%2F&resource=topic&name=amq.topic&permission=write&tags=&routing_key=a.%23\
         &variable_map.client_id=d1&variable_map.username=NAME&variable_map.vhost=%2F",
    ];
    let line = |it: &str| format!("GET /a/{} HTTP/1.1", it.replace("NAME", "a%26b%3Dc"));
    assert_eq!(*seen.lock().unwrap(), expected.map(line));
}

#[test]
fn a_service_that_misbehaves_admits_nobody() {
    type Misbehaviour = fn(&mut TcpStream);
    #[rustfmt::skip]
    let services: [(u64, Misbehaviour, &str); 9] = [
        (60_000, |it| _ = send(it, "allow"), "invalid HTTP"),
        (60_000, |it| _ = send(it, "HTTP/1.1 200 OK\r\n\r\n<html>allow"), "neither allow nor deny"),
        (60_000, |it| _ = send(it, "HTTP/1.1 500 X\r\n\r\nallow"), "status 500"),
        (60_000, |it| _ = send(it, "HTTP/1.1 307 X\r\nLocation: /b\r\n\r\nallow"), "status 307"),
        (60_000, |it| _ = send(it, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nallow"), "reading a body"),
        (60_000, |it| _ = send(it, "HTTP/1.1 200 OK\r\nContent-Length: 1000000000\r\n\r\nallow"), "more than"),
        (60_000, |it| {
            send(it, "HTTP/1.1 200 OK\r\n\r\nallow");
            while send(it, &" ".repeat(1 << 16)) {}
        }, "more than"),
        (60_000, |it| {
            send(it, "HTTP/1.1 200 OK\r\nA: ");
            while send(it, &"a".repeat(1 << 16)) {}
        }, "too large"),
        (200, |it| {
            send(it, "HTTP/1.1 200 OK\r\n\r\nallow");
            while send(it, " ") {
                thread::sleep(Duration::from_millis(20));
            }
        }, "no answer within 200 ms"),
    ];
    for (timeout_ms, misbehaviour, expected) in services {
        let (service, _) = with_service(timeout_ms, misbehaviour);
        let refusal = run(&service, request("ann", "sesame")).err().unwrap();
        assert!(refusal.reason.contains(expected), "{refusal:?}");
        assert!(refusal.is_unavailable && !refusal.reason.contains("sesame"));
    }
}

#[test]
fn a_service_that_hangs_holds_few_threads_of_the_server() {
    static IS_HANGING: AtomicBool = AtomicBool::new(false);
    let (service, _) = with_service(600_000, |socket| {
        while IS_HANGING.swap(true, Ordering::Relaxed) {
            thread::park();
        }
        send(socket, "HTTP/1.1 200 OK\r\n\r\nallow");
    });
    let user = run(&service, request("ann", "sesame")).unwrap().user;
    let (sender, answers) = mpsc::channel();
    for _ in 0..BLOCKED_THREADS_MAX + 10 {
        let (RightsSource::Asked(asker), sender) = (user.rights().clone(), sender.clone()) else {
            panic!("the service is asked about each right");
        };
        let question = RightsQuestion {
            vhost: "/".into(),
            client_id: None,
            about: AskedRight::Vhost,
        };
        thread::spawn(move || sender.send(asker.ask_and_wait(&question).answer));
    }
    for _ in 0..10 {
        let answer = answers.recv_timeout(Duration::from_secs(120));
        assert_eq!(answer, Ok(RightsAnswer::Failed));
    }
}

#[test]
fn only_the_word_allow_allows() {
    let allow = |tags: &[&str]| {
        Some(Verdict::Allow(
            tags.iter().map(|it| it.to_string()).collect(),
        ))
    };
    for (body, expected) in [
        (&b"allow"[..], allow(&[])),
        (
            b"\xef\xbb\xbfAllow  Management x\r\n",
            allow(&["management", "x"]),
        ),
        (b"deny", Some(Verdict::Deny(""))),
        (b"deny not today", Some(Verdict::Deny("not today"))),
        (b"allowed", None),
        (b"\"allow\"", None),
        (b"allow a\nb", None),
        (b"allow \xff", None),
        (b"", None),
    ] {
        assert_eq!(Verdict::parse(body), expected, "{body:?}");
    }
}

#[test]
fn only_a_status_that_blames_the_request_is_a_refusal() {
    static STATUS: AtomicU16 = AtomicU16::new(200);
    let (service, _) = with_service(60_000, |socket| {
        let status = STATUS.load(Ordering::Relaxed);
        send(socket, &format!("HTTP/1.1 {status} X\r\n\r\nallow"));
    });
    let user = run(&service, request("ann", "sesame")).unwrap().user;
    let RightsSource::Asked(asker) = user.rights() else {
        panic!("the service is asked about each right");
    };
    let question = RightsQuestion {
        vhost: "/".into(),
        client_id: None,
        about: AskedRight::Vhost,
    };
    assert_eq!(asker.ask_and_wait(&question).grace_ms, 900_000);
    for (statuses, expected) in [
        ([400, 401, 403, 422], RightsAnswer::Deny),
        ([404, 429, 502, 503], RightsAnswer::Failed),
    ] {
        for status in statuses {
            STATUS.store(status, Ordering::Relaxed);
            assert_eq!(asker.ask_and_wait(&question).answer, expected, "{status}");
            let refusal = run(&service, request("ann", "sesame")).err().unwrap();
            assert_eq!(refusal.is_unavailable, expected == RightsAnswer::Failed);
        }
    }
}

#[test]
fn a_request_asks_once_for_a_right_and_has_no_result_without_an_answer() {
    static STATUS: AtomicU16 = AtomicU16::new(200);
    let (service, seen) = with_service(60_000, |socket| {
        let status = STATUS.load(Ordering::Relaxed);
        send(socket, &format!("HTTP/1.1 {status} X\r\n\r\nallow"));
    });
    let user = run(&service, request("ann", "sesame")).unwrap().user;
    let ask = |user: &gateway::access::User, vhost: &str| {
        let RightsSource::Asked(asker) = user.rights() else {
            panic!("the service is asked about each right");
        };
        let question = RightsQuestion {
            vhost: vhost.into(),
            client_id: None,
            about: AskedRight::Vhost,
        };
        asker.ask_and_wait(&question).answer
    };
    let own = user.clone().for_request();
    let answers = ["a"; 3].map(|it| ask(&own, it));
    assert_eq!(answers, [RightsAnswer::Allow; 3]);
    assert_eq!(own.unless_undecided(Ok(1), || "silent"), Ok(1));
    STATUS.store(503, Ordering::Relaxed);
    let answers = ["b", "c", "a"].map(|it| ask(&own, it));
    assert_eq!(answers, [RightsAnswer::Failed; 3]);
    assert_eq!(own.unless_undecided(Ok(1), || "silent"), Err("silent"));
    assert_eq!(seen.lock().unwrap().len(), 3);
    let next = user.for_request();
    assert_eq!(next.unless_undecided(Ok(1), || "silent"), Ok(1));
}

#[test]
fn a_stored_user_keeps_the_case_of_its_name_behind_a_directory() {
    let (service, _) = planted("ldap+internal", LoginsConfig::default());
    let mut request = request("Ann", "ldap");
    (request.users).apply(&TopologyFact::UserSet(UserSpec::created("Ann")));
    assert_eq!(run(&service, request).unwrap().user.name(), "Ann");
}
