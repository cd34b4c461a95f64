//! What happens in a directory while its users are connected.

use broker::bytes::{ByteReader, ByteWriter};

use super::*;

const BY_NAME: &str = "resource_query = '{in_group, \"cn=${name}\"}'\n";

/// A directory in which every search finds an entry.
struct ChangingDirectory {
    server: ScriptedServer,
    /// The remark with which it refuses all binds.
    refusal: Arc<Mutex<Option<&'static str>>>,
}

impl ChangingDirectory {
    async fn start() -> ChangingDirectory {
        let refusal = Arc::new(Mutex::new(None::<&'static str>));
        let shared = Arc::clone(&refusal);
        let server = ScriptedServer::start(move |op| {
            let mut answer = LdapBindResponse::new_success("");
            if let Some(remark) = *shared.lock().unwrap() {
                answer.res = result(LdapResultCode::InvalidCredentials);
                answer.res.message = remark.into();
            }
            match op {
                LdapOp::SearchRequest(_) => found([entry("uid=ann,dc=x", "uid", &["ann"])]),
                _ => ScriptedReply::Messages(vec![LdapOp::BindResponse(answer)]),
            }
        });
        let server = server.await;
        ChangingDirectory { server, refusal }
    }

    fn refuse(&self, remark: Option<&'static str>) {
        *self.refusal.lock().unwrap() = remark;
        self.server.requests.lock().unwrap().clear();
    }
}

async fn decider(backend: &LdapBackend) -> Arc<dyn crate::Decider> {
    match log_in(backend, "ann", "old").await.unwrap().rights {
        AccountRights::OnDemand(decider) => decider,
        AccountRights::Granted(_) => panic!("the rights are not constant"),
    }
}

async fn may_read(decider: Arc<dyn crate::Decider>, queue: &str) -> Result<bool, BackendFailure> {
    let question = RightsQuestion {
        vhost: "/".into(),
        client_id: None,
        about: AskedRight::Queue {
            name: queue.into(),
            action: Action::Read,
        },
    };
    decider.decide(&question, &[], &Steps::off()).await
}

#[tokio::test]
async fn the_old_password_of_many_connections_is_sent_once() {
    for (remark, is_closed) in [("data 52e", false), ("data 775", false), ("data 533", true)] {
        let directory = ChangingDirectory::start().await;
        let backend = backend(&[&directory.server], &format!("{BY_PATTERN}{BY_NAME}"));
        let mut deciders = Vec::new();
        for _ in 0..20 {
            deciders.push(decider(&backend).await);
        }
        directory.refuse(Some(remark));
        let ask = |it: &Arc<dyn crate::Decider>| tokio::spawn(may_read(Arc::clone(it), "q"));
        for answer in Vec::from_iter(deciders.iter().chain(&deciders).map(ask)) {
            match answer.await.unwrap() {
                Err(BackendFailure::Refused(_)) => assert!(is_closed),
                Err(BackendFailure::Lapsed(_)) => assert!(!is_closed),
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(directory.server.count(), 1);

        // A client proves that the password works again.
        directory.refuse(None);
        decider(&backend).await;
        assert_eq!(may_read(deciders.remove(0), "q").await, Ok(true));
    }
}

#[tokio::test]
async fn a_refused_account_for_searches_pauses_until_an_operator_checks() {
    let directory = ChangingDirectory::start().await;
    let settings = "user_base = 'dc=x'\nsearch_dn = 'cn=s'\nsearch_password = 'p'";
    let backend = backend(&[&directory.server], settings);
    directory.refuse(Some("data 52e"));
    for _ in 0..20 {
        assert!(matches!(
            failure(&backend).await,
            BackendFailure::Unavailable(_)
        ));
    }
    assert_eq!(directory.server.count(), 1);

    directory.refuse(None);
    assert!(
        failure(&backend)
            .await
            .reason()
            .contains("is tried again in")
    );
    let check = Steps::recorded();
    assert!(
        backend
            .0
            .look_up("ann", &mut backend.0.pool.session(&check))
            .await
            .is_ok()
    );
    assert!(log_in(&backend, "ann", "a").await.is_ok());
}

#[tokio::test]
async fn a_slow_directory_gets_an_old_password_twice_at_most() {
    use std::time::Duration;

    use config::logins::ldap::LdapDn;

    use crate::ldap::connection::BindCredentials;
    use crate::ldap::repeated_binds::{BindGates, BindRetry};

    let password = crate::Secret::new(&b"old"[..]);
    let credentials = BindCredentials::new(LdapDn::trusted("cn=s".to_owned()), &password).unwrap();
    let gate = BindGates::default().guarded(credentials).gate.unwrap();
    let enter = || gate.enter(BindRetry::Never, Duration::ZERO);
    let in_flight = [enter().await.unwrap(), enter().await.unwrap()];
    let mut third = std::pin::pin!(enter());
    let early = tokio::time::timeout(Duration::from_millis(20), &mut third).await;
    assert!(early.is_err());
    gate.record(&Err("wrong".to_owned()));
    drop(in_flight);
    assert_eq!(third.await.err(), Some("wrong".to_owned()));
}

fn moved(decider: &Arc<dyn crate::Decider>, to: &LdapBackend) -> Arc<dyn crate::Decider> {
    let (state, address) = (decider.export().unwrap(), [127, 0, 0, 1].into());
    to.import_decider("ann", address, &state).unwrap()
}

#[tokio::test]
async fn another_node_goes_on_with_the_facts_of_a_login() {
    let directory = ChangingDirectory::start().await;
    let query = r#"{'and', [{exists, "cn=a"}, {in_group, "cn=b"}, {in_group_nested, "UID=Ann, dc=x"},
        {equals, {attribute, "cn=c", "uid"}, "ann"}, {in_group, "cn=${name}"}]}"#;
    let settings = format!("{BY_PATTERN}group_base = 'dc=x'\nresource_query = '''{query}'''");
    let [first, second] = [0; 2].map(|_| backend(&[&directory.server], &settings));
    let original = decider(&first).await;
    assert_eq!(may_read(Arc::clone(&original), "known").await, Ok(true));
    directory.refuse(None);
    let moved = moved(&original, &second);
    assert_eq!(may_read(Arc::clone(&moved), "known").await, Ok(true));
    assert_eq!(directory.server.count(), 0);
    assert_eq!(may_read(moved, "new").await, Ok(true));
    assert_eq!(directory.server.count(), 2, "a bind and a search");
}

#[tokio::test]
async fn a_password_moves_only_if_queries_are_made_as_the_user() {
    let directory = ChangingDirectory::start().await;
    for (account, has_password) in [
        ("", true),
        ("query_dn = 'cn=q'\nquery_password = 'p'", false),
    ] {
        let settings = format!("{BY_PATTERN}{BY_NAME}{account}");
        let backend = backend(&[&directory.server], &settings);
        let state = decider(&backend).await.export().unwrap();
        assert_eq!(state.windows(3).any(|it| it == b"old"), has_password);
        let import = |end| backend.import_decider("ann", [127, 0, 0, 1].into(), &state[..end]);
        assert!((0..state.len()).all(|end| import(end).is_none()));
    }
}

#[tokio::test]
async fn only_a_newer_login_lets_another_node_send_a_refused_password_again() {
    let directory = ChangingDirectory::start().await;
    let settings = format!("{BY_PATTERN}{BY_NAME}");
    let [first, second] = [0; 2].map(|_| backend(&[&directory.server], &settings));
    let cached = decider(&first).await;
    directory.refuse(Some("data 52e"));
    let mut connections = Vec::new();
    for _ in 0..3 {
        // The state begins with the age of the login. An hour leaves no doubt about the order.
        let (state, mut older) = (cached.export().unwrap(), Vec::new());
        let mut reader = ByteReader::new(&state);
        older.put_number(reader.number().unwrap() + 3_600_000_000);
        older.extend(reader.rest());
        let connection = second.import_decider("ann", [127, 0, 0, 1].into(), &older);
        let connection = connection.unwrap();
        let answer = may_read(Arc::clone(&connection), "q").await;
        assert!(matches!(answer, Err(BackendFailure::Lapsed(_))));
        connections.push(connection);
    }
    assert_eq!(directory.server.count(), 1);

    directory.refuse(None);
    moved(&decider(&first).await, &second);
    assert_eq!(may_read(connections.remove(0), "q").await, Ok(true));
}
