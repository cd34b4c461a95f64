//! Large messages are delivered over several steps: front ends copy what a step delivers before they
//! serve other clients.

use broker::command_batch::AckMode;
use broker::event::Event;
use broker::id::{ConsumerId, SessionId};

use super::test_node::{TestNode, queue};

const SESSION: SessionId = SessionId(7);
const QUEUES: u64 = 6;
const MESSAGES: usize = 3;
const BODY_BYTES: usize = 1 << 20;
/// How many of these messages fill the 4 MB of a step.
const STEP_MESSAGES_MAX: usize = 4;

/// The consumers of all queues attach at the same time.
#[test]
fn one_step_delivers_a_limited_number_of_bytes() {
    let body = "x".repeat(BODY_BYTES);
    for ack_mode in [AckMode::Manual, AckMode::Auto, AckMode::Browse] {
        let mut world = TestNode::new();
        let fill = |number| {
            let spec = queue(&format!("q{number}"));
            world.fill_queue(SESSION, spec, MESSAGES, &body)
        };
        let queues: Vec<_> = (0..QUEUES).map(fill).collect();
        for (number, queue) in (0..).zip(queues) {
            world.attach(SESSION, ConsumerId(number), queue, ack_mode);
        }
        world.run();
        let events = world.events.iter();
        let delivered = events.filter(|event| matches!(event, Event::Deliver(_)));
        let expected = QUEUES as usize * MESSAGES;
        assert_eq!(delivered.count(), expected, "{ack_mode:?}");
        let most = world.delivered_max;
        assert!(
            most <= STEP_MESSAGES_MAX,
            "{ack_mode:?}: {most} in one step"
        );
    }
}
