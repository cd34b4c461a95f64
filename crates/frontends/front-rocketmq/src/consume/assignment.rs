//! Assigns queues to 5.x consumers that do not balance by themselves (request 400). They are told
//! to pull, or to pop if that is the [mode](super::pop::modes) of their group.

use std::ops::Range;

use declarations::resource::Resource;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use remoting::body::{
    AssignmentMode, MessageModel, MessageQueue, MessageQueueAssignment, QueryAssignmentBody,
    QueryAssignmentResponse,
};

use super::pop::modes;
use crate::connection::{Request, RocketmqScope};
use crate::coordinator::creation::RequestError;

/// How queues are distributed. The result depends only on sorted lists, so it is the same for every
/// member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AllocationStrategy {
    /// Each member gets contiguous queues.
    Averagely,
    /// Round robin.
    ByCircle,
}

impl AllocationStrategy {
    fn named(name: &str) -> Option<AllocationStrategy> {
        match name {
            "AVG" => Some(AllocationStrategy::Averagely),
            "AVG_BY_CIRCLE" => Some(AllocationStrategy::ByCircle),
            _ => None,
        }
    }

    /// The queues of member number `member`, from 0.
    fn allocate(self, queues: u32, member: u32, members: u32) -> Vec<u32> {
        match self {
            AllocationStrategy::Averagely => averagely(queues, member, members).collect(),
            AllocationStrategy::ByCircle => {
                (member..queues).step_by(members.max(1) as usize).collect()
            }
        }
    }
}

/// The first members get one more queue if the division leaves a remainder.
fn averagely(queues: u32, member: u32, members: u32) -> Range<u32> {
    let (each, more) = (queues / members.max(1), queues % members.max(1));
    let start = member * each + member.min(more);
    start..start + each + u32::from(member < more)
}

/// Request 400: assign queues. Without a list in the answer, the client keeps its queues.
pub fn query_assignment(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let body: QueryAssignmentBody = request.body()?;
    let resource = Resource::Group(&body.consumer_group);
    scope.authorize(Action::Read, resource)?;
    scope.authorize(Action::Read, Resource::Address(&body.topic))?;
    let queues = readable_queues(&body.topic, scope);
    let shares = modes::pop_shares(scope.cx.names, &body.topic, &body.consumer_group);
    let assignment = |(broker, queue_id): (&str, i32)| MessageQueueAssignment {
        attachments: None,
        message_queue: MessageQueue {
            broker_name: broker.to_owned(),
            queue_id,
            topic: body.topic.clone(),
        },
        mode: Some(shares.map_or(AssignmentMode::Pull, |_| AssignmentMode::Pop)),
    };
    let own = queues.and_then(|queues| assigned(&body, &queues, shares, scope));
    let response = QueryAssignmentResponse {
        message_queue_assignments: own.map(|own| own.into_iter().map(assignment).collect()),
    };
    request.answer(&response, scope)
}

/// The queues of a topic on all brokers, sorted as clients sort them: a client asks only one broker.
fn readable_queues<'s>(
    name: &str,
    scope: &'s RocketmqScope<'_, '_>,
) -> Option<Vec<(&'s str, u32)>> {
    let mut queues = if scope.is_of_team() {
        Vec::new()
    } else {
        scope.shared.foreign_queues(name)?
    };
    let TopicLookup::Topic(address, _) = topic::find(scope.cx.names, name) else {
        return Some(queues).filter(|queues| !queues.is_empty());
    };
    for group in scope.shared.groups.all() {
        let broker = scope.shared.settings.broker_name(group);
        let count = address
            .spec
            .partitions_in(group)
            .map_or(0, |found| found.read);
        queues.extend((0..count).map(|queue| (broker, queue)));
    }
    queues.sort_unstable();
    Some(queues)
}

/// The queues of the client that asks; `None` if it must keep what it has. Queue -1 is any queue of its broker.
fn assigned<'s>(
    body: &QueryAssignmentBody,
    queues: &[(&'s str, u32)],
    pop_shares: Option<i32>,
    scope: &RocketmqScope<'_, '_>,
) -> Option<Vec<(&'s str, i32)>> {
    let named = |(broker, queue): &(&'s str, u32)| (*broker, *queue as i32);
    if body.message_model? == MessageModel::Broadcasting {
        return Some(queues.iter().map(named).collect());
    }
    let ids = scope
        .shared
        .clients
        .member_ids(&scope.key(&body.consumer_group))?;
    let strategy = AllocationStrategy::named(&body.strategy_name)?;
    let (count, members) = (queues.len() as u32, ids.len() as u32);
    let allocate = |member| strategy.allocate(count, member, members);
    // A client that is not a member must release all queues.
    let member = ids.iter().position(|id| *id == body.client_id);
    let member = member.map(|member| member as u32);
    let numbers = match pop_shares {
        None => Some(member.map_or_else(Vec::new, allocate)),
        Some(shares) => modes::popped_queues(shares, (member, members), count, allocate),
    };
    let Some(numbers) = numbers else {
        let brokers = queues.chunk_by(|one, next| one.0 == next.0);
        return Some(brokers.map(|of_broker| (of_broker[0].0, -1)).collect());
    };
    Some(
        numbers
            .iter()
            .map(|number| named(&queues[*number as usize]))
            .collect(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_queue_has_one_member() {
        let all = |strategy: AllocationStrategy, queues, members| -> Vec<Vec<u32>> {
            (0..members)
                .map(|member| strategy.allocate(queues, member, members))
                .collect()
        };
        let (avg, circle) = (AllocationStrategy::Averagely, AllocationStrategy::ByCircle);
        assert_eq!(all(avg, 4, 2), [[0, 1], [2, 3]]);
        assert_eq!(all(circle, 4, 2), [[0, 2], [1, 3]]);
        assert_eq!(all(avg, 5, 3), [vec![0, 1], vec![2, 3], vec![4]]);
        assert_eq!(all(avg, 1, 3), [vec![0], vec![], vec![]]);
        assert_eq!(all(circle, 1, 3), [vec![0], vec![], vec![]]);
    }
}
