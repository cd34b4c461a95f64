//! A link that receives from several queues: those of a wildcard or a composite.
//!
//! A link must never exceed its credit, so the queues take turns. Each has a consumer that reports when it has
//! messages. In its turn it gets the link's credit and a drain, whose answer ends the turn.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use broker::command_batch::{ConsumerOptions, Credit};
use broker::id::{ConsumerId, QueueId, SessionId};
use broker::topology::{Pattern, TopologyFact};
use broker::user_shares::ShareClaim;
use declarations::activemq::destination::{DestinationName, pattern};
use gateway::frontend::Context;
use gateway::guard::{NEWS_BATCH, NEWS_MAX, RightsReview, SessionCommand};
use jms::{ConsumerSources, JmsRights, is_followed};
use openwire::DestinationKind;

use super::source::with_policy;
use crate::Amqp10Frontend;
use crate::answers::Amqp10Token;
use crate::client::LinkNumber;
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

/// The links that get new queues with matching names.
pub(crate) type QueueFollowers = BTreeMap<(SessionId, LinkNumber), Rc<LinkQueues>>;

pub(crate) struct LinkQueues {
    followed: Vec<Pattern>,
    /// For queues that are created later.
    options: ConsumerOptions,
    turns: RefCell<QueueTurns>,
}

#[derive(Default)]
struct QueueTurns {
    link: Option<LinkNumber>,
    /// Until the link is attached.
    first: Vec<(QueueId, ConsumerOptions)>,
    members: BTreeMap<ConsumerId, QueueMember>,
    /// The queues that it has left, because the user may no longer read them.
    left: Vec<QueueId>,
    ready: VecDeque<ConsumerId>,
    current: Option<ConsumerId>,
    /// Every queue has got a turn for the client's present drain.
    is_draining: bool,
}

struct QueueMember {
    queue: QueueId,
    is_ready: bool,
    _claim: ShareClaim,
}

/// What the broker reports of one of the consumers.
#[derive(Clone, Copy)]
pub(crate) enum QueueNews {
    Ready,
    Drained,
    Deleted,
}

/// What a review of rights does to a link whose wildcard stays permitted.
pub(crate) enum QueueChange {
    Leave(Rc<LinkQueues>, ConsumerId),
    Return(Rc<LinkQueues>, QueueId),
}

impl LinkQueues {
    /// `subscription` has the messages of the topics in a composite.
    pub(super) fn of(
        wanted: &ConsumerSources,
        options: ConsumerOptions,
        subscription: Option<(QueueId, ConsumerOptions)>,
        scope: &Amqp10Scope<'_, '_>,
    ) -> Result<Rc<LinkQueues>, Amqp10Error> {
        let queues = wanted
            .matching_queues(&scope.client.rights, scope.cx)
            .into_iter();
        let queues =
            queues.map(|(queue, place)| (queue, with_policy(options.clone(), &place, scope)));
        let first = Vec::from_iter(queues.chain(subscription));
        scope
            .shared
            .jms
            .state(scope.cx.names)
            .consumer_shares
            .check_wildcard_room(&scope.client.user_id(), 0, first.len())?;
        let lasting = wanted
            .queues
            .iter()
            .filter(|place| place.kind == DestinationKind::Queue);
        Ok(Rc::new(LinkQueues {
            followed: lasting
                .map(|place| Pattern::new(pattern(&place.name)))
                .collect(),
            options,
            turns: RefCell::new(QueueTurns {
                first,
                ..QueueTurns::default()
            }),
        }))
    }

    /// The link is attached. An error ends it.
    pub fn attach(
        self: &Rc<Self>,
        link: LinkNumber,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        let mut turns = self.turns.borrow_mut();
        turns.link = Some(link);
        scope
            .shared
            .queue_followers
            .insert((scope.client.session, link), Rc::clone(self));
        std::mem::take(&mut turns.first)
            .into_iter()
            .try_for_each(|(queue, options)| turns.add(queue, options, scope))
    }

    pub(super) fn detach(&self, scope: &mut Amqp10Scope<'_, '_>) {
        let turns = self.turns.take();
        if let Some(link) = turns.link {
            scope
                .shared
                .queue_followers
                .remove(&(scope.client.session, link));
        }
        for consumer in turns.members.into_keys() {
            scope.client.links.by_consumer.remove(&consumer);
            let token = scope.client.answers.new_token();
            scope.command(SessionCommand::Detach { token, consumer });
        }
    }

    /// Begins the next turn, if there is credit. Returns whether no queue has anything left for a drain.
    pub fn pass_credit_on(
        &self,
        credit: u32,
        is_draining: bool,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> bool {
        let turns = &mut *self.turns.borrow_mut();
        if !std::mem::replace(&mut turns.is_draining, is_draining) && is_draining {
            // A queue may have a message that it has not reported yet.
            Vec::from_iter(turns.members.keys().copied())
                .into_iter()
                .for_each(|it| turns.mark_ready(it));
        }
        while turns.current.is_none()
            && credit > 0
            && let Some(consumer) = turns.ready.pop_front()
        {
            if let Some(member) = turns.members.get_mut(&consumer) {
                member.is_ready = false;
                turns.current = Some(consumer);
                let share = credit.div_ceil(turns.ready.len() as u32 + 1);
                let token = scope.client.answers.new_token();
                scope.command(SessionCommand::Credit {
                    consumer,
                    credit: Credit::Set(if is_draining { credit } else { share }),
                });
                scope.command(SessionCommand::Drain { token, consumer });
            }
        }
        turns.is_draining &= turns.current.is_some();
        turns.current.is_none()
    }

    pub fn review(self: &Rc<Self>, review: &RightsReview<'_, '_>) -> Vec<QueueChange> {
        let turns = self.turns.borrow();
        let may_read = |queue: QueueId| review.check_queue(queue).is_ok();
        let refused = turns.members.iter().filter(|(_, it)| !may_read(it.queue));
        let leaving = refused.map(|(consumer, _)| QueueChange::Leave(Rc::clone(self), *consumer));
        let permitted = turns.left.iter().filter(|queue| may_read(**queue));
        let returning = permitted.map(|queue| QueueChange::Return(Rc::clone(self), *queue));
        leaving.chain(returning).collect()
    }

    fn follow(
        &self,
        queue: QueueId,
        name: &str,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        let mut turns = self.turns.borrow_mut();
        // A wildcard stands for the queues that its user may read.
        if turns.link.is_none() || turns.members.values().any(|member| member.queue == queue) {
            return Ok(());
        }
        let (rights, place) = (
            &scope.client.rights,
            DestinationName::new(DestinationKind::Queue, name),
        );
        if !rights.may_read_queue(queue, scope.cx) {
            let is_named = self.followed.iter().any(|it| it.as_str() == name);
            return match rights.lacks_answers(scope.cx) {
                true => Err(jms::undecided(name).into()),
                false if is_named => {
                    Err(JmsRights(rights).unauthorized("read from", &place).into())
                }
                false => Ok(()),
            };
        }
        turns.add(
            queue,
            with_policy(self.options.clone(), &place, scope),
            scope,
        )
    }
}

impl QueueTurns {
    /// A refusal of the broker ends the link.
    fn add(
        &mut self,
        queue: QueueId,
        options: ConsumerOptions,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        let link = self.link.expect("the link is attached");
        let permit = scope.client.rights.permit_consumer(queue, scope.cx)?;
        let user = scope.client.user_id();
        let claim = scope
            .shared
            .jms
            .state(scope.cx.names)
            .consumer_shares
            .claim_wildcard_queue(&user, self.members.len())?;
        let consumer = scope.cx.new_consumer();
        let links = &mut scope.client.links;
        links
            .by_consumer
            .insert(consumer, links.find(link).expect("the link is attached"));
        self.members.insert(
            consumer,
            QueueMember {
                queue,
                is_ready: false,
                _claim: claim,
            },
        );
        scope.command(permit.attach(Amqp10Token::Link(link).into(), consumer, options));
        Ok(())
    }

    fn mark_ready(&mut self, consumer: ConsumerId) {
        if self
            .members
            .get_mut(&consumer)
            .is_some_and(|it| !std::mem::replace(&mut it.is_ready, true))
        {
            self.ready.push_back(consumer);
        }
    }
}

impl Amqp10Session {
    /// Returns whether the link has several queues. Otherwise the news is for its only consumer.
    pub fn take_queue_news(
        &mut self,
        handle: u32,
        consumer: ConsumerId,
        news: QueueNews,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> bool {
        let Some(queues) = self
            .outgoing
            .get(&handle)
            .and_then(|link| link.node.queues())
        else {
            return false;
        };
        let mut turns = queues.turns.borrow_mut();
        match news {
            QueueNews::Ready => turns.mark_ready(consumer),
            QueueNews::Drained => {
                turns.current.take_if(|it| *it == consumer);
                scope.command(SessionCommand::Credit {
                    consumer,
                    credit: Credit::None,
                });
                // The broker reports the queue again only after a fetch.
                scope.command(SessionCommand::Fetch { consumer, count: 0 });
            }
            QueueNews::Deleted => {
                turns.current.take_if(|it| *it == consumer);
                turns.members.remove(&consumer);
                scope.client.links.by_consumer.remove(&consumer);
            }
        }
        self.stale_credit.push(handle);
        true
    }
}

/// A new queue, and a link that follows it.
pub(super) type NewQueue = (LinkNumber, Rc<LinkQueues>, QueueId);

impl crate::connection::Amqp10Connection {
    pub fn change_queues(&mut self, change: QueueChange, scope: &mut Amqp10Scope<'_, '_>) {
        match change {
            QueueChange::Leave(queues, consumer) => {
                let mut turns = queues.turns.borrow_mut();
                let queue = turns.members.get(&consumer).map(|it| it.queue);
                turns.left.extend(queue);
                drop(turns);
                let token = scope.client.answers.new_token();
                scope.command(SessionCommand::Detach { token, consumer });
                self.with_consumer(consumer, scope, |session, handle, scope| {
                    session.take_queue_news(handle, consumer, QueueNews::Deleted, scope);
                });
            }
            QueueChange::Return(queues, id) => {
                queues.turns.borrow_mut().left.retain(|queue| *queue != id);
                let link = queues.turns.borrow().link;
                if let Some((link, queue)) = link.zip(scope.cx.topology.queue_by_id(id))
                    && let Err(error) = queues.follow(id, &queue.spec.name, scope)
                {
                    self.fail_link(link, &error, scope);
                }
            }
        }
    }

    /// Gives the new queues to their links, unless an outside backend must first decide about them.
    pub fn follow_undecided(&mut self, scope: &mut Amqp10Scope<'_, '_>) {
        while !scope.client.jms.new_queues.is_empty() {
            let client = &*scope.client;
            if client.rights.news_must_wait(scope.cx, |rehearsal| {
                for (.., queue) in client.jms.new_queues.iter().take(NEWS_BATCH) {
                    rehearsal.needs_queue(gateway::access::Action::Read, *queue);
                }
            }) {
                return;
            }
            let line = &mut scope.client.jms.new_queues;
            let decided = Vec::from_iter(line.drain(..line.len().min(NEWS_BATCH)));
            for (link, queues, id) in decided {
                if let Some(queue) = scope.cx.topology.queue_by_id(id)
                    && let Err(error) = queues.follow(id, &queue.spec.name, scope)
                {
                    self.fail_link(link, &error, scope);
                }
            }
        }
    }
}

impl Amqp10Frontend {
    /// Gives a new queue to the links whose names match it. A link that has no room for it ends.
    pub(crate) fn follow_queue(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        let TopologyFact::QueueSet { id, spec } = fact else {
            return;
        };
        let matches = |it: &LinkQueues| {
            is_followed(spec) && it.followed.iter().any(|it| it.matches(&spec.name))
        };
        let followers = self
            .shared
            .queue_followers
            .iter()
            .filter(|(_, queues)| matches(queues));
        for ((session, link), queues) in
            Vec::from_iter(followers.map(|(link, queues)| (*link, Rc::clone(queues))))
        {
            self.with(session, cx, |connection, scope| {
                if scope.client.namespace == spec.namespace {
                    let line = &mut scope.client.jms.new_queues;
                    if line.len() == NEWS_MAX {
                        connection.fail_link(link, &jms::too_many_undecided().into(), scope);
                        return;
                    }
                    line.push_back((link, queues, *id));
                    if line.len() == 1 {
                        connection.follow_undecided(scope);
                    }
                }
            });
        }
    }
}
