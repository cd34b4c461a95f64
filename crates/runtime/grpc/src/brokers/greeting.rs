//! Dials a broker for one client, and finds out whether it may serve that client.
//!
//! Invariants:
//! - A client that needs credentials reaches only a broker that checks them. Troika does so because of the
//!   introduction. Any other broker proves it by refusing the introduction, which has none.
//! - What a client has encrypted never leaves this machine in clear text.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::Poll;
use std::time::{Duration, Instant};

use remoting::grpc::{
    INTRODUCE, PROVE_PROXY, ProxyIntroduction, ProxyIntroductionResponse, proof_secret,
};
use remoting::header::Header;
use remoting::outgoing::AccessKeys;
use remoting::{CommandRef, RequestCode, ResponseCode};

use super::directory::{Freshness, master_of};
use super::hedge::first_answer;
use super::remote::{PeerSocket, connect};
use crate::link::{AwaitedAnswer, FrontendAnswer, FrontendLink, PlainRequest};
use crate::proto::Status;
use crate::proxy::{ProxiedClient, Proxy};
use crate::translate::refusal::internal;

/// A refused proof counts as a wrong guess, and many would lock out the clients that have the user's right secret.
const PROOF_PAUSE: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BrokerKind {
    /// It knows the client, and has the [additions](remoting::grpc) to remoting.
    Troika,
    /// Apache's broker, or an earlier Troika. It takes the client for the proxy.
    Apache {
        checks_credentials: bool,
        has_acl_1: bool,
    },
}

pub struct GreetedBroker {
    pub kind: BrokerKind,
    /// The master that the name servers listed. The link may lead to another node of its cluster, or to a slave.
    pub master: Option<String>,
    /// The gRPC port of that master, if the link leads to it and it has a proxy.
    pub proxy_port: Option<i32>,
}

pub async fn dial(
    name: &str,
    client: &ProxiedClient,
    proxy: &Proxy,
) -> Result<(PeerSocket, GreetedBroker), Status> {
    let directory = proxy.directory.as_ref().ok_or_else(super::no_broker)?;
    let listed = directory.brokers(Freshness::Recent).await?;
    let broker = listed.broker_addr_table.get(name);
    let broker = broker.ok_or_else(|| internal("the name servers do not list it"))?;
    let master = master_of(broker);
    let attempts = broker.broker_addrs.values().map(|address| async move {
        let greeted = greet(address, client, proxy).await;
        let (socket, kind, answer) = greeted.map_err(|why| format!("{address}: {why}"))?;
        let may_be_slave = answer.as_ref().is_none_or(|it| it.is_slave);
        // Each node of a Troika cluster serves as its master.
        match master.filter(|master| *master != address.as_str()) {
            Some(master) if may_be_slave => Err(format!("its master {master} does not answer")),
            Some(_) => Ok((socket, kind, None)),
            None => Ok((socket, kind, answer.and_then(|it| it.proxy_port))),
        }
    });
    let attempts = attempts.map(|attempt| async { attempt.await.map_err(internal) });
    let (socket, kind, proxy_port) = first_answer(attempts).await?;
    let greeted = GreetedBroker {
        kind,
        master: master.map(String::from),
        proxy_port: master.and(proxy_port),
    };
    Ok((socket, greeted))
}

/// Also returns the answer of a Troika broker to the introduction.
async fn greet(
    address: &str,
    client: &ProxiedClient,
    proxy: &Proxy,
) -> Result<(PeerSocket, BrokerKind, Option<ProxyIntroductionResponse>), String> {
    let introduce = async |own_address, is_tls| {
        let mut socket = connect(address, own_address, is_tls, &proxy.dialler).await?;
        let header = ProxyIntroduction {
            client: client.address.to_string().into(),
            is_grpc: client.is_grpc,
            needs_credentials: client.needs_credentials,
            needs_permissions: proxy.settings.options.needs_permissions,
        };
        let request = PlainRequest::private(INTRODUCE, None);
        let answer = exchange(&mut socket, |link| {
            link.ask_plain(request, &|it| header.emit(it))
        });
        let answer = answer.await?;
        Ok::<_, String>((socket, answer))
    };
    let (is_tls, (mut socket, answer)) = with_encryption(
        address,
        client.is_encrypted,
        proxy.dialler.needs_tls(),
        |is_tls| introduce(None, is_tls),
    )
    .await?;
    let answer = answer.command();
    let checks_credentials = match answer.response_code() {
        Some(ResponseCode::Success) => {
            let header = ProxyIntroductionResponse::parse(&answer.ext);
            let header = header.map_err(|error| error.to_string())?;
            if header.wants_loopback && socket.own_address.is_some() {
                let advice = |why| {
                    format!(
                        "it cannot be reached from a loopback address, so add its own to its listeners.proxies: {why}"
                    )
                };
                let again;
                (socket, again) = introduce(socket.own_address, is_tls)
                    .await
                    .map_err(advice)?;
                if again.command().response_code() != Some(ResponseCode::Success) {
                    return Err(again.command().refusal());
                }
            } else if let Some(challenge) = header.challenge {
                prove(&mut socket, address, (challenge, client.address), proxy).await?;
            }
            return Ok((socket, BrokerKind::Troika, Some(header)));
        }
        Some(ResponseCode::RequestCodeNotSupported) => false,
        Some(ResponseCode::NoPermission) => true,
        _ if is_of_acl_1(&answer) => true,
        _ => return Err(answer.refusal()),
    };
    if client.needs_credentials && !checks_credentials {
        return Err("it would not check the client's credentials; turn its authentication on, and take the \
                    proxy from its white lists"
            .into());
    }
    let has_acl_1 = is_of_acl_1(&answer);
    // ACL 1.0 cannot check credentials without permissions.
    if proxy.settings.options.needs_permissions && !has_acl_1 {
        check_authorization(&mut socket, proxy).await?;
    }
    Ok((
        socket,
        BrokerKind::Apache {
            checks_credentials,
            has_acl_1,
        },
        None,
    ))
}

/// Makes the first connection to a broker, and returns whether it has TLS. `attempt` is told whether to use TLS.
async fn with_encryption<T, F: Future<Output = Result<T, String>>>(
    address: &str,
    is_encrypted: bool,
    needs_tls: bool,
    attempt: impl Fn(bool) -> F,
) -> Result<(bool, T), String> {
    let is_near = address
        .parse()
        .is_ok_and(|at: SocketAddr| at.ip().is_loopback());
    if !needs_tls && (is_near || !is_encrypted) {
        match attempt(false).await {
            // A broker on this machine may demand TLS.
            Err(_) if is_encrypted => {}
            plain => return plain.map(|it| (false, it)),
        }
    }
    let encrypted = attempt(true).await.map(|it| (true, it));
    encrypted.map_err(|why| format!("no connection with TLS: {why}"))
}

/// Shows a broker the inner credentials, so that it believes the client's address. Without that, it still serves.
async fn prove(
    socket: &mut PeerSocket,
    address: &str,
    (challenge, client): (i64, SocketAddr),
    proxy: &Proxy,
) -> Result<(), String> {
    let (inner, refused) = (proxy.dialler.inner_keys.as_ref(), &proxy.refused_proofs);
    (refused.borrow_mut()).retain(|_, at| at.elapsed() < PROOF_PAUSE);
    let Some(inner) = inner.filter(|_| !refused.borrow().contains_key(address)) else {
        return Ok(());
    };
    let keys = AccessKeys {
        access_key: inner.access_key.clone(),
        secret_key: proof_secret(challenge, client, &inner.secret_key),
    };
    let request = PlainRequest::private(PROVE_PROXY, Some(&keys));
    let answer = exchange(socket, |link| link.ask_plain(request, &|_| {})).await?;
    if answer.command().response_code() != Some(ResponseCode::Success) {
        refused.borrow_mut().insert(address.into(), Instant::now());
        proxy.dialler.warn(&format!(
            "broker {address} does not take the proxy's innerClientAuthenticationCredentials for those of an \
             administrator, so the sourceIps of its ACL entries allow no client of the proxy"
        ));
    }
    Ok(())
}

/// Its refusals have no code of their own.
fn is_of_acl_1(answer: &CommandRef<'_>) -> bool {
    let remark = answer.remark.as_deref().unwrap_or_default();
    answer.response_code() == Some(ResponseCode::SystemError) && remark.contains("AclException")
}

/// The proxy knows no permissions, so the broker must check them.
async fn check_authorization(socket: &mut PeerSocket, proxy: &Proxy) -> Result<(), String> {
    let keys = proxy.dialler.inner_keys.as_deref();
    let request = PlainRequest::new(RequestCode::GetBrokerConfig, keys);
    let answer = exchange(socket, |link| link.ask_plain(request, &|_| {})).await?;
    let settings = String::from_utf8_lossy(answer.command().body);
    let is_on = |line: &str| ["authorizationEnabled=true", "aclEnable=true"].contains(&line.trim());
    if settings.lines().any(is_on) {
        return Ok(());
    }
    Err(
        "it may not check the client's permissions; set its authorizationEnabled, and the proxy's \
         innerClientAuthenticationCredentials"
            .into(),
    )
}

/// One request on a socket that has no other traffic yet.
async fn exchange(
    socket: &mut PeerSocket,
    ask: impl FnOnce(&FrontendLink) -> AwaitedAnswer,
) -> Result<FrontendAnswer, String> {
    let (link, stream) = (FrontendLink::default(), &mut socket.stream);
    let mut answer = pin!(ask(&link).any());
    let exchanged = poll_fn(|cx| {
        let has_ended = matches!(link.poll_send(stream, cx), Poll::Ready(Err(_)))
            || link.poll_receive(stream, cx, || true, |_, _| {}).is_ready();
        if has_ended {
            link.fail(internal("it has closed the connection"));
        }
        answer.as_mut().poll(cx)
    });
    exchanged.await.map_err(|refusal| refusal.message)
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn a_failure_with_tls_is_never_followed_by_clear_text() {
        for (address, is_encrypted, needs_tls, expected) in [
            ("192.0.2.1:1", true, false, &[true][..]),
            ("broker:1", true, false, &[true]),
            ("192.0.2.1:1", false, false, &[false]),
            ("127.0.0.1:1", true, false, &[false, true]),
            ("127.0.0.1:1", false, true, &[true]),
        ] {
            let attempts = RefCell::new(Vec::new());
            let fail = |is_tls| {
                attempts.borrow_mut().push(is_tls);
                ready(Err::<(), _>(String::new()))
            };
            let dial = pin!(with_encryption(address, is_encrypted, needs_tls, fail));
            let outcome = dial.poll(&mut Context::from_waker(Waker::noop()));
            assert!(matches!(outcome, Poll::Ready(Err(_))));
            assert_eq!(*attempts.borrow(), expected, "{address}");
        }
    }
}
