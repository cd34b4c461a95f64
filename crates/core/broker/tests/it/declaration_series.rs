//! Several declarations in one command.

use broker::command_batch::Command;
use broker::declaration_series::SeriesStep;
use broker::event::CommandAnswer;
use broker::id::SessionId;
use broker::refusal::Refusal;
use broker::topology::{QueueSpec, TopologyChange};

use super::test_node::{TestNode, queue};

const S: SessionId = SessionId(1);

fn declare(spec: QueueSpec) -> SeriesStep {
    SeriesStep::Change(Box::new(TopologyChange::DeclareQueue(spec)))
}

#[test]
fn a_series_keeps_what_precedes_its_first_refusal_and_can_be_repeated() {
    let mut test = TestNode::new();
    let full = test.fill_queue(S, queue("full"), 3, "m");
    let different = QueueSpec {
        auto_delete: true,
        ..queue("first")
    };
    let steps = vec![
        declare(queue("first")),
        SeriesStep::Status(full),
        declare(queue("full")),
        declare(queue("second")),
        declare(different),
        declare(queue("never")),
    ];
    for new_entries in [1, 0] {
        let (namespace, steps, before) = (test.namespace, steps.clone(), test.entries.len());
        let answer = test.done(S, |token| Command::DeclareSeries {
            token,
            namespace,
            steps,
            creator: None,
        });
        let Some(Ok(CommandAnswer::Series(outcome))) = answer else {
            panic!("{answer:?}");
        };
        let ready = Vec::from_iter(outcome.executed.iter().map(|it| it.ready));
        assert_eq!(ready, [0, 3, 3, 0]);
        assert!(matches!(
            outcome.refusal,
            Some(Refusal::Inequivalent { .. })
        ));
        assert_eq!(test.entries.len() - before, new_entries);
        let names = test.node.topology().scope(namespace);
        assert!(names.queue("second").is_some() && names.queue("never").is_none());
    }
    test.compare_with_replay();
}
