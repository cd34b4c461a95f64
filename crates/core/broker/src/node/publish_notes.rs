//! Notes in the log how far the publishes of a [worker](crate::workers) were executed. A note is in the entry of its
//! messages, so the next lead knows exactly which of them the worker must send again.

use super::Node;
use super::batch_context::BatchContext;
use crate::command_batch::{BatchSlot, Command};
use crate::event::Event;
use crate::id::{SessionId, ShardId};
use crate::shard_state::WorkerFact;
use crate::workers::{PublishNotes, PublishNumbers, Unstored};

impl Node {
    /// For a publish with a copy for the log, outside of a transaction.
    #[inline(never)]
    pub(super) fn execute_numbered(
        &mut self,
        session: SessionId,
        publish: Command,
        numbers: &mut PublishNumbers,
        context: &mut BatchContext<'_>,
    ) {
        let Command::Publish { token, copies, .. } = publish else {
            unreachable!("only publishes are numbered");
        };
        let copy = copies[ShardId::LOG].expect("only such a publish is numbered");
        let refusal = self.refusal_of(&publish, &[], context);
        let may_hand_off = refusal.is_none() && copies[ShardId::VOLATILE].is_none();
        if self.drop_received(copy, numbers, context)
            || may_hand_off && self.try_hand_off((copy, token.is_some()), numbers, context)
        {
            numbers.last += 1;
            return;
        }
        self.note_logged_publish(context.writes[ShardId::LOG].head(copy));
        let earlier_events = context.effects.events.len();
        match refusal {
            Some(why) => self.refuse(session, publish, why, &mut Vec::new().into_iter(), context),
            None => self.execute(session, publish, context),
        }
        let mut events = context.effects.events[earlier_events..].iter();
        let is_refused = events.any(|it| matches!(it, Event::Done { result: Err(_), .. }));
        let writes = &context.writes[ShardId::LOG];
        let place = token.map(|token| (session, token, copy.slot));
        let unstored = match place {
            Some(_) if is_refused => Some(Unstored::Refused),
            Some(it) if writes.draft.unroutable.last() == Some(&it) => Some(Unstored::Unroutable),
            Some(_) | None => None,
        };
        numbers.last += 1;
        let mut notes = self.note_hand_offs(numbers.worker, context.effects);
        notes.extend(unstored.map(|it| (numbers.last, it)));
        add_notes(numbers, notes, context);
        self.take_facts(context);
    }

    /// For a publish with a copy for the log, in a transaction. It has no number, but must not overtake hand-offs.
    #[inline(never)]
    pub(super) fn note_transacted(
        &mut self,
        copy: BatchSlot,
        numbers: &PublishNumbers,
        context: &mut BatchContext<'_>,
    ) {
        self.note_logged_publish(context.writes[ShardId::LOG].head(copy));
        let notes = self.note_hand_offs(numbers.worker, context.effects);
        if !notes.is_empty() {
            add_notes(numbers, notes, context);
        }
    }
}

fn add_notes(numbers: &PublishNumbers, more: Vec<(u64, Unstored)>, context: &mut BatchContext<'_>) {
    let fact = context.writes[ShardId::LOG]
        .executed
        .get_or_insert_with(|| {
            Box::new(WorkerFact::Executed {
                worker: numbers.worker,
                notes: PublishNotes::default(),
                answered: numbers.answered,
            })
        });
    if let WorkerFact::Executed { notes, .. } = &mut **fact {
        notes.through = numbers.last;
        notes.unstored.extend(more);
    }
}
