//! Changes of users and their permissions.

use std::sync::Arc;

use api::login_check::LoginCheckRequest;
use api::missing::ObjectKind;
use api::request::{
    ClearPassword, NewPassword, PermissionChange, TopicPermissionChange, UserChange, UserList,
};
use broker::id::NamespaceId;
use broker::limits_met::Limit;
use broker::memory::MEMORY_LIMIT_MIN;
use broker::topology::{
    PermissionSpec, SigningSecret, TopicPermissionSpec, Topology, TopologyChange, TopologyScope,
    UserSpec, compile_pattern,
};
use config::password::PasswordHashing;
use config::{PasswordRule, SecretKey, password};
use engine::megabytes;
use gateway::access::stored_topic_pattern;
use logins::Steps;
use serde_json::{Map, Value};
use server::mailbox::ControlHandle;
use server::setup::apply_changes::ApplyChanges;
use server::setup::default_logins::after_command;
use server::setup::users::{
    confinement, is_built_in, origin_after_change, password_rule, secret_after_change,
};

use super::changes::change_in;
use super::lists::scope;
use crate::error::ControlError;
use crate::lockout;
use crate::login_check;
use crate::memory;
use crate::rabbitmq::limits;
use crate::rabbitmq::users::LOOPBACK_USER;
use crate::restricting_tags;
use crate::service::ControlState;

/// Changes of a list of users that the event loop makes in one step.
const CHANGES_AT_ONCE: usize = 128;
/// What a new user of a list needs, or one of its permissions.
const LISTED_OBJECT_BYTES: u64 = 800;
/// A list that needs less is accepted at any size of the process, like a single user.
const SMALL_LIST_BYTES: u64 = 256 << 10;

pub(super) fn add_user(handle: &ControlHandle, change: &UserChange) -> Result<(), ControlError> {
    let _alone = handle.lock_rewriting();
    let spec = new_user(&handle.topology()?, &change.name)?;
    set_user(handle, spec, change)
}

/// Tries all changes on a copy of the topology first, so that a mistake in the list changes nothing.
pub(super) fn set_users(handle: &ControlHandle, list: &UserList) -> Result<(), ControlError> {
    let _alone = handle.lock_rewriting();
    let (mut draft, rule) = (handle.topology()?, password_rule(handle)?);
    let namespace = scope(&draft, &list.vhost)?.namespace();
    let mut patterns = Vec::from_iter(list.permission.iter().flatten().cloned());
    let topic_patterns = list.topic_permission.iter().flat_map(|it| &it[1..]);
    patterns.extend(topic_patterns.map(|it| stored_topic_pattern(it)));
    for pattern in &patterns {
        checked_pattern(handle, pattern)?;
    }
    check_room(handle, list, &draft)?;
    let mut changes = Vec::new();
    for (name, hash) in &list.password_hashes {
        let spec = match draft.user(name) {
            Some(known) if list.renew => UserSpec::clone(known),
            _ => new_user(&draft, name)?,
        };
        let change = UserChange {
            password: Some(NewPassword::Hash(hash.clone())),
            tags: list.tags.clone(),
            ..UserChange::default()
        };
        let user = TopologyChange::SetUser(with_change(spec, &change, &rule)?);
        changes.push((NamespaceId::DEFAULT, user));
        let permissions = listed_permissions(list, name, draft.scope(namespace));
        changes.extend(permissions.map(|it| (namespace, it)));
    }
    for some in changes.chunks(CHANGES_AT_ONCE) {
        let Ok(tried) = ApplyChanges::apply(&mut draft, some.to_vec());
        Result::<(), _>::from_iter(tried)?;
    }
    lockout::check(handle, |_| Ok(draft))?;
    let mut server = handle;
    after_command(handle, || {
        for some in changes.chunks(CHANGES_AT_ONCE) {
            Result::<(), _>::from_iter(server.apply(some.to_vec())?)?;
        }
        confine(handle, list.password_hashes.keys().map(String::as_str))
    })
}

/// Keeps those of these users that have lost the tag `administrator` out of later virtual hosts.
pub(crate) fn confine<'n>(
    mut handle: &ControlHandle,
    names: impl Iterator<Item = &'n str>,
) -> Result<(), ControlError> {
    let topology = handle.topology()?;
    let changes = confinement(&topology, names.filter_map(|name| topology.user(name)));
    if !changes.is_empty() {
        Result::<(), _>::from_iter(handle.apply(changes)?)?;
    }
    Ok(())
}

/// Refuses a list whose new users would take the process beyond its memory limit.
fn check_room(
    handle: &ControlHandle,
    list: &UserList,
    topology: &Topology,
) -> Result<(), ControlError> {
    let names = list.password_hashes.keys();
    let users = names.filter(|name| topology.user(name).is_none()).count() as u64;
    let objects =
        1 + u64::from(list.permission.is_some()) + u64::from(list.topic_permission.is_some());
    let needed = users * objects * LISTED_OBJECT_BYTES;
    let size = memory::process_size(handle)?;
    let Some((used, limit)) = size.heap_bytes.zip(size.limit_bytes) else {
        return Ok(());
    };
    let free = limit.max(MEMORY_LIMIT_MIN).saturating_sub(used);
    if needed <= free.max(SMALL_LIST_BYTES) {
        return Ok(());
    }
    handle.limit_met(Limit::MEMORY);
    Err(ControlError::Refused(format!(
        "{users} new users need about {} of memory, and {} is free; give the server more memory, or raise \
         limits.memory_bytes",
        megabytes(needed),
        megabytes(free)
    )))
}

/// The topic permission is first, because it restricts what the other one allows.
fn listed_permissions(
    list: &UserList,
    user: &str,
    names: TopologyScope<'_>,
) -> impl Iterator<Item = TopologyChange> {
    let for_topic = list
        .topic_permission
        .as_ref()
        .map(|[exchange, write, read]| {
            TopologyChange::SetTopicPermission(TopicPermissionSpec {
                write: stored_topic_pattern(write).into(),
                read: stored_topic_pattern(read).into(),
                ..TopicPermissionSpec::new(user, exchange.as_str())
            })
        });
    let for_vhost = list.permission.as_ref().map(|[configure, write, read]| {
        TopologyChange::SetPermission(names.with_kept_rules(PermissionSpec {
            configure: configure.as_str().into(),
            write: write.as_str().into(),
            read: read.as_str().into(),
            ..PermissionSpec::new(user)
        }))
    });
    for_topic.into_iter().chain(for_vhost)
}

/// A user without credentials, if the name is free.
fn new_user(topology: &Topology, name: &str) -> Result<UserSpec, ControlError> {
    if name.is_empty() {
        let text = "a user needs a name";
        return Err(ControlError::Invalid(text.to_owned()));
    }
    // RabbitMQ has no `admin`, so its guides add one.
    let is_taken = |known: &Arc<UserSpec>| name == LOOPBACK_USER || !is_built_in(known);
    if topology.user(name).is_some_and(is_taken) {
        let text = format!("user \"{name}\" already exists");
        return Err(ControlError::Exists(text));
    }
    Ok(UserSpec {
        loopback_only: name == LOOPBACK_USER,
        ..UserSpec::created(name)
    })
}

/// The user as a change begins with it.
fn changed_user(handle: &ControlHandle, name: &str) -> Result<UserSpec, ControlError> {
    let topology = handle.topology()?;
    find_user(&topology, name).cloned()
}

pub(super) fn change_user(handle: &ControlHandle, change: &UserChange) -> Result<(), ControlError> {
    let _alone = handle.lock_rewriting();
    set_user(handle, changed_user(handle, &change.name)?, change)
}

pub(super) fn set_user_limits(
    handle: &ControlHandle,
    user: &str,
    limits: &Map<String, Value>,
) -> Result<(), ControlError> {
    let limits = limits::of_user(limits).map_err(ControlError::Invalid)?;
    let [connections, channels, messages, bytes] = limits.map(|max| max.map(limits::stored));
    let _alone = handle.lock_rewriting();
    let mut spec = changed_user(handle, user)?;
    spec.connections_max = connections.or(spec.connections_max);
    spec.channels_max = channels.or(spec.channels_max);
    spec.publish_rate.messages = messages.or(spec.publish_rate.messages);
    spec.publish_rate.bytes = bytes.or(spec.publish_rate.bytes);
    change_in(handle, NamespaceId::DEFAULT, TopologyChange::SetUser(spec)).map(drop)
}

fn set_user(
    handle: &ControlHandle,
    spec: UserSpec,
    change: &UserChange,
) -> Result<(), ControlError> {
    let rule = password_rule(handle)?;
    let new_home = change.home.as_deref().filter(|it| !it.is_empty());
    if let Some(home) = new_home.filter(|it| spec.home.as_deref() != Some(*it)) {
        scope(&handle.topology()?, home)?;
    }
    let spec = with_change(spec, change, &rule)?;
    let name = Arc::clone(&spec.name);
    let change = TopologyChange::SetUser(spec);
    lockout::check(handle, |mut draft| {
        // The change itself reports its refusal.
        let Ok(_) = ApplyChanges::apply(&mut draft, vec![(NamespaceId::DEFAULT, change.clone())]);
        Ok(draft)
    })?;
    apply_to_user(handle, change)?;
    confine(handle, [&*name].into_iter())
}

fn apply_to_user(handle: &ControlHandle, change: TopologyChange) -> Result<(), ControlError> {
    after_command(handle, || {
        change_in(handle, NamespaceId::DEFAULT, change).map(drop)
    })
}

fn with_change(
    mut spec: UserSpec,
    change: &UserChange,
    rule: &PasswordRule,
) -> Result<UserSpec, ControlError> {
    if let Some(NewPassword::Clear(ClearPassword(password))) = &change.password {
        rule.check(password).map_err(ControlError::Invalid)?;
    }
    if let Some(SecretKey(secret)) = change.secret_key.as_ref().filter(|key| !key.0.is_empty()) {
        rule.check(secret).map_err(ControlError::Invalid)?;
    }
    if let Some(password) = &change.password {
        let origin = origin_after_change(&spec);
        if *spec.name != *LOOPBACK_USER && is_built_in(&spec) {
            // It was restricted for its password, which each login checks, too.
            spec.loopback_only = false;
        }
        spec.origin = origin;
        let hash = password_hash(password, rule.hashing)?;
        spec.signing_secret = secret_after_change(&spec, &hash);
        spec.password_hash = hash.into();
    }
    if let Some(SecretKey(secret)) = &change.secret_key {
        spec.signing_secret = (!secret.is_empty()).then(|| SigningSecret::new(secret));
    }
    if let Some(tags) = &change.tags {
        let tags = Vec::from_iter(tags.iter().map(|tag| Arc::from(&**tag)));
        if let Some(tag) = restricting_tags::dropped(&spec.tags, &tags).next() {
            return Err(ControlError::Refused(format!(
                "the tag {tag} restricts user \"{}\"; list it again, or end it with the tag no-{tag}",
                spec.name
            )));
        }
        spec.tags = restricting_tags::without_endings(tags);
    }
    if let Some(home) = &change.home {
        spec.home = (!home.is_empty()).then(|| home.as_str().into());
    }
    if let Some(max) = change.max_connections {
        spec.connections_max = u64::try_from(max).ok();
    }
    let (messages, bytes) = (change.max_publish_rate, change.max_publish_bytes_rate);
    limits::change_rate(&mut spec.publish_rate, messages, bytes);
    if let Some(max) = change.max_channels {
        spec.channels_max = u64::try_from(max).ok();
    }
    Ok(spec)
}

pub(super) fn find_user<'t>(
    topology: &'t Topology,
    name: &str,
) -> Result<&'t UserSpec, ControlError> {
    let missing = || ControlError::missing(ObjectKind::User, "user", name);
    topology.user(name).map(|user| &**user).ok_or_else(missing)
}

fn password_hash(password: &NewPassword, hashing: PasswordHashing) -> Result<String, ControlError> {
    let invalid = |text: &str| Err(ControlError::Invalid(text.to_owned()));
    match password {
        NewPassword::None => Ok(String::new()),
        NewPassword::Clear(ClearPassword(password)) if password.is_empty() => {
            invalid("the password is blank")
        }
        NewPassword::Clear(ClearPassword(password)) => {
            password::check_length(password).map_err(ControlError::Invalid)?;
            let refused = |error| ControlError::Refused(format!("no random salt: {error}"));
            hashing.hash(password.as_bytes()).map_err(refused)
        }
        NewPassword::Hash(hash) if !password::is_hash(&hash.0) => {
            invalid("this is not a password hash: `troika hash-password` prints one")
        }
        NewPassword::Hash(hash) => Ok(hash.0.clone()),
        NewPassword::RabbitmqHash(hash) => hashing.convert(&hash.0).map_err(ControlError::Invalid),
    }
}

pub(super) fn check_password(
    state: &ControlState,
    user: &str,
    password: &ClearPassword,
) -> Result<(), ControlError> {
    let topology = state.handle.topology()?;
    if state.logins.chain().is_some() {
        let request = LoginCheckRequest {
            user: user.to_owned(),
            password: Some(password.clone()),
            ..LoginCheckRequest::default()
        };
        let admission = login_check::log_in(state, &request, &topology, &Steps::off());
        return admission.map(drop).map_err(ControlError::Refused);
    }
    let hash = &find_user(&topology, user)?.password_hash;
    match password::verify(password.0.as_bytes(), hash) {
        true => Ok(()),
        false => Err(ControlError::Refused("wrong password".to_owned())),
    }
}

pub(super) fn delete_user(handle: &ControlHandle, name: &str) -> Result<(), ControlError> {
    let _alone = handle.lock_rewriting();
    find_user(&handle.topology()?, name)?;
    let name = name.into();
    apply_to_user(handle, TopologyChange::DeleteUser { name })
}

pub(super) fn set_permission(
    handle: &ControlHandle,
    change: &PermissionChange,
) -> Result<(), ControlError> {
    let spec = PermissionSpec {
        configure: checked_pattern(handle, &change.configure)?,
        write: checked_pattern(handle, &change.write)?,
        read: checked_pattern(handle, &change.read)?,
        ..PermissionSpec::new(&*change.user)
    };
    let _alone = handle.lock_rewriting();
    let topology = handle.topology()?;
    let names = scope(&topology, &change.vhost)?;
    let change = TopologyChange::SetPermission(names.with_kept_rules(spec));
    after_command(handle, || {
        change_in(handle, names.namespace(), change).map(drop)
    })
}

pub(super) fn delete_permission(
    handle: &ControlHandle,
    vhost: &str,
    user: &str,
) -> Result<(), ControlError> {
    let _alone = handle.lock_rewriting();
    let change = TopologyChange::DeletePermission { user: user.into() };
    after_command(handle, || change_in_vhost(handle, vhost, change))
}

pub(super) fn set_topic_permission(
    handle: &ControlHandle,
    change: &TopicPermissionChange,
) -> Result<(), ControlError> {
    let spec = TopicPermissionSpec {
        write: checked_pattern(handle, &stored_topic_pattern(&change.write))?,
        read: checked_pattern(handle, &stored_topic_pattern(&change.read))?,
        ..TopicPermissionSpec::new(&*change.user, &*change.exchange)
    };
    let change_request = TopologyChange::SetTopicPermission(spec);
    change_in_vhost(handle, &change.vhost, change_request)
}

pub(super) fn delete_topic_permission(
    handle: &ControlHandle,
    vhost: &str,
    user: &str,
    exchange: Option<&str>,
) -> Result<(), ControlError> {
    let change = TopologyChange::DeleteTopicPermissions {
        user: user.into(),
        address: exchange.map(Arc::from),
    };
    change_in_vhost(handle, vhost, change)
}

fn change_in_vhost(
    handle: &ControlHandle,
    vhost: &str,
    change: TopologyChange,
) -> Result<(), ControlError> {
    let namespace = scope(&handle.topology()?, vhost)?.namespace();
    change_in(handle, namespace, change).map(drop)
}

fn checked_pattern(handle: &ControlHandle, pattern: &str) -> Result<Arc<str>, ControlError> {
    let invalid = |error| {
        let text = format!("\"{pattern}\" is not a regular expression: {error}");
        ControlError::Invalid(text)
    };
    let compiled = compile_pattern(pattern);
    if compiled.as_ref().is_err_and(|error| error.is_too_large()) {
        handle.limit_met(Limit::PATTERN);
    }
    compiled.map_err(invalid)?;
    Ok(pattern.into())
}
