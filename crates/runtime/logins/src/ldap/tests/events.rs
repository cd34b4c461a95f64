//! What happens in a directory while its users are connected.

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
