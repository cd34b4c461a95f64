//! What a user may do with each queue, exchange and topic of a virtual host.

use api::answer::RightsRow;
use api::schema::RowList;
use broker::topology::Action;
use control::rights::{NamedResource, UserRights, resources};
use declarations::resource::Resource;

use super::list::{self, Listed};
use super::reply::{ApiError, ApiResult};
use super::request::ApiRequest;

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RightsRow>> {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    let user = request.path("user");
    request
        .topology
        .user(user)
        .ok_or_else(ApiError::no_object)?;
    let rights = UserRights::new(scope, user);
    let row = |resource: &&NamedResource<'_>| rights.row(resource);
    list::reply(
        request,
        Listed {
            objects: resources(scope),
            names: |resource| ["", resource.name],
            rows: &|slice| Ok(slice.iter().map(row).map(Some).collect()),
            sort_rows: None,
        },
    )
}

/// The object need not exist. Its routing keys are left out.
pub(super) fn own(request: &ApiRequest) -> ApiResult<RightsRow> {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    let (kind, name) = (
        request.query("kind").unwrap_or("queue"),
        request.path("name"),
    );
    let resource = match kind {
        "queue" => Resource::Queue(name),
        "exchange" | "topic" => Resource::Address(request.exchange("name")),
        "group" => Resource::Group(name),
        _ => {
            return Err(ApiError::bad_request(
                "kind is queue, exchange, topic or group",
            ));
        }
    };
    let rights = request.user.rights(scope);
    let may = |action| rights.check(action, resource).is_ok();
    let row = RightsRow {
        kind: kind.to_owned(),
        name: name.to_owned(),
        configure: may(Action::Configure),
        write: may(Action::Write),
        read: may(Action::Read),
        keys: None,
    };
    list::reply_one(request, row)
}
