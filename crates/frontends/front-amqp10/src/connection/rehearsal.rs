//! The [rehearsals](gateway::guard::Rehearsal) of frames. The dialects and the nodes have those of their links.

use amqp10::{Open, Performative};
use gateway::predecessors::LoginNeeds;

use super::{Amqp10Connection, Amqp10Phase};
use crate::address;
use crate::scope::Amqp10Scope;

pub(super) fn open_must_wait(open: &Open<'_>, scope: &mut Amqp10Scope<'_, '_>) -> bool {
    let (client, topology) = (&*scope.client, scope.cx.topology);
    let namespace = topology.namespace(super::open::wanted_vhost(open, scope));
    let holder = namespace.and_then(|it| scope.client_id_holder(it, open.container_id));
    let (cx, session) = (&mut *scope.cx, client.session);
    client.rights.user().is_some_and(|user| {
        cx.must_wait_to_enter(session, user, namespace, None)
            || cx.must_wait_for_predecessors(session, user, namespace, LoginNeeds::Names(holder))
    })
}

impl Amqp10Connection {
    #[inline(never)]
    pub(super) fn frame_must_wait(
        &self,
        channel: u16,
        (performative, payload): (&Performative<'_>, &[u8]),
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> bool {
        let client = &*scope.client;
        match (self.phase, performative) {
            (Amqp10Phase::Running, Performative::Attach(attach)) => {
                (client.rights).must_wait(scope.cx, |it| address::rehearse(attach, scope, it))
            }
            (Amqp10Phase::Running, Performative::Transfer(transfer))
                if !transfer.more && !transfer.aborted =>
            {
                let session = self.sessions.get(&channel);
                let link = session.and_then(|it| it.incoming.get(&transfer.handle));
                link.is_some_and(|link| {
                    client.rights.must_wait(scope.cx, |rehearsal| {
                        (link.node).rehearse(&link.completed_by(payload), scope, rehearsal);
                    })
                })
            }
            _ => false,
        }
    }

    pub fn rights_decided(&mut self) {
        self.is_undecided = false;
    }
}
