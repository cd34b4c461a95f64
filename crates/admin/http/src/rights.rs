//! What a user may do with each queue, exchange and topic of a virtual host.

use api::answer::RightsRow;
use api::schema::RowList;
use control::rights::{NamedResource, UserRights, resources};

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
