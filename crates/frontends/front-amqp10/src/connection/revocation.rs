//! Ends the links whose source the user may no longer read. Senders are checked with each message.

use std::collections::BTreeMap;

use super::{Amqp10Connection, Amqp10Phase};
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;

impl Amqp10Connection {
    pub fn review_rights(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        scope.client.reviews += 1;
        if self.phase != Amqp10Phase::Running {
            return;
        }
        let (mut ended, mut changed) = (Vec::new(), Vec::new());
        let bindings = scope.client.rights.review(scope.cx, |review| {
            let bindings = review.revoked_bindings();
            let unbound = BTreeMap::from_iter(bindings.iter().map(|it| (it.queue, &it.reason)));
            for link in self.sessions().flat_map(|it| it.outgoing.values()) {
                let checked = link.node.check_again(review).and_then(|()| {
                    let Some(consumer) = &link.consumer else {
                        return Ok(());
                    };
                    review.check_queue(consumer.queue)?;
                    let reason = unbound.get(&consumer.queue).copied().cloned();
                    reason.map_or(Ok(()), |it| Err(Amqp10Error::from(it)))
                });
                match (checked, link.node.queues()) {
                    (Err(error), _) => ended.push((link.identity.number, error)),
                    (Ok(()), Some(queues)) => changed.extend(queues.review(review)),
                    (Ok(()), None) => {}
                }
            }
            bindings
        });
        for binding in bindings {
            let token = scope.client.answers.new_token();
            scope.command(binding.removal(token));
        }
        for (link, error) in ended {
            self.fail_link(link, &error, scope);
        }
        for change in changed {
            self.change_queues(change, scope);
        }
    }
}
