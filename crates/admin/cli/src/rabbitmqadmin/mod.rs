//! `troika rabbitmqadmin`: both versions of RabbitMQ's tool for the HTTP API, as start scripts use them.
//!
//! - [`options`]: the command line and the configuration file.
//! - [`requests`]: the HTTP request of each command of version 1.
//! - [`commands_2`] and [`version_2`]: the same for version 2.
//! - [`listing`]: the formats of lists.
//!
//! Like the original, it logs in at the management port, so the user's permissions apply. Its exit code is 1 after
//! any error.
//!
//! Caveats: it shows no client certificate. A line that is valid in both versions, such as `list queues`, prints as in
//! version 1, unless it is non-interactive.

mod commands_2;
mod listing;
mod options;
mod requests;
mod version_2;

use std::ffi::OsStr;
use std::io::{self, Read};
use std::path::Path;
use std::process::ExitCode;

use api::definitions::{
    DefinitionNote, DefinitionOutcome, export_shortfall, lines_of, noticed_shortfall,
};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use config::private_file;
use serde_json::Value;
use terminal::say::{complain_plainly, say};
use ureq::Agent;
use ureq::http::Request;

use crate::remote::{basic_authorization, tls_config};
use options::AdminOptions;
use requests::AdminRequest;

pub const NAME: &str = "rabbitmqadmin";
/// Begins the error for a missing object.
const NOT_FOUND: &str = "Not found";

/// Whether the binary was called by the tool's name, through a link.
pub fn is_program(program: &OsStr) -> bool {
    Path::new(program).file_name().is_some_and(|it| it == NAME)
}

/// Runs a command line without the tool's name.
pub fn run(words: &[String]) -> ExitCode {
    match AdminOptions::parse(words).and_then(|options| execute(&options)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(text) => {
            complain_plainly(&format!("*** {text}"));
            ExitCode::FAILURE
        }
    }
}

fn execute(options: &AdminOptions) -> Result<(), String> {
    if let Some(command) = options.command_2 {
        return version_2::execute(command, options);
    }
    let words = Vec::from_iter(options.words.iter().map(String::as_str));
    let tell = |text: &str| {
        if !options.is_on("quiet") {
            say!("{text}");
        }
    };
    match words[..] {
        ["help", ..] => {
            let (first, second) = (requests::usage(), commands_2::usage());
            say!(
                "{}\n\nVersion 2:{second}\n\nVersion 1:\n{first}",
                options::USAGE
            );
        }
        ["show", "endpoint"] => say!("Using endpoint: {}/api", options.origin()),
        ["list", kind, ref columns @ ..] | ["show", kind @ "overview", ref columns @ ..] => {
            if kind == "users" {
                private_file::restrict_output();
            }
            let (request, columns) = requests::list(kind, columns, options)?;
            listing::print(&call(options, &request)?, &columns, options)?;
        }
        ["export", file] => {
            let text = call(options, &requests::definitions("GET", options))?;
            private_file::write(Path::new(file), &text)
                .map_err(|error| format!("{file}: {error}"))?;
            let document = serde_json::from_str(&text).unwrap_or_default();
            if let Some(text) = export_shortfall(&document).filter(|_| !options.is_on("partial")) {
                return Err(text);
            }
            let host = options.host();
            tell(&format!("Exported definitions for {host} to \"{file}\""));
        }
        ["import", file] => {
            let mut request = requests::definitions("POST", options);
            request.body = std::fs::read(file).map_err(|error| format!("{file}: {error}"))?;
            check_import(&call(options, &request)?, options)?;
            tell(&format!("Uploaded definitions from \"{file}\""));
        }
        ["publish", ref pairs @ ..] => {
            let answer = call(options, &publish(pairs, options)?)?;
            let answer: Value = serde_json::from_str(&answer).unwrap_or_default();
            tell(if answer["routed"] == true {
                "Message published"
            } else {
                "Message published but NOT routed"
            });
        }
        ["get", ref pairs @ ..] => {
            private_file::restrict_output();
            let request = requests::change("get", pairs, options)?;
            listing::print(&call(options, &request)?, &[], options)?;
        }
        [
            verb @ ("declare" | "delete" | "purge"),
            kind,
            ref pairs @ ..,
        ] => {
            let request = requests::change(&format!("{verb} {kind}"), pairs, options)?;
            call(options, &request)?;
            tell(&format!("{kind} {verb}d"));
        }
        _ => return Err(requests::unknown(&words[..words.len().min(2)].join(" "))),
    }
    Ok(())
}

/// The answer has the notes of the import, if there are any.
fn check_import(answer: &str, options: &AdminOptions) -> Result<(), String> {
    let answer: Value = serde_json::from_str(answer).unwrap_or_default();
    let notes: Option<Vec<DefinitionNote>> = serde_json::from_value(answer["notes"].clone())
        .map_err(|error| format!("the answer to the import cannot be read: {error}"))?;
    let notes = notes.unwrap_or_default();
    for line in lines_of(&notes, DefinitionOutcome::Approximated) {
        complain_plainly(&format!("Warning: {line}"));
    }
    noticed_shortfall(&notes)
        .filter(|_| !options.is_on("partial"))
        .map_or(Ok(()), Err)
}

/// Without a payload among the arguments, the standard input is the body.
fn publish(pairs: &[&str], options: &AdminOptions) -> Result<AdminRequest, String> {
    let request = requests::change("publish", pairs, options)?;
    if pairs.iter().any(|pair| pair.starts_with("payload=")) {
        return Ok(request);
    }
    let mut body = Vec::new();
    let read = io::stdin().read_to_end(&mut body);
    read.map_err(|error| format!("cannot read the standard input: {error}"))?;
    let payload = format!("payload={}", BASE64.encode(body));
    let mut all = pairs.to_vec();
    all.extend([payload.as_str(), "payload_encoding=base64"]);
    requests::change("publish", &all, options)
}

/// Returns the body of a successful answer.
fn call(options: &AdminOptions, request: &AdminRequest) -> Result<String, String> {
    let (origin, path) = (options.origin(), &request.path);
    let mut agent = Agent::config_builder();
    if origin.starts_with("https:") {
        let authorities = options.value("ca_certificate_bundle_path").map(Path::new);
        agent = agent.tls_config(tls_config(authorities, None).map_err(|it| it.text)?);
    }
    let agent = agent
        .http_status_as_error(false)
        .max_redirects(0)
        // The original ignores the variables for a proxy, which Docker may set in every container.
        .proxy(None)
        .timeout_global(Some(options.timeout()?))
        .build()
        .new_agent();
    let (user, password) = options.login();
    let head = Request::builder()
        .method(request.method)
        .uri(format!("{origin}/api{path}"))
        .header("authorization", basic_authorization(user, password))
        .header("content-type", "application/json");
    let response = match request.body.as_slice() {
        [] => head.body(()).map(|sent| agent.run(sent)),
        body => head.body(body).map(|sent| agent.run(sent)),
    };
    let response = response
        .map_err(|error| format!("{origin} is no address: {error}"))?
        .map_err(|error| format!("Could not connect to {origin}: {error}"))?;
    let status = response.status().as_u16();
    let mut text = String::new();
    let read = response.into_body().into_reader().read_to_string(&mut text);
    read.map_err(|error| format!("{origin} has not completed its answer: {error}"))?;
    if (200..300).contains(&status) {
        return Ok(text);
    }
    let answer: Value = serde_json::from_str(&text).unwrap_or_default();
    Err(match (status, answer["reason"].as_str()) {
        (401, _) => format!("Access refused: /api{path}"),
        (404, _) => format!("{NOT_FOUND}: /api{path}"),
        (_, Some(reason)) => reason.to_owned(),
        (_, None) => match answer.get("reason") {
            Some(reason) => format!("Received response {status} for path /api{path}: {reason}"),
            None => format!("Received response {status} for path /api{path}"),
        },
    })
}
