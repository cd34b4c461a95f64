//! The requests of both versions. All need an administrator.

use broker::limits_met::{Limit, RefusalReason};
use broker::topology::UserSpec;
use declarations::rocketmq::acl_account::{AccountEdit, white_list};
use declarations::rocketmq::acl_entry::{layer_of, quoted, rule_for};
use declarations::rocketmq::acl_subject::AclSubject;
use declarations::rocketmq::error::RocketmqError;
use gateway::refused_change::ChangeKind;
use remoting::body::{AclInfo, AclUserInfo, DataVersion, PlainAccounts, from_slice, to_vec};
use remoting::header::Header;
use remoting::header::admin::{
    AclFilter, AclInfoResponse, CreateAccessConfig, DeleteAcl, GlobalWhiteAddresses, User,
    UserFilter,
};
use remoting::{ExtFields, RequestCode, ResponseCode};
use settings::rocketmq::WhiteAddress;

use super::account::account;
use super::changes::{AclEdit, AclRequest};
use super::policy::{NO_SUBJECT, PolicyEdit, SUBJECT_PREFIX};
use super::team::{Team, scope_of};
use super::user::{UserEdit, UserFields};
use super::{policy, user};
use crate::clients::heartbeat::unreadable;
use crate::connection::{Request, RocketmqScope};
use crate::coordinator::creation::RequestError;

/// In 4.9, the numbers 209, 210 and 211 say that request 50, 51 or 53 has failed.
const ACCOUNT_NOT_SET: ResponseCode = ResponseCode::PollingFull;
const ACCOUNT_NOT_DELETED: ResponseCode = ResponseCode::PollingTimeout;
const WHITE_LIST_NOT_SET: ResponseCode = ResponseCode::BrokerNotExist;

/// The entries in one answer to a request for all users.
const LISTED_ENTRIES_MAX: usize = 100_000;

/// Whether this is one of the requests 50 to 54, and 3001 to 3010.
pub fn is_access_control(code: RequestCode) -> bool {
    matches!(code.to_wire(), 50..=54 | 3001..=3010)
}

/// Executes a request of which [`is_access_control`] holds.
pub fn access_control(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let permit = match request.code {
        RequestCode::UpdateGlobalWhiteAddrsConfig => scope.require_administrator()?,
        _ => scope.require_team_administrator()?,
    };
    // Users count for all protocols and virtual hosts, which an anonymous network does not open.
    if scope.caller.identity.is_remote_stranger(scope.cx) {
        let remark = "no permission: from another machine, this request needs the keys of an administrator; on the \
                      broker's machine, give mqadmin its loopback address, such as -b 127.0.0.1:10911";
        return Err(RocketmqError::new(ResponseCode::NoPermission, remark).into());
    }
    if request.code == RequestCode::GetBrokerClusterAclInfo {
        accounts_version(request, scope);
        return Ok(());
    }
    let Some((kind, name)) = refused_change(request) else {
        let body = read(request, scope)?;
        request.responder.body(&body, scope.cx);
        return Ok(());
    };
    let shared = &mut *scope.shared;
    if shared.is_slave() {
        let master = (&shared.groups, &*shared.settings);
        return Ok(shared.relay.pass_on(request, master, scope.cx)?);
    }
    let code = match request.code {
        RequestCode::UpdateAndCreateAclConfig => ACCOUNT_NOT_SET,
        RequestCode::DeleteAclConfig => ACCOUNT_NOT_DELETED,
        RequestCode::UpdateGlobalWhiteAddrsConfig => WHITE_LIST_NOT_SET,
        _ => ResponseCode::NoPermission,
    };
    let user = match kind {
        _ if code == WHITE_LIST_NOT_SET => String::new(),
        ChangeKind::SetPermission | ChangeKind::DeletePermission => {
            subject_of(&request.command.ext)?
        }
        _ => named_user(request, name)?,
    };
    let edit = edit_of(request, &user)?.map_err(|reason| RocketmqError::because(code, reason))?;
    let groups = &scope.shared.groups;
    let has_slaves = groups.serving.role.iter().any(|it| !it.partners.is_empty());
    let request = AclRequest {
        responder: request.responder,
        permit,
        user,
        edit,
        is_of_team: scope.is_of_team(),
        may_be_repeated: groups.count() > 1 || groups.serving.nodes.len() > 1 || has_slaves,
        kind,
        code,
    };
    let by = scope.shared.connections.user(scope.caller.session);
    Ok(scope.shared.acl.add(request, by, scope.cx)?)
}

/// Request 52. The counter grows with each change of users or permissions while the server runs.
fn accounts_version(request: &Request<'_>, scope: &mut RocketmqScope<'_, '_>) {
    let version = to_vec(&DataVersion {
        counter: scope.cx.topology.access_version().cast_signed(),
        timestamp: scope.cx.now.0.cast_signed(),
        ..DataVersion::default()
    });
    let (version, settings) = (String::from_utf8_lossy(&version), &scope.shared.settings);
    let header = AclInfoResponse {
        all_acl_file_version: Some(format!("{{\"users\":{version}}}").into()),
        version,
        broker_name: settings.broker_name(scope.caller.broker_group).into(),
        broker_addr: scope.caller.host.to_string().into(),
        cluster_name: (&*settings.cluster).into(),
    };
    request.responder.fields(&header, scope.cx);
}

/// What a request changes, and whose it is. `None` if it changes no user or permission.
pub fn refused_change(request: &Request<'_>) -> Option<(ChangeKind, Option<String>)> {
    use RequestCode as Code;
    let (kind, field) = match request.code {
        Code::AuthCreateUser | Code::AuthUpdateUser => (ChangeKind::SetUser, "username"),
        Code::AuthDeleteUser => (ChangeKind::DeleteUser, "username"),
        Code::UpdateAndCreateAclConfig => (ChangeKind::SetUser, "accessKey"),
        Code::DeleteAclConfig => (ChangeKind::DeleteUser, "accessKey"),
        Code::AuthCreateAcl | Code::AuthUpdateAcl => (ChangeKind::SetPermission, "subject"),
        Code::AuthDeleteAcl => (ChangeKind::DeletePermission, "subject"),
        Code::UpdateGlobalWhiteAddrsConfig => (ChangeKind::SetPermission, "globalWhiteAddrs"),
        _ => return None,
    };
    let fields = &request.command.ext;
    let subject = subject_of(fields).ok().filter(|_| field == "subject");
    Some((kind, subject.or_else(|| fields.get(field).map(Into::into))))
}

fn named_user(request: &Request<'_>, name: Option<String>) -> Result<String, RocketmqError> {
    let blank = || RocketmqError::invalid(request.responder.version, "The username is blank");
    name.filter(|name| !name.trim().is_empty())
        .ok_or_else(blank)
}

/// The name in a subject such as `User:ann`.
fn user_of(subject: &str) -> Option<&str> {
    let (kind, name) = subject.split_at_checked(SUBJECT_PREFIX.len())?;
    kind.eq_ignore_ascii_case(SUBJECT_PREFIX).then_some(name)
}

fn subject_of(fields: &ExtFields<'_>) -> Result<String, RocketmqError> {
    let subject = fields.get("subject").unwrap_or_default();
    user_of(&subject).map(str::to_owned).ok_or_else(|| {
        let remark = format!("the subject {} is not User:NAME", quoted(&subject));
        RocketmqError::new(ResponseCode::SystemError, remark)
    })
}

/// The outer error is for a request that cannot be read, the inner one for a change that is refused.
fn edit_of(
    request: &Request<'_>,
    user: &str,
) -> Result<Result<AclEdit, RefusalReason>, RocketmqError> {
    use RequestCode as Code;
    let (fields, body) = (&request.command.ext, request.command.body);
    let user_fields = || {
        let info = from_slice::<AclUserInfo>(body).map_err(unreadable);
        info.map(|info| UserFields::of(&info).map_err(RefusalReason::from))
    };
    Ok(match request.code {
        Code::AuthCreateUser => user_fields()?.map(UserEdit::Create).map(AclEdit::User),
        Code::AuthUpdateUser => user_fields()?.map(UserEdit::Update).map(AclEdit::User),
        Code::AuthDeleteUser => Ok(AclEdit::User(UserEdit::Delete)),
        Code::DeleteAclConfig => Ok(AclEdit::User(UserEdit::DeleteAccount)),
        Code::UpdateAndCreateAclConfig => {
            let header = CreateAccessConfig::parse(fields)?;
            let white = header.white_remote_address.as_deref().map(str::parse);
            AccountEdit::of_request(&header)
                .and_then(|edit| Ok(AclEdit::Account(edit, white.transpose()?)))
        }
        Code::UpdateGlobalWhiteAddrsConfig => white_list_of(&GlobalWhiteAddresses::parse(fields)?),
        Code::AuthDeleteAcl => {
            let header = DeleteAcl::parse(fields)?;
            let resource = header.resource.as_deref().map(str::trim);
            match resource.filter(|resource| !resource.is_empty()) {
                None => Ok(PolicyEdit::DeleteAll),
                Some(resource) => layer_of(header.policy_type.as_deref())
                    .map_err(RefusalReason::from)
                    .and_then(|layer| rule_for(layer, resource))
                    .map(PolicyEdit::Delete),
            }
            .map(AclEdit::Policy)
        }
        _ => {
            let acl: AclInfo = from_slice(body).map_err(unreadable)?;
            let is_other = |subject: &str| user_of(subject) != Some(user);
            match acl.subject.as_deref().is_some_and(is_other) {
                true => Err("header and body name different subjects".into()),
                false => PolicyEdit::merge(&acl).map(AclEdit::Policy),
            }
        }
    })
}

fn white_list_of(header: &GlobalWhiteAddresses<'_>) -> Result<AclEdit, RefusalReason> {
    if header.acl_file_full_path.iter().any(|it| !it.is_empty()) {
        return Err(
            "all files share one global white list: name all its entries, and no file".into(),
        );
    }
    let entries = WhiteAddress::list(&header.global_white_addrs)?;
    let entries = entries.iter().map(ToString::to_string);
    Ok(AclEdit::WhiteList(entries.collect()))
}

/// The body of the answer to a request that changes nothing. It is empty if nothing is found.
fn read(request: &Request<'_>, scope: &RocketmqScope<'_, '_>) -> Result<Vec<u8>, RocketmqError> {
    let (fields, names, topology) = (&request.command.ext, scope.cx.names, scope.cx.topology);
    let team = Team(scope.is_of_team().then_some(names));
    let users = || topology.users().filter(|user| team.has(user));
    let find = |name: &str| AclSubject::find(scope_of(names, name), name);
    // The cost is known before any entry is copied.
    let subjects = |is_wanted: &dyn Fn(&UserSpec) -> bool| {
        let users: Vec<_> = users().filter(|user| is_wanted(user)).collect();
        let entries = users
            .iter()
            .map(|user| scope_of(names, &user.name).access(&user.name).rules().len());
        if entries.sum::<usize>() > LISTED_ENTRIES_MAX {
            let remark = format!("more than {LISTED_ENTRIES_MAX} entries: ask for fewer users");
            return Err(RocketmqError::new(ResponseCode::SystemError, remark)
                .at(Limit::fixed("ACL entries in one list")));
        }
        Ok(users.into_iter().map(|user| find(&user.name)))
    };
    let body = match request.code {
        RequestCode::AuthGetUser => {
            let name = named_user(request, User::parse(fields)?.username.map(Into::into))?;
            topology
                .user(&name)
                .filter(|user| team.has(user))
                .map(|user| to_vec(&user::info(user)))
        }
        RequestCode::AuthListUser => {
            let filter = UserFilter::parse(fields)?.filter.unwrap_or_default();
            let users = users().filter(|user| user.name.contains(filter.trim()));
            let users: Vec<_> = users.map(|user| user::info(user)).collect();
            (!users.is_empty()).then(|| to_vec(&users))
        }
        RequestCode::AuthGetAcl => {
            let subject = find(&subject_of(fields)?);
            if !subject.user.as_ref().is_some_and(|user| team.has(user)) {
                return Err(RocketmqError::new(ResponseCode::NoPermission, NO_SUBJECT));
            }
            policy::acl(&subject, "").map(|acl| to_vec(&acl))
        }
        RequestCode::AuthListAcl => {
            let header = AclFilter::parse(fields)?;
            let subject = header.subject_filter.unwrap_or_default();
            let resource = header.resource_filter.unwrap_or_default();
            let is_wanted =
                |user: &UserSpec| format!("{SUBJECT_PREFIX}{}", user.name).contains(subject.trim());
            let found = subjects(&is_wanted)?.filter_map(|one| policy::acl(&one, resource.trim()));
            let found: Vec<_> = found.collect();
            (!found.is_empty()).then(|| to_vec(&found))
        }
        _ => Some(to_vec(&PlainAccounts {
            global_white_addrs: white_list(topology)
                .filter(|_| team.0.is_none())
                .map(str::to_owned)
                .collect(),
            plain_access_configs: subjects(&|_| true)?
                .filter_map(|one| account(&one))
                .collect(),
        })),
    };
    Ok(body.unwrap_or_default())
}
