//! The import of definitions, and its preview.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::definitions_plan::FieldChange;
use crate::field;
use crate::ignored::quoted_key;
use crate::question::Question;
use crate::rabbitmq::RabbitDefinitions;
use crate::repeated_key;
use crate::request::ControlRequest;

/// The field of an export that names the entries of `activemq.authorization`.
pub const AUTHORIZATION_FIELD: &str = field!(RabbitDefinitions, activemq_authorization);
/// Follows the notes about objects that [differ](DefinitionNote::differs).
pub const APPLY_HINT: &str =
    "an import changes no queue, exchange or topic that exists; `troika definitions apply` does";
/// A message names this many of those entries.
const NAMED_ENTRIES_MAX: usize = 10;

/// What an import does with an object, unless it exists as defined already.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DefinitionNote {
    pub outcome: DefinitionOutcome,
    /// The field of the definitions that has the object, such as `queues`; `definitions` for the
    /// document itself.
    pub category: String,
    pub vhost: Option<String>,
    pub name: String,
    /// The old and new values of a changed object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<FieldChange>,
    /// Why it is approximated or refused.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// RabbitMQ's import would use what is left out, and an application could tell.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_noticed: bool,
    /// A queue, exchange or topic of this name exists with other values, and stays as it is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub differs: bool,
}

/// Only a preview names the objects that are created or changed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DefinitionOutcome {
    Created,
    Changed,
    /// The object exists, but a part of its definition has no effect.
    Approximated,
    Refused,
}

impl DefinitionOutcome {
    pub fn name(self) -> &'static str {
        match self {
            DefinitionOutcome::Created => "created",
            DefinitionOutcome::Changed => "changed",
            DefinitionOutcome::Approximated => "approximated",
            DefinitionOutcome::Refused => "refused",
        }
    }
}

/// The result of an import.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImportTotals {
    /// The number of objects that exist as defined, by category.
    pub kept: BTreeMap<String, usize>,
}

/// An import with the notes about its objects.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ApproximatedImport {
    /// The number of objects that exist as defined, by category.
    pub kept: BTreeMap<String, usize>,
    pub notes: Vec<DefinitionNote>,
}

/// What an import would do.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ImportPreview {
    /// The number of objects that would exist as defined, by category.
    pub kept: BTreeMap<String, usize>,
    /// The number of objects by outcome, with those that are not listed.
    pub counts: BTreeMap<String, usize>,
    /// Those that need attention come first.
    pub objects: Vec<DefinitionNote>,
}

/// A note if the text of a document repeats a key. Its parsed value does not show that.
pub fn repeated_key(text: &[u8]) -> Option<DefinitionNote> {
    let key = quoted_key(&repeated_key::find(text)?);
    Some(DefinitionNote {
        outcome: DefinitionOutcome::Approximated,
        category: "definitions".to_owned(),
        vhost: None,
        name: String::new(),
        fields: Vec::new(),
        reason: format!("key {key} is repeated in one object: only its last value is used"),
        is_noticed: false,
        differs: false,
    })
}

/// With a `vhost`, nothing outside of it is changed.
pub fn import(vhost: Option<String>, definitions: Value) -> Question<DefinitionNote, ImportTotals> {
    Question::new(ControlRequest::ImportDefinitions { vhost, definitions })
}

pub fn preview(
    vhost: Option<String>,
    definitions: Value,
) -> Question<DefinitionNote, ImportTotals> {
    Question::new(ControlRequest::PreviewDefinitions { vhost, definitions })
}

/// Why one of RabbitMQ's tools fails after an import. Their scripts rely on success if RabbitMQ ignores a part, too.
pub fn noticed_shortfall(notes: &[DefinitionNote]) -> Option<String> {
    let noticed = notes.iter().filter(|note| note.is_noticed).count();
    (noticed > 0).then(|| {
        format!(
            "objects that are not as RabbitMQ would import them: {noticed}; --partial accepts that"
        )
    })
}

/// Why a command fails after it has written this export.
pub fn export_shortfall(document: &Value) -> Option<String> {
    let omitted = document[field!(RabbitDefinitions, omitted_secret_keys)].as_array();
    let keys = omitted.map(|omitted| {
        let users = omitted.iter().filter_map(|it| it["user"].as_str());
        format!(
            "the export lacks the secret keys of the users {}; `troika backup` has them\n",
            Vec::from_iter(users.map(quoted_key)).join(", ")
        )
    });
    let entries = lacking_authorization(document, &Value::Null).map(|entries| {
        format!("the export only names {entries}; the settings of its target need the same\n")
    });
    let lacking = String::from_iter(keys.into_iter().chain(entries));
    (!lacking.is_empty()).then(|| lacking + "--partial accepts the export as it is")
}

/// Names the entries that narrow the users of a document, unless `own`, the field of the target, has the same.
pub fn lacking_authorization(document: &Value, own: &Value) -> Option<String> {
    let entries = document.get(AUTHORIZATION_FIELD);
    let entries = entries.filter(|it| !it.is_null() && *it != own)?;
    let lines = entries.as_array().into_iter().flatten();
    let mut lines = Vec::from_iter(lines.filter_map(Value::as_str));
    if lines.len() > NAMED_ENTRIES_MAX {
        lines.truncate(NAMED_ENTRIES_MAX);
        lines.push("…");
    }
    let lines = lines.join("; ").replace(char::is_control, " ");
    Some(format!(
        "the entries of activemq.authorization, which narrow the users' rights [{lines}]"
    ))
}

/// A line for each object with this outcome. For RabbitMQ's tools.
pub fn lines_of(notes: &[DefinitionNote], outcome: DefinitionOutcome) -> Vec<String> {
    let notes = notes.iter().filter(|note| note.outcome == outcome);
    let line = |note: &DefinitionNote| {
        let hint = note.differs.then(|| format!("; {APPLY_HINT}"));
        let hint = hint.unwrap_or_default();
        format!("{} {}: {}{hint}", note.category, note.name, note.reason)
    };
    notes.map(line).collect()
}
