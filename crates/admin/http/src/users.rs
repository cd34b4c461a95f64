//! Users and their permissions.

use std::sync::Arc;

use api::fields;
use api::rabbitmq::{
    LoginToken, RabbitIdentity, RabbitLogin, RabbitPasswordHash, RabbitPermission,
    RabbitTopicPermission, RabbitUser, SecretKeyState,
};
use api::request::{
    ChangeRequest, ClearPassword, HashedPassword, NewPassword, PermissionChange,
    TopicPermissionChange, UserChange,
};
use api::schema::RowList;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use broker::topology::{TopicPermission, TopologyScope, UserSpec};
use config::{SecretKey, password};
use control::rabbitmq::{limits, users};
use serde_json::{Map, Value, json};

use super::body::{table, text};
use super::list;
use super::login::ApiUser;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::vhosts::tags;

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitUser>> {
    let rows = request.topology.users().map(|user| users::definition(user));
    list::reply_rows(request, rows.collect())
}

pub(super) fn without_permissions(request: &ApiRequest) -> ApiResult<RowList<RabbitUser>> {
    let topology = &request.topology;
    let users = topology
        .users()
        .filter(|user| !topology.admits_anywhere(user));
    list::reply_rows(request, users.map(|user| users::definition(user)).collect())
}

fn find(request: &ApiRequest) -> Result<&Arc<UserSpec>, ApiError> {
    let found = request.topology.user(request.path("user"));
    found.ok_or_else(ApiError::no_object)
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<RabbitUser> {
    list::reply_one(request, users::definition(find(request)?))
}

pub(super) fn put(request: &ApiRequest) -> ApiResult {
    let known = [
        "tags",
        "password",
        "password_hash",
        "hashing_algorithm",
        "limits",
        "home",
    ];
    let fields = request.fields(&[], &known)?;
    let given = fields.get("tags");
    let given = given.ok_or_else(|| ApiError::bad_request("tags_not_present"))?;
    let limits = table(&fields, "limits")?.filter(|limits| !limits.is_empty());
    // Before the user is changed.
    limits
        .map(limits::of_user)
        .transpose()
        .map_err(ApiError::bad_request)?;
    let is_new = find(request).is_err();
    let change = UserChange {
        name: request.path("user").to_owned(),
        password: Some(new_password(&fields)?),
        tags: Some(tags(given)?),
        home: text(&fields, "home")?.map(str::to_owned),
        ..UserChange::default()
    };
    request.change(match is_new {
        true => ChangeRequest::AddUser(change),
        false => ChangeRequest::ChangeUser(change),
    })?;
    if let Some(limits) = limits.cloned() {
        let user = request.path("user").to_owned();
        request.change(ChangeRequest::SetUserLimits { user, limits })?;
    }
    Ok(ApiReply::put(is_new))
}

/// Without a password, a user cannot log in with one: RabbitMQ removes that of a known user, too.
fn new_password(fields: &Map<String, Value>) -> Result<NewPassword, ApiError> {
    match fields.get("password") {
        None | Some(Value::Null) => {}
        // RabbitMQ stores it, and refuses each login with it.
        Some(Value::String(text)) if text.is_empty() => {}
        Some(Value::String(text)) => return Ok(NewPassword::Clear(ClearPassword(text.clone()))),
        // Templates leave out the quotes.
        Some(Value::Number(number)) if !number.is_f64() => {
            return Ok(NewPassword::Clear(ClearPassword(number.to_string())));
        }
        Some(_) => return Err(ApiError::bad_request("the password must be a text")),
    }
    let Some(hash) = text(fields, "password_hash")?.filter(|hash| !hash.is_empty()) else {
        return Ok(NewPassword::None);
    };
    let own = match text(fields, "hashing_algorithm")? {
        Some(algorithm) => password::from_rabbitmq(hash, algorithm).ok(),
        None => password::from_rabbitmq_of_any_kind(hash),
    };
    let own = own.ok_or_else(|| ApiError::bad_request(json!(["not_base64", hash])))?;
    Ok(NewPassword::Hash(HashedPassword(own)))
}

pub(super) fn delete(request: &ApiRequest) -> ApiResult {
    let name = find(request)?.name.to_string();
    request.change(ChangeRequest::DeleteUser { name })?;
    Ok(ApiReply::done())
}

/// The key itself is never shown.
pub(super) fn secret_key(request: &ApiRequest) -> ApiResult<SecretKeyState> {
    let is_set = find(request)?.signing_secret.is_some();
    Ok(ApiReply::json(&SecretKeyState { is_set }))
}

pub(super) fn put_secret_key(request: &ApiRequest) -> ApiResult {
    let fields = request.fields(&["secret_key"], &[])?;
    let key = fields["secret_key"].as_str().filter(|key| !key.is_empty());
    let key = key.ok_or_else(|| ApiError::bad_request("secret_key is no text, or empty"))?;
    change_secret_key(request, key.to_owned())
}

pub(super) fn delete_secret_key(request: &ApiRequest) -> ApiResult {
    change_secret_key(request, String::new())
}

fn change_secret_key(request: &ApiRequest, key: String) -> ApiResult {
    request.change(ChangeRequest::ChangeUser(UserChange {
        name: find(request)?.name.to_string(),
        secret_key: Some(SecretKey(key)),
        ..UserChange::default()
    }))?;
    Ok(ApiReply::done())
}

pub(super) fn delete_many(request: &ApiRequest) -> ApiResult {
    let fields = request.fields(&["users"], &[])?;
    for name in tags(&fields["users"])? {
        if request.topology.user(&name).is_some() {
            request.change(ChangeRequest::DeleteUser { name })?;
        }
    }
    Ok(ApiReply::done())
}

pub(super) fn whoami(request: &ApiRequest) -> ApiResult<RabbitIdentity> {
    list::reply_one(request, identity(&request.user))
}

fn identity(user: &ApiUser) -> RabbitIdentity {
    RabbitIdentity {
        name: user.name.clone(),
        tags: user.tags.iter().map(|tag| tag.to_string()).collect(),
        is_internal_user: user.identity.backend().is_none_or(|it| it == "internal"),
        backend: user.identity.backend().map(str::to_owned),
    }
}

/// Checks the credentials in a form, and returns them as the token for further requests.
pub(super) fn log_in(request: &ApiRequest) -> ApiResult<RabbitLogin> {
    let credentials = crate::login::form_credentials(&request.body);
    let (name, password) = credentials.ok_or_else(ApiError::wrong_credentials)?;
    let (node, peer) = (&request.node, &request.head.peer);
    let user = match &request.chained {
        Some(login) => node.logins.enter_chained(login, &request.topology, peer),
        None => node
            .logins
            .log_in(&name, &password, request.guess, &request.topology, peer),
    }?;
    if !user.is_management() {
        return Err(ApiError::not_authorised("Not management user"));
    }
    let token = BASE64.encode(format!("{name}:{password}"));
    Ok(ApiReply::json(&RabbitLogin {
        token: LoginToken {
            r#type: "basic",
            value: token,
        },
        user: identity(&user),
    }))
}

pub(super) fn hash_password(request: &ApiRequest) -> ApiResult<RabbitPasswordHash> {
    reply_hash(request.path("password"))
}

pub(super) fn hash_posted_password(request: &ApiRequest) -> ApiResult<RabbitPasswordHash> {
    let fields = request.fields(&["password"], &[])?;
    let clear = fields.get("password").and_then(Value::as_str);
    reply_hash(clear.ok_or_else(|| ApiError::bad_request("password must be a string"))?)
}

fn reply_hash(clear: &str) -> ApiResult<RabbitPasswordHash> {
    let hash = password::rabbitmq_hash(clear.as_bytes());
    let hash = hash.map_err(|error| ApiError::unavailable(error.to_string()))?;
    Ok(ApiReply::json(&RabbitPasswordHash { ok: hash }))
}

fn reply_permissions<'r>(
    request: &ApiRequest,
    admitted: impl Iterator<Item = (TopologyScope<'r>, &'r Arc<UserSpec>)>,
) -> ApiResult<RowList<RabbitPermission>> {
    let rows = admitted.filter_map(|(scope, user)| users::permission(scope, user));
    list::reply_rows_by(
        request,
        rows.collect(),
        &fields!(RabbitPermission: vhost, user),
    )
}

/// The permissions of all users in some virtual hosts.
fn permissions(
    request: &ApiRequest,
    scopes: Vec<TopologyScope<'_>>,
) -> ApiResult<RowList<RabbitPermission>> {
    let scopes = scopes.into_iter();
    let admitted = scopes.flat_map(|scope| scope.admitted_users().map(move |user| (scope, user)));
    reply_permissions(request, admitted)
}

pub(super) fn all_permissions(request: &ApiRequest) -> ApiResult<RowList<RabbitPermission>> {
    permissions(request, request.scopes_of(true))
}

pub(super) fn permissions_in_vhost(request: &ApiRequest) -> ApiResult<RowList<RabbitPermission>> {
    permissions(request, request.scopes()?)
}

pub(super) fn permissions_of_user(request: &ApiRequest) -> ApiResult<RowList<RabbitPermission>> {
    let (scopes, user) = (request.scopes_of(true).into_iter(), find(request)?);
    reply_permissions(request, scopes.map(|scope| (scope, user)))
}

/// Empty if another backend decides about the user's rights.
pub(super) fn own_permissions(request: &ApiRequest) -> ApiResult<RowList<RabbitPermission>> {
    let (scopes, identity) = (request.scopes_of(false).into_iter(), &request.user.identity);
    let user = request.topology.user(identity.id());
    let user = user.filter(|_| identity.has_stored_rights());
    reply_permissions(request, scopes.filter_map(|scope| Some((scope, user?))))
}

/// `None` if the user may not enter the virtual host.
fn permission_row(request: &ApiRequest) -> Result<Option<RabbitPermission>, ApiError> {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    Ok(users::permission(scope, find(request)?))
}

pub(super) fn permission(request: &ApiRequest) -> ApiResult<RabbitPermission> {
    let row = permission_row(request)?.ok_or_else(ApiError::no_object)?;
    list::reply_one(request, row)
}

/// Fields that are regular expressions.
fn patterns<const N: usize>(
    request: &ApiRequest,
    names: [&str; N],
) -> Result<[String; N], ApiError> {
    let fields = request.fields(&names, &[])?;
    if request.scope().is_none() || find(request).is_err() {
        return Err(ApiError::bad_request("vhost_or_user_not_found"));
    }
    let mut found = [const { String::new() }; N];
    for (name, found) in names.into_iter().zip(&mut found) {
        let value = fields[name].as_str();
        let value = value.ok_or_else(|| ApiError::bad_request(json!(["not_string", name])))?;
        *found = value.to_owned();
    }
    Ok(found)
}

pub(super) fn put_permission(request: &ApiRequest) -> ApiResult {
    let [configure, write, read] = patterns(request, ["configure", "write", "read"])?;
    let is_new = permission_row(request)?.is_none();
    request.change(ChangeRequest::SetPermission(PermissionChange {
        vhost: request.path("vhost").to_owned(),
        user: request.path("user").to_owned(),
        configure,
        write,
        read,
    }))?;
    Ok(ApiReply::put(is_new))
}

pub(super) fn delete_permission(request: &ApiRequest) -> ApiResult {
    if permission_row(request)?.is_none() {
        return Err(ApiError::no_object());
    }
    request.change(ChangeRequest::DeletePermission {
        vhost: request.path("vhost").to_owned(),
        user: request.path("user").to_owned(),
    })?;
    Ok(ApiReply::done())
}

/// Only those of the user and the exchange in the path, if it has them.
fn wanted_topics(request: &ApiRequest) -> Result<Vec<&Arc<TopicPermission>>, ApiError> {
    let scopes = match request.head.path("vhost") {
        Some(_) => request.scopes()?,
        None => request.scopes_of(true),
    };
    let mut found = Vec::new();
    for scope in scopes {
        match (request.head.path("user"), request.head.path("exchange")) {
            (Some(user), Some(exchange)) => found.extend(scope.topic_permission(user, exchange)),
            (Some(user), None) => found.extend(scope.topic_permissions_of(user)),
            (None, _) => found.extend(scope.topic_permissions()),
        }
    }
    Ok(found)
}

pub(super) fn topic_permissions(request: &ApiRequest) -> ApiResult<RowList<RabbitTopicPermission>> {
    if request.head.path("user").is_some() {
        find(request)?;
    }
    let permissions = wanted_topics(request)?.into_iter();
    let rows = permissions.map(|one| users::topic_permission(&request.topology, &one.spec));
    list::reply_rows_by(
        request,
        rows.collect(),
        &fields!(RabbitTopicPermission: vhost, user, exchange),
    )
}

/// Of one user in one virtual host.
pub(super) fn topic_permission(request: &ApiRequest) -> ApiResult<RowList<RabbitTopicPermission>> {
    match wanted_topics(request)?.is_empty() {
        true => Err(ApiError::no_object()),
        false => topic_permissions(request),
    }
}

pub(super) fn put_topic_permission(request: &ApiRequest) -> ApiResult {
    let [exchange, write, read] = patterns(request, ["exchange", "write", "read"])?;
    let (scope, user) = (request.scope(), request.path("user"));
    let is_new = !scope.is_some_and(|scope| scope.has_topic_permissions(user));
    let change = ChangeRequest::SetTopicPermission(TopicPermissionChange {
        vhost: request.path("vhost").to_owned(),
        user: request.path("user").to_owned(),
        exchange: exchange.clone(),
        write,
        read,
    });
    match request.change(change) {
        Ok(_) => Ok(ApiReply::put(is_new)),
        // The user and the virtual host were found before.
        Err(error) if error == ApiError::no_object() => {
            Err(ApiError::bad_request(json!(["no_such_exchange", exchange])))
        }
        Err(error) => Err(error),
    }
}

pub(super) fn delete_topic_permission(request: &ApiRequest) -> ApiResult {
    if wanted_topics(request)?.is_empty() {
        return Err(ApiError::no_object());
    }
    request.change(ChangeRequest::DeleteTopicPermission {
        vhost: request.path("vhost").to_owned(),
        user: request.path("user").to_owned(),
        exchange: request.head.path("exchange").map(str::to_owned),
    })?;
    Ok(ApiReply::done())
}
