//! The plan that makes a server match definitions, and what became of it.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::question::{Question, TypedAnswer};
use crate::request::ControlRequest;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ApplyOptions {
    /// Nothing is changed.
    pub check: bool,
    /// Removes what the definitions lack, in their virtual hosts.
    pub prune: bool,
    /// Also makes the changes that lose messages.
    pub discard_messages: bool,
    /// Accepts that a part of the definitions has no effect.
    pub partial: bool,
    /// Refuses each change of an operator policy, for `http.disabled`.
    pub protects_operator_policies: bool,
}

/// What differs between definitions and the server.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DefinitionsPlan {
    pub outcome: ApplyOutcome,
    /// Why the execution has stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The changes are in the order of their execution.
    pub steps: Vec<PlanStep>,
}

/// With `drift`, which only a check has, and with `refused`, nothing was changed. With `incomplete`, an object is held
/// or the execution has stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ApplyOutcome {
    Unchanged,
    Drift,
    Applied,
    Refused,
    Incomplete,
}

/// What a plan does with one object.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PlanStep {
    pub action: PlanAction,
    /// The field of the definitions that has the object, such as `queues`; `definitions` for the document itself.
    pub category: String,
    pub vhost: Option<String>,
    pub name: String,
    pub fields: Vec<FieldChange>,
    /// Why the object is not as defined, or what the change means for clients. In English.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The server has confirmed the change.
    pub is_done: bool,
}

/// `hold` is a removal that would lose messages. `keep` is one that pruning never makes, and no drift. `ignore` is a
/// part of the definitions without effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum PlanAction {
    Create,
    Change,
    Remove,
    Hold,
    Keep,
    Ignore,
    Refuse,
}

impl PlanAction {
    pub fn name(self) -> &'static str {
        match self {
            PlanAction::Create => "create",
            PlanAction::Change => "change",
            PlanAction::Remove => "remove",
            PlanAction::Hold => "hold",
            PlanAction::Keep => "keep",
            PlanAction::Ignore => "ignore",
            PlanAction::Refuse => "refuse",
        }
    }

    /// Whether the execution changes the object.
    pub fn is_change(self) -> bool {
        matches!(
            self,
            PlanAction::Create | PlanAction::Change | PlanAction::Remove
        )
    }
}

/// A value that is not set is null, and a secret is `****`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FieldChange {
    /// Such as `arguments.x-message-ttl`.
    pub field: String,
    pub old: Value,
    pub new: Value,
}

impl DefinitionsPlan {
    /// The steps are the rows of the answer, because they can be longer than a line.
    pub fn of(answer: TypedAnswer<PlanStep, DefinitionsPlan>) -> DefinitionsPlan {
        DefinitionsPlan {
            steps: answer.rows,
            ..answer.result
        }
    }
}

pub fn apply(
    vhost: Option<String>,
    definitions: Value,
    options: ApplyOptions,
) -> Question<PlanStep, DefinitionsPlan> {
    Question::new(ControlRequest::ApplyDefinitions {
        vhost,
        definitions,
        options,
    })
}
