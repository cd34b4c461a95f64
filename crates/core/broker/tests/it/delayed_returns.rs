//! Returned messages that wait for their next delivery.

use broker::command_batch::{AckMode, AnnotatedOutcome, Command, DeliveryOutcome, Positions};
use broker::id::{ConsumerId, Position, SessionId};

use super::script_world::ScriptWorld;
use super::test_node::{TestNode, queue};

#[test]
fn a_step_frees_some_of_many_that_are_due() {
    let mut world = ScriptWorld::new();
    world.perform("queue jobs returned-first delay-returns=all min-delay=1s");
    world.perform("fill jobs 2500");
    world.perform("consume jobs c1");
    world.take_lines();
    world.perform("settle c1 all release");
    world.perform("cancel c1");
    world.world.tick(1000);
    world.take_lines();
    for (ready, delayed) in [(1024, " delayed=1476"), (2048, " delayed=452"), (2500, "")] {
        world.perform("status jobs");
        let expected = format!("status ready={ready} unsettled=0 consumers=0{delayed}\n");
        assert_eq!(world.take_lines(), expected);
    }
}

#[test]
fn the_delay_that_a_consumer_has_chosen_outlasts_a_lead() {
    let (session, mut test, mut spec) = (SessionId(1), TestNode::new(), queue("q"));
    spec.options.returns.first = true;
    let queue = test.fill_queue(session, spec, 2, "m");
    test.attach(session, ConsumerId(1), queue, AckMode::Manual);
    test.run();
    test.ask(session, |token| Command::Settle {
        queue,
        positions: Positions::One(Position(1)),
        outcome: DeliveryOutcome::Annotated(Box::new(AnnotatedOutcome {
            outcome: DeliveryOutcome::Release,
            annotations: [1].as_slice().into(),
            delay_ms: Some(5_000),
            token,
        })),
    });
    test.run();
    test.change_lead();
    for (ms, delayed) in [(4_999, 1), (1, 0)] {
        test.tick(ms);
        let status = test.node.queue_report(queue).unwrap().status;
        assert_eq!((status.ready, status.delayed), (2 - delayed, delayed));
    }
}
