//! Bridges of all kinds, with Troika's states and reasons. Their definitions are set as parameters.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use api::bridge::{BridgeAction, BridgeKind, BridgeRow, PeerTestRow};
use api::schema::RowList;
use broker::limits_met::Limit;
use broker::topology::TopologyScope;
use control::bridges::{status, test_peers};

use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// Tests of connections that run at the same time. A user has one at most.
const TESTS_MAX: usize = 4;
/// A test that has dialled keeps its place at least so long.
const TEST_TIME_MIN: Duration = Duration::from_secs(1);

/// The users whose tests run.
#[derive(Default)]
pub(super) struct RunningTests(Mutex<BTreeSet<String>>);

struct TestPlace<'a>(&'a RunningTests, &'a str);

impl RunningTests {
    fn enter<'a>(&'a self, user: &'a str) -> Option<TestPlace<'a>> {
        let mut users = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        (users.len() < TESTS_MAX && users.insert(user.to_owned())).then(|| TestPlace(self, user))
    }
}

impl Drop for TestPlace<'_> {
    fn drop(&mut self) {
        let TestPlace(RunningTests(users), user) = *self;
        (users.lock().unwrap_or_else(PoisonError::into_inner)).remove(user);
    }
}

/// Those of the virtual host in the path, or of all, as far as the user may enter them.
pub(super) fn visible(request: &ApiRequest) -> Result<Vec<BridgeRow>, ApiError> {
    let wanted = request.head.path("vhost");
    if wanted.is_some() && request.scope().is_none() {
        return Err(ApiError::no_object());
    }
    let mut scopes = request.scopes_of(request.user.is_administrator());
    let is_wanted = |scope: &TopologyScope<'_>| {
        wanted.is_none_or(|wanted| wanted == request.vhost_name(*scope))
    };
    scopes.retain(is_wanted);
    let mut rows = status::rows(&request.handle, &request.topology, scopes)?;
    for row in &mut rows {
        request.node.statistics.add_bridge_rates(row);
    }
    Ok(rows)
}

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<BridgeRow>> {
    list::reply_rows(request, visible(request)?)
}

fn kind(request: &ApiRequest) -> Result<BridgeKind, ApiError> {
    BridgeKind::from_name(request.path("kind")).ok_or_else(ApiError::no_object)
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<BridgeRow> {
    let (kind, name) = (kind(request)?, request.path("name"));
    let mut rows = visible(request)?.into_iter();
    let found = rows.find(|row| row.kind == kind && row.name == name);
    list::reply_one(request, found.ok_or_else(ApiError::no_object)?)
}

/// Of the bridge whose virtual host and name are in the path.
pub(super) fn change(request: &ApiRequest, kind: BridgeKind, action: BridgeAction) -> ApiResult {
    request.change(action.of(kind, request.path("vhost"), request.path("name")))?;
    Ok(ApiReply::done())
}

pub(super) fn delete(request: &ApiRequest) -> ApiResult {
    let action = match request.is_set("force") {
        true => BridgeAction::ForceDelete,
        false => BridgeAction::Delete,
    };
    change(request, kind(request)?, action)
}

pub(super) fn act(request: &ApiRequest) -> ApiResult {
    let action = match request.path("action") {
        "pause" => BridgeAction::Pause,
        "resume" => BridgeAction::Resume,
        "restart" => BridgeAction::Restart(None),
        "skip" => BridgeAction::Skip,
        _ => return Err(ApiError::no_object()),
    };
    change(request, kind(request)?, action)
}

/// The body is that of setting the definition as a parameter.
pub(super) fn test(request: &ApiRequest) -> ApiResult<Vec<PeerTestRow>> {
    request.scope().ok_or_else(ApiError::no_object)?;
    let bridge = (request.path("vhost"), kind(request)?, request.path("name"));
    let value = request.fields(&["value"], &[])?["value"].take();
    let place = request.node.bridge_tests.enter(request.user.identity.id());
    let busy = || {
        ApiError::too_many("another test of a bridge is running; try again when it has ended")
            .at(Limit::fixed("concurrent tests of bridges"))
    };
    let (_place, began) = (place.ok_or_else(busy)?, Instant::now());
    let rows = test_peers(&request.control().handle, bridge, value)?;
    if !rows.is_empty() {
        thread::sleep(TEST_TIME_MIN.saturating_sub(began.elapsed()));
    }
    Ok(ApiReply::json(&rows))
}
