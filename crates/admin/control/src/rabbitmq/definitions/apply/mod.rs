//! Makes the server match a document.
//!
//! ```text
//! document ─▶ DefinedFile ─▶ Draft ─▶ steps ─▶ execute
//!                  topology ──┘   └── Contents
//! ```
//!
//! A [`Draft`] makes the changes of an import on a copy of the topology, and compares the exports before and after. So
//! a plan covers whatever an export has, and two spellings of one value are no difference. [`in_place`] adds the
//! changes that an import leaves out, [`prune`] the removals, and [`Applicant`] the rights. The plan is a function of
//! the file, the topology and the [`Contents`] of its objects.
//!
//! Invariants:
//! - A plan with a refusal changes nothing, and an object without a step gets no entry in the log.
//! - All that is created exists before anything is changed in place, and that before anything is removed.
//! - The broker checks again that a queue or an address is empty, in the step that deletes it.
//!
//! Caveats: the steps are no transaction. Only its record names the destination of a message that its sender has
//! delayed, so one that is sent during the execution does not keep that destination.

mod applicant;
mod contents;
mod draft;
mod file;
mod in_place;
mod prune;
pub(super) mod snapshot;
#[cfg(test)]
mod tests;

use api::definitions_plan::{ApplyOptions, ApplyOutcome, DefinitionsPlan, PlanAction};
use broker::command_batch::Command;
use broker::event::Event;
use broker::id::Token;
use broker::refusal::Refusal;
use server::mailbox::ControlHandle;
use server::mailbox::session::{ControlSession, WORDS};
use server::setup::default_logins::after_command;

use self::applicant::Applicant;
use self::contents::Contents;
use self::draft::{Draft, Planner, Step, StepWork};
use self::file::DefinedFile;
use super::import::{CHANGES_MAX, Definitions};
use crate::error::ControlError;

pub(crate) fn run(
    handle: &ControlHandle,
    definitions: &Definitions<'_>,
    options: ApplyOptions,
) -> Result<DefinitionsPlan, ControlError> {
    let file = DefinedFile::read(definitions);
    if options.prune && file.pruned.is_empty() {
        let text = "the file names no virtual host, so there is none to prune";
        return Err(ControlError::Invalid(text.to_owned()));
    }
    let _alone = (!options.check).then(|| handle.lock_rewriting());
    let topology = handle.topology()?;
    let applicant = Applicant::of(handle, &topology);
    applicant.check_admission(&file, &topology)?;
    let planner = Planner {
        definitions,
        applicant,
        options,
    };
    let draft = Draft::new(&planner, file, &topology);
    let contents = match options.discard_messages {
        true => Contents::default(),
        false => Contents::read(handle, &draft)?,
    };
    let mut steps = draft.finish(&contents);
    let (mut outcome, mut failure) = (judge(&steps, options), None);
    if outcome == ApplyOutcome::Drift && !options.check {
        let executed = after_command(handle, || execute(handle, &planner, &mut steps));
        failure = executed.err().map(ControlError::into_text);
        let is_held = steps.iter().any(|it| it.shown.action == PlanAction::Hold);
        outcome = match failure.is_some() || is_held {
            true => ApplyOutcome::Incomplete,
            false => ApplyOutcome::Applied,
        };
        let done = steps.iter().filter(|it| it.shown.is_done).count();
        tracing::info!(done, ?outcome, "definitions were applied");
    }
    let steps = steps.into_iter().map(|it| it.shown).collect();
    Ok(DefinitionsPlan {
        outcome,
        failure,
        steps,
    })
}

/// The outcome of a check.
fn judge(steps: &[Step], options: ApplyOptions) -> ApplyOutcome {
    let has = |action| steps.iter().any(|it| it.shown.action == action);
    if has(PlanAction::Refuse) || (has(PlanAction::Ignore) && !options.partial) {
        ApplyOutcome::Refused
    } else if has(PlanAction::Hold) || steps.iter().any(|it| it.work.is_some()) {
        ApplyOutcome::Drift
    } else {
        ApplyOutcome::Unchanged
    }
}

/// Stops after the first slice in which a step fails, because later steps rely on earlier ones.
fn execute(
    handle: &ControlHandle,
    planner: &Planner<'_>,
    steps: &mut [Step],
) -> Result<(), ControlError> {
    let is_alike =
        |a: &Step, b: &Step| a.key.category == b.key.category && a.shown.action == b.shown.action;
    let runs = steps
        .chunk_by_mut(is_alike)
        .filter(|run| run[0].work.is_some());
    for slice in runs.flat_map(|run| run.chunks_mut(CHANGES_MAX)) {
        execute_slice(handle, planner, slice)?;
        if slice[0].key.category == "users" {
            crate::users::confine(handle, slice.iter().map(|it| &*it.key.name))?;
        }
    }
    Ok(())
}

fn execute_slice(
    handle: &ControlHandle,
    planner: &Planner<'_>,
    steps: &mut [Step],
) -> Result<(), ControlError> {
    let failed = |step: &Step, reason: &str| {
        ControlError::Refused(format!(
            "{} \"{}\": {reason}",
            step.key.category, step.key.name
        ))
    };
    // The ids in the draft were only predicted.
    let topology = handle.topology()?;
    let mut commands = Vec::new();
    for (number, step) in (0..).zip(steps.iter_mut()) {
        let change = match &step.work {
            Some(StepWork::Define(object)) => planner
                .change(&topology, object)
                .and_then(|it| it.permitted()),
            Some(StepWork::Remove(namespace, change)) => Ok(Some((*namespace, change.clone()))),
            None => continue,
        };
        let Some((namespace, change)) = change.map_err(|reason| failed(step, &reason))? else {
            step.shown.is_done = true;
            continue;
        };
        let creator = planner
            .applicant
            .creator(topology.scope(namespace), &change);
        commands.push(Command::change(Token(number), namespace, change).created_by(creator));
    }
    let answers = ControlSession::open(handle)?
        .run(commands)
        .map_err(|ended| {
            failed(
                &steps[0],
                &format!("{ended}, so this and the next changes of its kind may have been made"),
            )
        })?;
    let mut failure = None;
    for answer in answers {
        let Event::Done { token, result, .. } = answer else {
            unreachable!("{answer:?} answers no change");
        };
        let step = &mut steps[token.0 as usize];
        step.shown.reason = match result {
            Ok(_) => {
                step.shown.is_done = true;
                continue;
            }
            Err(Refusal::NotEmpty { .. }) => {
                "a message has arrived since the plan was made".to_owned()
            }
            Err(refusal) => refusal.text(&WORDS),
        };
        failure.get_or_insert_with(|| failed(step, &step.shown.reason));
    }
    failure.map_or(Ok(()), Err)
}
