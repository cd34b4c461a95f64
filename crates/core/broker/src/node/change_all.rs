//! Executes the commands that have several changes of the topology.
//!
//! `ChangeAll` makes all or none: they are planned on a snapshot first, and their facts share a log entry. A
//! [series](crate::declaration_series) makes one after the other, until one is refused.

use std::sync::Arc;

use super::Node;
use super::batch_context::BatchContext;
use super::change_reports::is_temporary;
use crate::declaration_series::{SeriesOutcome, SeriesStep};
use crate::event::{CommandAnswer, QueueStatus, ReportedAction, ReportedChange};
use crate::id::{NamespaceId, SessionId, Token};
use crate::refusal::Refusal;
use crate::topology::{TopologyAnswer, TopologyChange, TopologyFact};

const CHANGES_MAX: usize = 4096;
/// The encoded facts of all changes.
const FACTS_BYTES_MAX: usize = 8 << 20;

/// The changes that were planned so far. After a refusal, the last report is that of the refused one.
#[derive(Default)]
struct PlannedChanges {
    facts: Vec<TopologyFact>,
    answers: Vec<TopologyAnswer>,
    reports: Vec<ReportedChange>,
}

impl Node {
    pub(super) fn change_all(
        &mut self,
        (session, token): (SessionId, Token),
        namespace: NamespaceId,
        changes: Vec<TopologyChange>,
        creator: Option<Arc<str>>,
        cx: &mut BatchContext<'_>,
    ) {
        let mut planned = PlannedChanges::default();
        let author = self.author(session, namespace, creator);
        let result = self
            .plan_all(session, namespace, changes, &mut planned)
            .and_then(|()| self.admit_facts(&author, &planned.facts));
        if let Err(refusal) = result {
            let refused = planned.reports.pop().map(|report| ReportedChange {
                messages: 0,
                result: Err(refusal.clone()),
                ..report
            });
            cx.effects.changes.extend(refused);
            return cx.answer_when_applied(session, token, Err(refusal));
        }
        let start = cx.log_draft().facts.len();
        self.log_facts(planned.facts, Some(&author), cx);
        for (report, answer) in planned.reports.iter().zip(&planned.answers) {
            if let ReportedAction::Change(change) = &report.action {
                self.log_sequel(namespace, change, cx);
            }
            if let TopologyAnswer::QueueDeclared { id, .. } = answer {
                self.watch_idle(*id, cx.now);
            }
            self.copy_history(None, *answer);
        }
        cx.log_draft().keep_together(start);
        cx.effects.changes.append(&mut planned.reports);
        cx.answer_when_applied(session, token, Ok(CommandAnswer::Changes(planned.answers)));
    }

    pub(super) fn declare_series(
        &mut self,
        (session, token): (SessionId, Token),
        namespace: NamespaceId,
        steps: Vec<SeriesStep>,
        creator: Option<Arc<str>>,
        cx: &mut BatchContext<'_>,
    ) {
        let mut outcome = SeriesOutcome::default();
        for step in steps {
            let result = match step {
                SeriesStep::Status(queue) => self.status_as_use(queue, cx.now),
                SeriesStep::Change(change) => self
                    .decide_change(session, namespace, change, None, creator.clone(), cx)
                    .map(|answer| self.status_after(answer, cx)),
            };
            match result {
                Ok(status) => outcome.executed.push(status),
                Err(refusal) => {
                    outcome.refusal = Some(refusal);
                    break;
                }
            }
        }
        let answer = CommandAnswer::Series(Box::new(outcome));
        cx.answer_when_applied(session, token, Ok(answer));
    }

    fn status_after(&mut self, answer: TopologyAnswer, cx: &BatchContext<'_>) -> QueueStatus {
        self.copy_history(None, answer);
        match answer {
            // The shard does not have a queue whose creation is only decided.
            TopologyAnswer::QueueDeclared { id, created: false } => {
                self.status_as_use(id, cx.now).unwrap_or_default()
            }
            _ => QueueStatus::default(),
        }
    }

    fn plan_all(
        &self,
        session: SessionId,
        namespace: NamespaceId,
        changes: Vec<TopologyChange>,
        planned: &mut PlannedChanges,
    ) -> Result<(), Refusal> {
        if changes.len() > CHANGES_MAX {
            let (limit, max) = ("changes in one command", CHANGES_MAX as u64);
            return Err(Refusal::LimitReached { limit, max });
        }
        let (mut draft, mut encoded) = (self.planned.clone(), Vec::new());
        for change in changes {
            let names = draft.scope(namespace);
            let plan = match is_combinable(&change) {
                true => names.plan(&change),
                false => Err(Refusal::NotStorable {
                    part: "combination of changes",
                }),
            };
            let deleted = match &change {
                TopologyChange::DeleteQueue { name } => names.queue(name),
                _ => None,
            };
            planned.reports.push(ReportedChange {
                session: Some(session),
                namespace,
                is_temporary: is_temporary(names, &change),
                messages: deleted.map_or(0, |it| self.status_for_deletion(it.id).lost_with_queue()),
                action: ReportedAction::Change(change),
                replaced_user: None,
                result: Ok(()),
            });
            let plan = plan?;
            for fact in &plan.facts {
                fact.encode(&mut encoded);
                draft.apply(fact);
            }
            if encoded.len() > FACTS_BYTES_MAX {
                let (limit, max) = (
                    "MB of changes in one command",
                    (FACTS_BYTES_MAX >> 20) as u64,
                );
                return Err(Refusal::LimitReached { limit, max });
            }
            planned.facts.extend(plan.facts);
            planned.answers.push(plan.answer);
        }
        Ok(())
    }
}

/// Other changes continue after their log entry, or need reports of their own.
fn is_combinable(change: &TopologyChange) -> bool {
    matches!(
        change,
        TopologyChange::DeclareQueue(_)
            | TopologyChange::ConfigureQueue(_)
            | TopologyChange::DeleteQueue { .. }
            | TopologyChange::DeclareAddress(_)
            | TopologyChange::DeleteAddress { .. }
            | TopologyChange::Bind { .. }
            | TopologyChange::Unbind { .. }
    )
}
