//! `troika definitions apply`: prints the plan, and says what became of it.

use std::path::PathBuf;

use api::definitions_plan::{
    self, ApplyOptions, ApplyOutcome, DefinitionsPlan, FieldChange, PlanAction, PlanStep,
};
use api::json::to_json;
use clap::Args;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use terminal::say::{complain, say};

use crate::ServerOptions;
use crate::failure::{CommandFailure, usage};
use crate::output::{count, print_json, shown_text};

/// The note of an import names this many objects.
const SURPLUS_NAMES_MAX: usize = 5;

#[derive(Args)]
pub struct ApplyArguments {
    /// A file in the format of an export; - for standard input
    file: PathBuf,
    /// The only virtual host of the file; its objects need not name it
    #[arg(long, value_name = "NAME")]
    vhost: Option<String>,
    /// Change nothing, and exit with 4 if the server differs from the file
    #[arg(long)]
    check: bool,
    /// Remove what the file lacks, in the virtual hosts that it names
    #[arg(long)]
    prune: bool,
    /// Also remove objects that have messages, and set limits that drop some
    #[arg(long)]
    discard_messages: bool,
    /// Apply the file although a part of it has no effect
    #[arg(long)]
    partial: bool,
}

pub(crate) fn apply(
    arguments: ApplyArguments,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    let options = ApplyOptions {
        check: arguments.check,
        prune: arguments.prune,
        discard_messages: arguments.discard_messages,
        partial: arguments.partial,
        ..ApplyOptions::default()
    };
    let (document, repeated) = crate::definitions::read(&arguments.file)?;
    match repeated {
        Some(note) if options.partial => complain(format_args!("warning: {}", note.reason)),
        Some(note) => return Err(usage(format!("{}; --partial accepts that", note.reason))),
        None => {}
    }
    // If the connection is lost during the execution, this plan is all that can be said.
    let trial = ApplyOptions {
        check: true,
        ..options
    };
    let mut plan = ask(arguments.vhost.clone(), document.clone(), trial, server)?;
    let mut lost = None;
    if plan.outcome == ApplyOutcome::Drift && !options.check {
        match ask(arguments.vhost, document, options, server) {
            Ok(executed) => plan = executed,
            Err(failure) => lost = Some(failure),
        }
    }
    if server.is_json() {
        print_json(&to_json(&plan));
    } else {
        plan.steps
            .iter()
            .for_each(|step| print_step(step, plan.outcome));
    }
    if let Some(mut failure) = lost {
        failure.text += "; any of these steps may have been made, and --check shows which are left";
        return Err(failure);
    }
    let counted = |is_wanted: fn(&PlanStep) -> bool| {
        plan.steps.iter().filter(|it| is_wanted(it)).count() as u64
    };
    let changes = count(counted(|it| it.action.is_change()), "change");
    let held = counted(|it| it.action == PlanAction::Hold);
    let text = match plan.outcome {
        ApplyOutcome::Unchanged | ApplyOutcome::Applied if server.is_json() => return Ok(()),
        ApplyOutcome::Unchanged => {
            say!("no changes: the server matches the file");
            return Ok(());
        }
        ApplyOutcome::Applied => {
            say!("applied {changes}");
            return Ok(());
        }
        ApplyOutcome::Drift => {
            let objects = count(counted(|it| it.action.is_change()) + held, "object");
            return Err(CommandFailure {
                text: format!("the server differs from the file in {objects}; nothing was changed"),
                exit_code: CommandFailure::DIFFERS,
            });
        }
        ApplyOutcome::Refused => match counted(|it| it.action == PlanAction::Refuse) {
            0 => "nothing was changed, because a part of the file has no effect; --partial accepts that".to_owned(),
            refused => format!("nothing was changed, because the plan refuses {}", count(refused, "object")),
        },
        ApplyOutcome::Incomplete => {
            let why = plan.failure.as_deref().map(shown_text).unwrap_or_else(|| {
                let held = count(held, "object");
                format!("{held} stayed for the sake of messages, which --discard-messages gives up")
            });
            format!("applied {} of {changes}; {why}", counted(|it| it.is_done))
        }
    };
    Err(text.into())
}

/// A profile uses the routes, which are open to more users than administrators.
fn ask(
    vhost: Option<String>,
    document: Value,
    options: ApplyOptions,
    server: &ServerOptions,
) -> Result<DefinitionsPlan, CommandFailure> {
    let Some(profile) = server.profile() else {
        let answer = server.ask(&definitions_plan::apply(vhost, document, options));
        return answer.map(DefinitionsPlan::of);
    };
    let place = vhost.map(|it| format!("/{}", utf8_percent_encode(&it, NON_ALPHANUMERIC)));
    let path = format!(
        "/troika/definitions{}/{}?prune={}&discard_messages={}&partial={}",
        place.unwrap_or_default(),
        if options.check { "plan" } else { "apply" },
        options.prune,
        options.discard_messages,
        options.partial
    );
    server.remote_server(&profile)?.post(&path, &document)
}

fn object_of(step: &PlanStep) -> String {
    let place = step.vhost.as_ref().map(|it| format!(" in \"{it}\""));
    shown_text(&match &*step.category {
        "definitions" => "a part of the file".to_owned(),
        category => format!("{category} \"{}\"{}", step.name, place.unwrap_or_default()),
    })
}

fn print_step(step: &PlanStep, outcome: ApplyOutcome) {
    let is_missed = outcome == ApplyOutcome::Incomplete && step.action.is_change() && !step.is_done;
    let mark = if is_missed { " (not done)" } else { "" };
    say!("{:<7}{}{mark}", step.action.name(), object_of(step));
    let text = |value: &Value| match value {
        Value::Null => "(none)".to_owned(),
        value => value.to_string(),
    };
    for FieldChange { field, old, new } in &step.fields {
        let values = match step.action {
            PlanAction::Create => text(new),
            PlanAction::Remove | PlanAction::Hold | PlanAction::Keep => text(old),
            PlanAction::Change | PlanAction::Ignore | PlanAction::Refuse => {
                format!("{} → {}", text(old), text(new))
            }
        };
        say!("         {}", shown_text(&format!("{field}: {values}")));
    }
    if !step.reason.is_empty() {
        say!("         # {}", shown_text(&step.reason));
    }
}

/// After an import, names what the file lacks. An older server has no plans.
pub(crate) fn name_surplus(vhost: Option<String>, document: Value, server: &ServerOptions) {
    let options = ApplyOptions {
        check: true,
        prune: true,
        discard_messages: true,
        partial: true,
        ..ApplyOptions::default()
    };
    let plan = ask(vhost, document, options, server).ok();
    let plan = plan.filter(|it| it.outcome == ApplyOutcome::Drift);
    let steps = plan.iter().flat_map(|it| &it.steps);
    let mut surplus = Vec::from_iter(steps.filter(|it| it.action == PlanAction::Remove));
    if surplus.is_empty() {
        return;
    }
    surplus.sort_by_key(|it| it.category != "users");
    let names = surplus
        .iter()
        .take(SURPLUS_NAMES_MAX)
        .map(|it| object_of(it));
    complain(format_args!(
        "note: an import removes nothing, and the file lacks {}, such as {}; `troika definitions apply --prune` \
         removes what a file lacks",
        count(surplus.len() as u64, "object"),
        Vec::from_iter(names).join(", ")
    ));
}
