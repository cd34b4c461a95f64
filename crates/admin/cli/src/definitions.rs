//! `troika definitions`: take users, virtual hosts, policies and declared objects to another broker.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, stdin};
use std::path::{Path, PathBuf};

use api::definitions::{self, ApproximatedImport, DefinitionNote, DefinitionOutcome};
use api::fields;
use api::json::to_json;
use api::request::ControlRequest;
use clap::Subcommand;
use serde_json::Value;
use terminal::say::{complain, say};
use terminal::table::{row, table_below};

use super::output::{OutputFormat, count, print_json, shown};
use super::{ServerOptions, list};
use crate::definitions_plan::{self, ApplyArguments};
use crate::failure::CommandFailure;

/// Export, import or apply definitions, in RabbitMQ's JSON format
#[derive(Subcommand)]
pub enum DefinitionsVerb {
    /// Print users, virtual hosts, policies, queues, exchanges, bindings, topics and groups
    ///
    /// Fails afterwards if users have secret keys from a command or a plain_acl.yml, which no export has.
    Export {
        /// Export one virtual host, for import into another
        #[arg(long, value_name = "NAME")]
        vhost: Option<String>,
        /// Succeed although the export lacks secret keys, or only names the entries of activemq.authorization
        #[arg(long)]
        partial: bool,
    },
    /// Create what a file contains; existing queues, exchanges, bindings and topics stay as they are
    ///
    /// Fails if the server refuses an object or uses only a part of it, and lists those. The others are created.
    Import {
        /// A file from Troika, RabbitMQ or `mqadmin exportMetadata`; - for standard input
        file: PathBuf,
        /// Where to put the objects of a single virtual host
        #[arg(long, value_name = "NAME")]
        vhost: Option<String>,
        /// Only print what would be created, changed or refused
        #[arg(long)]
        dry_run: bool,
        /// Succeed although a part of the file has no effect
        #[arg(long)]
        partial: bool,
    },
    /// Make the server match a file: print the plan with old and new values, and apply it
    ///
    /// Arguments change in place where a policy could change them. If any object is refused, nothing is changed.
    Apply(ApplyArguments),
}

const NOTE_COLUMNS: [&str; 5] = fields!(DefinitionNote: outcome, category, vhost, name, reason);

pub fn definitions(verb: DefinitionsVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        DefinitionsVerb::Apply(arguments) => definitions_plan::apply(arguments, server)?,
        DefinitionsVerb::Export { vhost, partial } => {
            config::private_file::restrict_output();
            let (rows, document) = server.call(&ControlRequest::ExportDefinitions { vhost })?;
            let document = join_definitions(document, rows);
            print_json(&document);
            if let Some(text) = definitions::export_shortfall(&document).filter(|_| !partial) {
                return Err(text.into());
            }
        }
        DefinitionsVerb::Import {
            file,
            vhost,
            dry_run,
            partial,
        } => {
            let (mut definitions, repeated) = read(&file)?;
            if let Some(fields) = definitions.as_object_mut().filter(|_| partial) {
                fields.remove(definitions::AUTHORIZATION_FIELD);
            }
            let remarks = api::older_rabbitmq::remarks(&definitions);
            let question = match dry_run {
                true => definitions::preview(vhost.clone(), definitions.clone()),
                false => definitions::import(vhost.clone(), definitions.clone()),
            };
            let answer = server.ask(&question)?;
            let (kept, mut notes) = (answer.result.kept, answer.rows);
            notes.extend(repeated);
            if server.format() == OutputFormat::Json {
                let notes = notes.clone();
                print_json(&to_json(&ApproximatedImport { kept, notes }));
                remarks.iter().for_each(|it| complain(format_args!("{it}")));
            } else {
                print_import(&kept, &notes);
                remarks.iter().for_each(|it| say!("{it}"));
            }
            if notes.iter().any(|note| note.differs) {
                complain(format_args!("note: {}", definitions::APPLY_HINT));
            }
            definitions_plan::name_surplus(vhost, definitions, server);
            check_refused(&notes)?;
            if !partial {
                let checked = check_none(&notes, DefinitionOutcome::Approximated);
                checked.map_err(|text| {
                    format!("{text}\nthe rest is as defined; --partial accepts that")
                })?;
            }
        }
    }
    Ok(())
}

/// Leaves out the refused objects, which [`check_refused`] lists.
pub fn print_import(kept: &BTreeMap<String, usize>, notes: &[DefinitionNote]) {
    for (category, count) in kept {
        say!("{category}: {count} as defined");
    }
    let mut lines = vec![row(&NOTE_COLUMNS)];
    let others = notes.iter().filter(|note| !is_refused(note));
    lines.extend(others.map(|note| list::cells(&to_json(note), &NOTE_COLUMNS)));
    table_below(&lines);
}

fn is_refused(note: &DefinitionNote) -> bool {
    note.outcome == DefinitionOutcome::Refused
}

/// Fails with a line for each object that the server has refused.
pub fn check_refused(notes: &[DefinitionNote]) -> Result<(), String> {
    check_none(notes, DefinitionOutcome::Refused)
}

fn check_none(notes: &[DefinitionNote], outcome: DefinitionOutcome) -> Result<(), String> {
    let found = notes.iter().filter(|note| note.outcome == outcome);
    let lines = Vec::from_iter(found.map(|note| format!("\n  {}", line_of(note))));
    match lines.len() as u64 {
        0 => Ok(()),
        objects => Err(format!(
            "{} {}:{}",
            outcome.name(),
            count(objects, "object"),
            lines.concat()
        )),
    }
}

pub fn line_of(note: &DefinitionNote) -> String {
    let text = |text: &str| shown(&text.into());
    let vhost = note.vhost.as_deref();
    let vhost = vhost.map_or_else(String::new, |vhost| format!(" in {}", text(vhost)));
    let [category, name, reason] = [&*note.category, &note.name, &note.reason].map(text);
    format!("{category} \"{name}\"{vhost}: {reason}")
}

/// The document, and a note if it repeats a key.
pub(crate) fn read(file: &Path) -> Result<(Value, Option<DefinitionNote>), String> {
    let text = match file == Path::new("-") {
        false => fs::read(file),
        true => {
            let mut text = Vec::new();
            stdin().read_to_end(&mut text).map(|_| text)
        }
    };
    let unusable =
        |error: &dyn std::fmt::Display| format!("cannot read {}: {error}", file.display());
    let text = text.and_then(|bytes| config::text_file::decode(&bytes));
    let text = text.map_err(|error| unusable(&error))?;
    let document = serde_json::from_str(&text).map_err(|error| unusable(&error))?;
    Ok((document, definitions::repeated_key(text.as_bytes())))
}

/// Puts the objects of an export, each as `{CATEGORY: OBJECT}`, into the document.
pub fn join_definitions(mut document: Value, objects: Vec<Value>) -> Value {
    for object in objects {
        let Value::Object(object) = object else {
            continue;
        };
        for (category, object) in object {
            if let Value::Array(objects) = &mut document[category] {
                objects.push(object);
            }
        }
    }
    document
}
