//! Logins whose password is checked by another thread, because a slow hash would delay all clients.
//!
//! The event loop keeps the waiting logins, and gives the thread one at a time. Networks take turns,
//! so that a client that guesses passwords hardly delays those of other networks. There is at most one
//! login for each unauthenticated connection, whose number is limited.
//!
//! Caveat: if clients of hundreds of networks guess at once, other logins time out. Passwords that the
//! [`PasswordChecker`] remembers do not wait.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;

use broker::id::SessionId;
use gateway::frontend::Peer;

use crate::mailbox::{ControlHandle, LoopQuery, LoopView};
use crate::password_checker::PasswordChecker;
use crate::throttle::network;

/// Must not be printed.
pub struct PendingLogin {
    pub session: SessionId,
    pub peer: Peer,
    pub name: Box<str>,
    pub password: Box<[u8]>,
    /// The hash that the user had when the client logged in; empty if there was none.
    pub stored_hash: Arc<str>,
}

/// The event loop's end.
pub struct PendingLogins {
    queue: RefCell<LoginQueue>,
    checks: Sender<PendingLogin>,
    is_checking: Cell<bool>,
}

impl PendingLogins {
    /// Starts the thread that checks passwords. It ends with the event loop.
    pub fn start(
        passwords: Arc<PasswordChecker>,
        handle: ControlHandle,
    ) -> io::Result<PendingLogins> {
        let (checks, logins) = mpsc::channel();
        let thread = thread::Builder::new().name("logins".into());
        thread.spawn(move || check_passwords(&logins, &passwords, &handle))?;
        Ok(PendingLogins {
            queue: RefCell::default(),
            checks,
            is_checking: Cell::new(false),
        })
    }

    pub fn add(&self, login: PendingLogin) {
        self.queue.borrow_mut().push(login);
    }

    /// The connection is closed.
    pub fn remove(&self, session: SessionId) {
        self.queue.borrow_mut().remove(session);
    }

    /// Gives the thread the next login if it has none.
    pub fn check_next(&self) {
        if !self.is_checking.get()
            && let Some(login) = self.queue.borrow_mut().pop()
        {
            // The thread ends only after this sender.
            self.is_checking.set(self.checks.send(login).is_ok());
        }
    }

    /// The thread has answered.
    pub fn checked(&self) {
        self.is_checking.set(false);
    }
}

fn check_passwords(
    logins: &Receiver<PendingLogin>,
    passwords: &PasswordChecker,
    handle: &ControlHandle,
) {
    for login in logins {
        let is_right = passwords.check(&login.password, &login.stored_hash);
        if handle.tell(CheckedLogin { login, is_right }).is_err() {
            return;
        }
    }
}

/// The thread's answer.
struct CheckedLogin {
    login: PendingLogin,
    is_right: bool,
}

impl LoopQuery for CheckedLogin {
    type Answer = ();
    // The next password is checked only after this answer, also in the next lead.
    const NEEDS_LEAD: bool = false;

    fn answer(self, view: &mut LoopView<'_>) {
        let CheckedLogin { login, is_right } = self;
        let event_loop = &mut *view.event_loop;
        let (topology, now) = (event_loop.engine.topology(), event_loop.now);
        let result = event_loop.access.finish(&login, is_right, topology, now);
        let session = login.session;
        // The connection may have ended with its lead, and so may its front end.
        if event_loop.connections.find(session).is_none() {
            return;
        }
        event_loop.with_frontend(session, |frontend, cx| {
            frontend.login_finished(session, result, cx);
        });
    }
}

/// Waiting logins, by the network of the client. The first network is next.
#[derive(Default)]
struct LoginQueue(VecDeque<(IpAddr, VecDeque<PendingLogin>)>);

impl LoginQueue {
    fn push(&mut self, login: PendingLogin) {
        let from = network(login.peer.remote.ip());
        match self.0.iter_mut().find(|(network, _)| *network == from) {
            Some((_, logins)) => logins.push_back(login),
            None => self.0.push_back((from, VecDeque::from([login]))),
        }
    }

    fn pop(&mut self) -> Option<PendingLogin> {
        let (network, mut logins) = self.0.pop_front()?;
        let login = logins.pop_front();
        if !logins.is_empty() {
            self.0.push_back((network, logins));
        }
        login
    }

    fn remove(&mut self, session: SessionId) {
        self.0.retain_mut(|(_, logins)| {
            logins.retain(|login| login.session != session);
            !logins.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use gateway::frontend::Protocol;

    use super::*;

    #[test]
    fn networks_take_turns() {
        let mut queue = LoginQueue::default();
        for (number, address) in [
            (1, "10.0.0.7"),
            (2, "10.0.0.7"),
            (3, "10.0.0.7"),
            (4, "10.0.0.8"),
            (5, "2001:db8::1"),
            (6, "2001:db8::2"),
        ] {
            queue.push(PendingLogin {
                session: SessionId(number),
                peer: Peer {
                    protocol: Protocol::Amqp,
                    remote: (address.parse::<IpAddr>().unwrap(), 50_000).into(),
                    local: "10.0.0.1:5672".parse().unwrap(),
                },
                name: "ann".into(),
                password: b"sesame".as_slice().into(),
                stored_hash: "".into(),
            });
        }
        queue.remove(SessionId(2));
        queue.remove(SessionId(4));
        let order = std::iter::from_fn(|| queue.pop()).map(|login| login.session.0);
        assert_eq!(order.collect::<Vec<_>>(), [1, 5, 3, 6]);
    }
}
