//! What administrators read about the server: its log, who changed what, the settings, the
//! certificates, and all of it in one file for a report. Other users read only the changes in their virtual hosts.

use api::answer::{AuditRow, CertificateRow, LogExcerpt, SettingRow};
use api::question;
use api::report::{ServerReport, create_report};
use api::schema::RowList;

use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

pub(super) fn log(request: &ApiRequest) -> ApiResult<LogExcerpt> {
    request.note_one_node("log");
    let from = request.query("from").map_or(Ok(0), str::parse);
    let from = from.map_err(|_| ApiError::bad_request("from is no number"))?;
    let (lines, next) = request.node.control.log.lines_from(from);
    let lines = lines.into_iter().map(String::from).collect();
    Ok(ApiReply::json(&LogExcerpt { lines, next }))
}

/// The newest change is the first, unless the request has another order.
pub(super) fn changes(request: &ApiRequest) -> ApiResult<RowList<AuditRow>> {
    let found = request.ask(&question::read_audit())?;
    request.warnings.relay(&found.result.warnings());
    let (mut rows, user) = (found.rows, &request.user);
    if let Some(vhost) = request.head.path("vhost") {
        request.scope().ok_or_else(ApiError::no_object)?;
        rows.retain(|row| row.vhost.as_deref() == Some(vhost));
    }
    // As in the list of connections, the addresses of other users need the tag `monitoring`.
    for row in rows.iter_mut().filter(|_| !user.is_monitoring()) {
        let author = (row.user.as_deref(), row.backend.as_deref());
        if author != (Some(user.name.as_str()), user.identity.backend()) {
            row.address = None;
        }
    }
    rows.reverse();
    list::reply_rows_by(request, rows, &[])
}

pub(super) fn settings(request: &ApiRequest) -> ApiResult<Vec<SettingRow>> {
    request.note_one_node("settings");
    let settings = request.ask(&question::all::<SettingRow>())?;
    Ok(ApiReply::json(&settings.rows))
}

pub(super) fn certificates(request: &ApiRequest) -> ApiResult<Vec<CertificateRow>> {
    request.note_one_node("certificates");
    let certificates = request.ask(&question::all::<CertificateRow>())?;
    Ok(ApiReply::json(&certificates.rows))
}

pub(super) fn report(request: &ApiRequest) -> ApiResult<ServerReport> {
    request.note_one_node("settings, certificates and log");
    let control = request.control();
    let report = create_report(&|asked| {
        let mut rows = Vec::new();
        let result = control.answer(asked, &mut |row| rows.push(row));
        result.map(|result| (rows, result))
    })?;
    Ok(ApiReply::indented(&report).download("troika-report.json"))
}
