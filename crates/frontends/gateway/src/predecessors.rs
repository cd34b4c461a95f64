//! Keeps a client's next connection from overtaking the end of its last one.
//!
//! ```text
//! old socket:  PUBLISH DISCONNECT FIN ──▶ worker ── trunk ──▶ ┐
//!                                                             ├ front end
//! new socket:                  CONNECT ─────────────────────▶ ┘
//! ```
//!
//! Before a login takes over a client id, or is counted for a limit, it waits for its *predecessors*:
//!
//! - The connection that has its client id, until the front end has all that the socket has received.
//! - A connection of the same user and host that [has names](has_names), if its client has closed it, until it has
//!   ended. At a limit of connections, that is so for those without names, too.
//!
//! A login without predecessors waits for nothing, and no worker hears of it. The front ends only name the login. The
//! server has the sockets, so it finds the predecessors and asks their workers.
//!
//! Caveats: the wait has a limit. A client that closes its socket before the server's has taken all its bytes looks
//! like one that is still connected. RocketMQ has no login, so it waits for nothing.

use broker::id::SessionId;
use broker::node::Node;
use broker::topology::Namespace;

use crate::access::User;
use crate::frontend::Context;

/// A login waits no longer. A node that has failed with the earlier connection never answers.
pub const PREDECESSOR_WAIT_MS: u64 = 2_000;

/// What a new connection may need of its client's last one, besides the place under a limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LoginNeeds {
    /// All that it can have for itself depends on its client id. With the connection that has that id now.
    ClientId(Option<SessionId>),
    /// It can name queues, consumers or publishers later, and may have a client id as well.
    Names(Option<SessionId>),
}

/// A login, as the server looks for its predecessors.
pub struct ArrivingLogin<'a> {
    pub session: SessionId,
    pub user: &'a str,
    pub id_holder: Option<SessionId>,
    /// Whether an earlier connection of the same user and host is one. `None`: none is.
    pub is_predecessor: Option<&'a dyn Fn(SessionId) -> bool>,
}

/// What the socket of a predecessor has. Of two findings, the greater one counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SocketInput {
    Idle,
    /// Bytes that are not passed on yet.
    Unread,
    /// The end of the stream, perhaps behind such bytes.
    Closed,
}

/// Whether a session has a name that its client's next connection may use again. The server chooses those in `amq.`.
pub fn has_names(node: &Node, session: SessionId) -> bool {
    node.has_names(session, |name| !name.starts_with("amq."))
}

impl Context<'_> {
    /// Must be the last check before [`Context::enter_namespace`]. With `true`, the socket is not read, and the
    /// connection must ask again at [`Signal::RightsDecided`](crate::shell::Signal::RightsDecided).
    #[must_use]
    pub fn must_wait_for_predecessors(
        &mut self,
        session: SessionId,
        user: &User,
        namespace: Option<&Namespace>,
        needs: LoginNeeds,
    ) -> bool {
        let Some(namespace) = namespace else {
            return false;
        };
        let of_user = self
            .topology
            .user(user.id())
            .and_then(|it| it.connections_max);
        let limits = [namespace.spec.connections_max, of_user];
        let counts = self
            .connections
            .core()
            .connection_counts(namespace.id, user.id());
        let is_at_limit =
            (limits.iter().zip(counts)).any(|(max, count)| max.is_some_and(|it| count >= it));
        let (id_holder, is_predecessor): (_, Option<&dyn Fn(SessionId) -> bool>) = match needs {
            LoginNeeds::ClientId(holder) | LoginNeeds::Names(holder) if is_at_limit => {
                (holder, Some(&|_| true))
            }
            LoginNeeds::ClientId(holder) => (holder, None),
            LoginNeeds::Names(holder) => (holder, Some(self.has_names)),
        };
        self.connections.awaits_predecessors(&ArrivingLogin {
            session,
            user: user.id(),
            id_holder,
            is_predecessor,
        })
    }
}
