//! Applies changed policies to the existing queues and addresses of a namespace.
//!
//! A pass looks only at names that begin like the changed patterns, before or after the change. A
//! namespace has one pass at a time; all changes that arrive meanwhile share the next one. A change is
//! answered at the end of its pass.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Node;
use super::batch_context::BatchContext;
use crate::event::CommandAnswer;
use crate::id::{NamespaceId, SessionId, Token};
use crate::topology::{
    BindingTarget, BindingTargetName, TopologyAnswer, TopologyChange, TopologyFact,
};

/// The cost of one slice. A queue or address costs 1, and more if patterns need many steps for it.
const SLICE_COST_MAX: usize = 64;

#[derive(Default)]
pub(super) struct PolicyPasses {
    running: PolicyPass,
    /// The last object of the first prefix that the running pass has looked at.
    after: Option<BindingTargetName>,
    next: PolicyPass,
}

#[derive(Default)]
struct PolicyPass {
    prefixes: BTreeSet<Arc<str>>,
    answers: Vec<(SessionId, Token, TopologyAnswer)>,
}

impl PolicyPass {
    fn is_empty(&self) -> bool {
        self.prefixes.is_empty() && self.answers.is_empty()
    }

    /// Removes the first prefix, and those that begin with it.
    fn finish_prefix(&mut self) {
        let Some(done) = self.prefixes.pop_first() else {
            return;
        };
        let is_covered = |next: &Arc<str>| next.starts_with(&*done);
        while self.prefixes.first().is_some_and(is_covered) {
            self.prefixes.pop_first();
        }
    }
}

impl Node {
    /// Notes which names the policy of a fact matches. Call it before and after the fact is planned.
    pub(super) fn note_policy(&mut self, fact: &TopologyFact) {
        let (namespace, layer, name) = match fact {
            TopologyFact::PolicySet(spec) => (spec.namespace, spec.layer, &spec.name),
            TopologyFact::PolicyRemoved {
                namespace,
                layer,
                name,
            } => (*namespace, *layer, name),
            _ => return,
        };
        if let Some(prefix) = self.planned.scope(namespace).policy_prefix(layer, name) {
            let passes = self.deferred_work.policy_passes(namespace);
            passes.next.prefixes.insert(prefix);
        }
    }

    /// Sends the answer when the changes of policies that were decided so far are applied to all objects.
    /// Without an answer, applies all policies of the namespace.
    pub(super) fn apply_policies(
        &mut self,
        namespace: NamespaceId,
        answer: Option<(SessionId, Token, TopologyAnswer)>,
    ) {
        let next = &mut self.deferred_work.policy_passes(namespace).next;
        match answer {
            Some(answer) => next.answers.push(answer),
            None => _ = next.prefixes.insert(Arc::default()),
        }
    }

    /// Returns the cost, and the passes unless they are complete.
    pub(super) fn apply_policies_slice(
        &mut self,
        namespace: NamespaceId,
        mut passes: PolicyPasses,
        context: &mut BatchContext<'_>,
    ) -> (usize, Option<PolicyPasses>) {
        if passes.running.is_empty() {
            passes.running = std::mem::take(&mut passes.next);
        }
        let mut spent = 1;
        if let Some(prefix) = passes.running.prefixes.first() {
            let change = TopologyChange::ApplyPolicies {
                prefix: Arc::clone(prefix),
                after: passes.after.take(),
                cost_max: SLICE_COST_MAX,
            };
            let (cost, until) = match self.change(namespace, &change, context) {
                Ok(TopologyAnswer::PoliciesApplied { cost, until }) => (cost, until),
                Ok(other) => unreachable!("policies were applied, not {other:?}"),
                Err(refusal) => {
                    for (session, token, _) in std::mem::take(&mut passes.running).answers {
                        context.answer_when_applied(session, token, Err(refusal.clone()));
                    }
                    (SLICE_COST_MAX, None)
                }
            };
            spent += cost;
            passes.after = until.and_then(|target| self.planned_name(target));
            if passes.after.is_none() {
                passes.running.finish_prefix();
            }
        }
        if passes.running.prefixes.is_empty() {
            for (session, token, answer) in passes.running.answers.drain(..) {
                context.answer_when_applied(session, token, Ok(CommandAnswer::Topology(answer)));
            }
        }
        let is_complete = passes.running.is_empty() && passes.next.is_empty();
        (spent, (!is_complete).then_some(passes))
    }

    fn planned_name(&self, target: BindingTarget) -> Option<BindingTargetName> {
        Some(match target {
            BindingTarget::Queue(id) => {
                BindingTargetName::Queue(self.planned.queue_by_id(id)?.spec.name.clone())
            }
            BindingTarget::Address(id) => {
                BindingTargetName::Address(self.planned.address_by_id(id)?.spec.name.clone())
            }
        })
    }
}
