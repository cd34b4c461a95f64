//! The [rehearsals](gateway::guard::Rehearsal) of frames. The dialects and the nodes have those of their links.

use amqp10::Performative;

use super::{Amqp10Connection, Amqp10Phase};
use crate::address;
use crate::scope::Amqp10Scope;

impl Amqp10Connection {
    #[inline(never)]
    pub(super) fn frame_must_wait(
        &self,
        channel: u16,
        (performative, payload): (&Performative<'_>, &[u8]),
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> bool {
        let (client, topology) = (&*scope.client, scope.cx.topology);
        match (self.phase, performative, client.rights.user()) {
            (Amqp10Phase::Opening, Performative::Open(open), Some(user)) => {
                let namespace = match super::open::wanted_vhost(open, scope) {
                    Some(name) => topology.namespace(name),
                    None => topology.namespace_by_id(client.namespace),
                };
                (scope.cx).must_wait_to_enter(client.session, user, namespace, None)
            }
            (Amqp10Phase::Running, Performative::Attach(attach), _) => {
                (client.rights).must_wait(scope.cx, |it| address::rehearse(attach, scope, it))
            }
            (Amqp10Phase::Running, Performative::Transfer(transfer), _)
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
