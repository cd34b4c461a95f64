//! RocketMQ's proxy. It translates gRPC to remoting, and forwards remoting. Sending, transactions, POP and recall
//! exist once, in the brokers; so do authentication, permissions, limits and the lists of clients.
//!
//! ```text
//! client ⇄ socket ⇄ h2 ⇄ framing ⇄ calls ⇄ locating ⇄ link ⇄ the front end of this process
//!                                                   ⇄ link ⇄ another broker (`brokers`)
//! client ⇄ socket ⇄ forwarding                      ⇄ link ⇄ any broker
//! ```
//!
//! The reactor accepts a client, and [gives its socket away](server::net::grpc_clients) on the leader. One thread
//! serves all of them (`connection`, `forwarding`); it starts with the first. `mqproxy` differs only in that its
//! process has no broker. [`proto`] has the messages, and [`translate`] converts them without I/O.
//!
//! For the broker of this process, the proxy has no copy of the topology: the front end checks a message's type and
//! chooses its queue, so no cache is stale. Routes repeat the client's endpoints, because the server cannot know a
//! mapped port; only a slave names its master. A topic without a type takes all types; Apache's default would refuse
//! the first delayed message of a user without `mqadmin`. The message types are written by hand, so that the build
//! needs no `protoc`, and a scenario compares them with Apache's descriptors.
//!
//! Invariants:
//! - Each connection to a broker belongs to one client's socket, and ends with it. The client ends with its
//!   connection to this process's front end, and with no other.
//! - A request waits only for its own broker.
//! - Receipts and transaction ids contain all that is needed to use them, on any connection and after an election.
//! - No request body is read before a broker has accepted the credentials of its call.
//! - A call counts against the limit of its connection until this process's broker has answered it, also if it is
//!   cancelled.
//! - The size of a request, and that of its decoded form, is checked before the memory is allocated.
//! - A large answer of another process is read only when there is room for all of it (`answer_room`).
//!
//! Caveats: leases are renewed only while the connection that received them lasts. Compressed calls and the pull
//! consumer are refused.

mod answer_room;
mod brokers;
mod budget;
mod call_slots;
mod calls;
mod connection;
mod forwarding;
mod framing;
mod limits;
mod link;
mod locating;
pub mod proto;
mod proxy;
mod session;
mod socket;
pub mod translate;

// The fuzz target uses the name of the crate.
#[cfg(test)]
extern crate self as grpc;

use std::io;
use std::rc::Rc;

use config::ServerConfig;
use server::net::grpc_clients::{GrpcClient, GrpcTranslation, ProxyProtocol};
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::task::{LocalSet, spawn_local};

use proxy::{Proxy, ProxySettings};

/// Costs nothing until its first client.
pub fn serve(config: &ServerConfig) -> GrpcTranslation {
    let settings = ProxySettings::of(config);
    let mut thread: Option<UnboundedSender<GrpcClient>> = None;
    Box::new(move |client| {
        let clients = match thread.take().filter(|clients| !clients.is_closed()) {
            Some(running) => running,
            None => start_thread(settings.clone())?,
        };
        let sent = thread.insert(clients).send(client);
        sent.map_err(|_| io::ErrorKind::BrokenPipe.into())
    })
}

/// The thread ends with the sender. The reactor's limit of connections bounds the channel.
fn start_thread(settings: ProxySettings) -> io::Result<UnboundedSender<GrpcClient>> {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_all().build()?;
    let (clients, mut received) = mpsc::unbounded_channel::<GrpcClient>();
    let accept = async move || {
        let proxy = Rc::new(Proxy::new(settings));
        while let Some(client) = received.recv().await {
            match client.protocol {
                ProxyProtocol::Grpc => spawn_local(connection::serve(client, Rc::clone(&proxy))),
                ProxyProtocol::Remoting => {
                    spawn_local(forwarding::serve(client, Rc::clone(&proxy)))
                }
            };
        }
    };
    let thread = std::thread::Builder::new().name("grpc".into());
    thread.spawn(move || {
        LocalSet::new().block_on(&runtime, accept());
        // It does not wait for the lookup of a broker's host name.
        runtime.shutdown_background();
    })?;
    Ok(clients)
}
