//! Import and export of definitions.

use std::collections::BTreeMap;

use api::definitions::{
    self, ApproximatedImport, DefinitionNote, DefinitionOutcome, ImportPreview, lines_of,
};
use api::definitions_plan::{self, ApplyOptions, ApplyOutcome, DefinitionsPlan};
use api::question::TypedAnswer;
use api::rabbitmq::RabbitDefinitions;
use axum::http::StatusCode;
use control::rabbitmq::definitions::authorization;
use control::rabbitmq::definitions::export::Export;
use serde_json::Value;

use super::answer_writer::AnswerWriter;
use super::body;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// More objects of a preview are only counted.
const PREVIEWED_MAX: usize = 1000;

pub(super) fn export(request: &ApiRequest) -> ApiResult<RabbitDefinitions> {
    let version = &request.node.control.rabbitmq_version;
    let find = |vhost| {
        (request.topology.namespace(vhost)).ok_or_else(|| ApiError::bad_request("vhost_not_found"))
    };
    let only = request.head.path("vhost").map(find).transpose()?;
    let entries = authorization::in_effect(&request.node.control.handle)?;
    let head = match request.query("download") {
        Some(name) => ApiReply::json_head().download(name),
        None => ApiReply::json_head(),
    };
    let mut text = AnswerWriter::new(request, head).advising("run `troika definitions export`");
    let export = Export::new(&request.topology, only, version);
    let fields = export.with_authorization(entries).fields();
    for (at, (name, value, objects)) in fields.enumerate() {
        text.put(if at == 0 { b"{" } else { b"," })?;
        text.put_json(&name)?;
        text.put(b":")?;
        if !value.is_array() {
            text.put_json(&value)?;
            continue;
        }
        text.put(b"[")?;
        for (at, object) in objects.enumerate() {
            if at > 0 {
                text.put(b",")?;
            }
            text.put_json(&object)?;
        }
        text.put(b"]")?;
    }
    text.put(b"}")?;
    text.finish()
}

/// Everything that can be imported is. Refused objects make the request fail; for those that exist
/// only approximately, the reply has the reasons.
pub(super) fn import(request: &ApiRequest) -> ApiResult<Option<ApproximatedImport>> {
    let vhost = request.head.path("vhost").map(str::to_owned);
    let (document, repeated) = document(request)?;
    crate::disabled::check_import(&request.node.http, &document)?;
    let question = definitions::import(vhost, document);
    let TypedAnswer {
        rows: mut notes,
        result,
    } = request.ask(&question)?;
    notes.extend(repeated);
    let refused = lines_of(&notes, DefinitionOutcome::Refused);
    if !refused.is_empty() {
        return Err(ApiError::bad_request(refused.join("\n")));
    }
    let kept = result.kept;
    let answer = (!notes.is_empty()).then_some(ApproximatedImport { kept, notes });
    Ok(ApiReply::optional(answer))
}

/// What an import would do. Nothing is changed.
pub(super) fn preview(request: &ApiRequest) -> ApiResult<ImportPreview> {
    let vhost = request.head.path("vhost").map(str::to_owned);
    let (document, repeated) = document(request)?;
    let question = definitions::preview(vhost, document);
    let TypedAnswer {
        rows: mut objects,
        result,
    } = request.ask(&question)?;
    objects.extend(repeated);
    let mut counts = BTreeMap::<String, usize>::new();
    for object in &objects {
        *counts.entry(object.outcome.name().to_owned()).or_default() += 1;
    }
    // What needs attention comes first.
    objects.reverse();
    objects.truncate(PREVIEWED_MAX);
    Ok(ApiReply::json(&ImportPreview {
        kept: result.kept,
        counts,
        objects,
    }))
}

pub(super) fn plan(request: &ApiRequest) -> ApiResult<DefinitionsPlan> {
    Ok(ApiReply::json(&converge(request, true)?))
}

/// The answer has the plan also if it was not carried out.
pub(super) fn apply(request: &ApiRequest) -> ApiResult<DefinitionsPlan> {
    let plan = converge(request, false)?;
    let status = match plan.outcome {
        ApplyOutcome::Unchanged | ApplyOutcome::Applied => StatusCode::OK,
        ApplyOutcome::Drift | ApplyOutcome::Refused | ApplyOutcome::Incomplete => {
            StatusCode::CONFLICT
        }
    };
    Ok(ApiReply::json(&plan).with_status(status))
}

fn converge(request: &ApiRequest, check: bool) -> Result<DefinitionsPlan, ApiError> {
    let options = ApplyOptions {
        check,
        prune: request.has_condition("prune")?,
        discard_messages: request.has_condition("discard_messages")?,
        partial: request.has_condition("partial")?,
        protects_operator_policies: (request.node.http.disabled)
            .contains(&config::HttpFeature::OperatorPolicyChanges),
    };
    let vhost = request.head.path("vhost").map(str::to_owned);
    let (document, repeated) = document(request)?;
    if let Some(note) = repeated.filter(|_| !options.partial) {
        return Err(ApiError::bad_request(note.reason));
    }
    let answer = request.ask(&definitions_plan::apply(vhost, document, options))?;
    Ok(DefinitionsPlan::of(answer))
}

/// The definitions in the body, or in the file of a form, and a note if they repeat a key.
fn document(request: &ApiRequest) -> Result<(Value, Option<DefinitionNote>), ApiError> {
    if request.head.path("vhost").is_some() && request.scope().is_none() {
        return Err(ApiError::not_found("vhost_not_found"));
    }
    let content_type = request.head.header("content-type");
    let text = match content_type.and_then(boundary) {
        Some(boundary) => uploaded_file(&request.body, boundary),
        None => Some(&request.body[..]),
    };
    let values_max = match request.user.is_administrator() {
        true => body::DEFINITION_VALUES_MAX,
        false => body::VALUES_MAX,
    };
    let document = match text {
        Some(text) => body::parse(text, values_max)?,
        None => None,
    };
    let document = document.ok_or_else(|| ApiError::bad_request("failed_to_parse_json"))?;
    let text = text.and_then(|text| config::text_file::Charset::Utf8.decode(text).ok());
    Ok((
        document,
        text.and_then(|text| definitions::repeated_key(text.as_bytes())),
    ))
}

/// What separates the parts of a form.
fn boundary(content_type: &str) -> Option<&str> {
    let parameters = content_type.strip_prefix("multipart/form-data")?;
    let (_, boundary) = parameters.split_once("boundary=")?;
    let boundary = boundary.split(';').next()?;
    Some(boundary.trim().trim_matches('"'))
}

/// The field `file` of a form, as browsers and `curl -F` send it.
fn uploaded_file<'a>(form: &'a [u8], boundary: &str) -> Option<&'a [u8]> {
    let separator = format!("\r\n--{boundary}");
    let find = memchr::memmem::find;
    // The first separator has no line before it.
    let mut rest = form.strip_prefix(&separator.as_bytes()[2..])?;
    loop {
        let head_end = find(rest, b"\r\n\r\n")?;
        let (head, body) = (&rest[..head_end], &rest[head_end + 4..]);
        let body_end = find(body, separator.as_bytes())?;
        if find(head, b"name=\"file\"").is_some() {
            return Some(&body[..body_end]);
        }
        rest = &body[body_end + separator.len()..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_found_in_a_form() {
        let content_type = "multipart/form-data; boundary=\"x-1\"";
        let boundary = boundary(content_type).unwrap();
        let form = b"--x-1\r\nContent-Disposition: form-data; name=\"other\"\r\n\r\nno\r\n--x-1\r\n\
            Content-Disposition: form-data; name=\"file\"; filename=\"a.json\"\r\n\r\n{}\r\n--x-1--\r\n";
        assert_eq!(uploaded_file(form, boundary), Some(&b"{}"[..]));
        for cut in 0..form.len() - 10 {
            assert_ne!(
                uploaded_file(&form[..cut], boundary),
                Some(&b"{"[..]),
                "{cut}"
            );
        }
        assert_eq!(self::boundary("application/json"), None);
    }
}
