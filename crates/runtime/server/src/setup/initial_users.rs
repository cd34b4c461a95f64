//! The entries of `[[users]]` with `initial = true`: RabbitMQ's default user, and RocketMQ's first one.
//!
//! Such an entry creates an ordinary user, which then belongs to the commands. A reserved parameter records what the
//! entry said when it was last applied. Only a value that differs from that record is applied again.
//!
//! Invariants:
//! - An unchanged entry undoes no command, and a removed one deletes no user.
//! - New credentials bring no deleted user back, unless its entry was removed in between. Rotation is routine.
//! - A password that everybody knows replaces no other. It is what remains when an operator removes the password from
//!   the settings.
//! - The record has only hashes.
//!
//! Caveat: releases up to 0.5.0 have kept no record. See [`UserHistory`].

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::answer::AuditRow;
use broker::node::MACHINE_VERSION_THIRD;
use broker::topology::{SigningSecret, Topology, TopologyChange, UserOrigin, UserSpec};
use config::password::{self, PasswordHashing};
use config::{PasswordConfig, PermissionConfig, ServerConfig, UserConfig};
use serde::{Deserialize, Serialize};

use crate::error::ServerError;
use crate::mailbox::{ControlHandle, LoopEnded, LoopView, WithView};
use crate::setup::default_logins::{GUEST, has_open_guest};
use crate::setup::users::{self, DefinedUsers, UserChanges, is_built_in, secret_after_change};

/// A reserved parameter: the [`InitialValues`] by name, as JSON.
pub(crate) const RECORD: &str = "\0users/initial";
/// The default passwords of RabbitMQ, and of Bitnami's image.
const PUBLIC_PASSWORDS: [&str; 2] = ["guest", "bitnami"];

/// What an entry said when it was last applied.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
struct InitialValues {
    password_hash: String,
    secret_hash: String,
    tags: Vec<String>,
    loopback_only: bool,
    permissions: Option<Vec<PermissionConfig>>,
    /// The configuration still has the entry.
    is_listed: bool,
}

/// Tells commands from changes of the settings, for an entry without a record.
#[derive(Clone, Copy)]
pub enum UserHistory<'a> {
    /// The last changes that the audit log remembers, the oldest first.
    Audited(&'a [AuditRow]),
    /// A cluster has applied these very settings, so each difference comes from a command.
    SameSettings,
}

/// Plans the changes for all initial users.
pub(super) struct InitialUsers<'a> {
    pub topology: &'a Topology,
    pub config: &'a ServerConfig,
    pub history: UserHistory<'a>,
    pub defined: &'a DefinedUsers<'a>,
}

/// Whether this entry is applied as an initial one. Members of the first two releases cannot store the record.
pub(super) fn is_initial(topology: &Topology, entry: &UserConfig) -> bool {
    let has_record = topology.require_version(MACHINE_VERSION_THIRD, "initial users");
    entry.initial && has_record.is_ok()
}

/// Whether an earlier release has applied an entry last. Computes no hash.
pub(super) fn lack_record(topology: &Topology, config: &ServerConfig) -> bool {
    let record = read(topology);
    let mut entries = config.users.iter().filter(|it| is_initial(topology, it));
    entries.any(|entry| {
        let user = topology.user(&entry.name);
        !record.contains_key(&entry.name)
            || user.is_some_and(|user| user.origin == UserOrigin::Configuration)
    })
}

fn read(topology: &Topology) -> BTreeMap<String, InitialValues> {
    let text = topology.parameter(RECORD);
    // Only this module writes it.
    let record = text.and_then(|text| serde_json::from_str(text).ok());
    record.unwrap_or_default()
}

fn has_public_password(entry: &UserConfig) -> bool {
    matches!(&entry.password, Some(PasswordConfig::Clear(it)) if PUBLIC_PASSWORDS.contains(&&**it))
}

/// Whether a hash is that of the entry's password. An empty one stands for no password.
fn is_password_of(entry: &UserConfig, hash: &str) -> bool {
    match &entry.password {
        None => hash.is_empty(),
        Some(PasswordConfig::Hash(own)) => own == hash,
        Some(PasswordConfig::Clear(own)) => password::verify(own.as_bytes(), hash),
    }
}

fn is_secret_of(secret: Option<&str>, hash: &str) -> bool {
    secret.map_or(hash.is_empty(), |it| password::verify(it.as_bytes(), hash))
}

/// The rows for [`UserHistory::Audited`]. None if no entry needs them.
pub(crate) fn audited_changes(
    handle: &ControlHandle,
    topology: &Topology,
    config: &ServerConfig,
) -> Result<Vec<AuditRow>, LoopEnded> {
    if !lack_record(topology, config) {
        return Ok(Vec::new());
    }
    let recent = handle.ask(WithView(|view: &mut LoopView<'_>| view.audit.recent()))?;
    Ok(recent.rows())
}

impl UserHistory<'_> {
    pub const NONE: UserHistory<'static> = UserHistory::Audited(&[]);

    fn rows(&self, name: &str) -> Vec<&AuditRow> {
        let UserHistory::Audited(rows) = self else {
            return Vec::new();
        };
        let is_about = |row: &&AuditRow| {
            row.name == name && row.refused.is_none() && row.action.ends_with(" user")
        };
        rows.iter().filter(is_about).collect()
    }

    /// Whether nothing has changed the user since its creation, which is the only change that names its tags and
    /// its credentials together.
    fn is_untouched(&self, name: &str) -> bool {
        let has =
            |row: &AuditRow, field| row.value.as_ref().is_some_and(|it| it.get(field).is_some());
        matches!(self.rows(name)[..], [row] if has(row, "tags") && (has(row, "password") || has(row, "secret_key")))
    }

    fn is_deleted(&self, name: &str) -> bool {
        let is_deletion = |row: &&AuditRow| row.action.starts_with("delete");
        matches!(self, UserHistory::SameSettings) || self.rows(name).last().is_some_and(is_deletion)
    }
}

impl InitialValues {
    /// Keeps the hashes of `before` for credentials that are the same, so that equal values compare as equal.
    fn of(
        entry: &UserConfig,
        before: &InitialValues,
        hashing: PasswordHashing,
    ) -> Result<InitialValues, ServerError> {
        let secret = entry.secret_key.as_ref().map(|it| &*it.0);
        let password_hash = if is_password_of(entry, &before.password_hash) {
            before.password_hash.clone()
        } else {
            users::password_hash(entry, None, hashing)?
        };
        let secret_hash = match secret {
            Some(_) if is_secret_of(secret, &before.secret_hash) => before.secret_hash.clone(),
            Some(secret) => hashing.hash(secret.as_bytes())?,
            None => String::new(),
        };
        Ok(InitialValues {
            password_hash,
            secret_hash,
            tags: entry.tags.clone(),
            loopback_only: entry.loopback_only,
            permissions: entry.permissions.clone(),
            is_listed: true,
        })
    }

    /// Whether no command has changed the credentials of this user.
    fn are_credentials_of(&self, user: &UserSpec) -> bool {
        let secret = user.signing_secret.as_ref().map(SigningSecret::reveal);
        *user.password_hash == *self.password_hash && is_secret_of(secret, &self.secret_hash)
    }
}

impl InitialUsers<'_> {
    pub fn plan(&self, changes: &mut UserChanges) -> Result<(), ServerError> {
        let before = read(self.topology);
        let mut record = before.clone();
        record.values_mut().for_each(|it| it.is_listed = false);
        let entries = self.config.users.iter();
        let entries = Vec::from_iter(entries.filter(|it| is_initial(self.topology, it)));
        for entry in &entries {
            let values = match before.get(&entry.name) {
                Some(applied) => self.follow(entry, applied, changes)?,
                None => self.begin(entry, !before.is_empty(), changes)?,
            };
            record.insert(entry.name.clone(), values);
        }
        if let [entry] = entries[..]
            && !before.contains_key(&entry.name)
            && changes.sets(&entry.name)
            && let Some(name) = self.renamed(&before)
        {
            record.remove(name);
            changes.delete(name);
        }
        if record != before {
            let value = serde_json::to_string(&record).expect("plain data").into();
            let name = RECORD.into();
            changes.note(TopologyChange::SetParameter { name, value });
        }
        Ok(())
    }

    /// The user whose entry has got another name, unless a command has given it other credentials.
    fn renamed<'r>(&self, before: &'r BTreeMap<String, InitialValues>) -> Option<&'r str> {
        let listed = Vec::from_iter(before.iter().filter(|(_, values)| values.is_listed));
        let [(name, values)] = listed[..] else {
            return None;
        };
        let is_configured = self.config.users.iter().any(|it| it.name == *name);
        (!is_configured && values.are_credentials_of(self.topology.user(name)?)).then_some(name)
    }

    /// Applies what has changed in an entry.
    fn follow(
        &self,
        entry: &UserConfig,
        applied: &InitialValues,
        changes: &mut UserChanges,
    ) -> Result<InitialValues, ServerError> {
        let values = InitialValues::of(entry, applied, self.config.access.password_hashing)?;
        let has_new_password = values.password_hash != applied.password_hash;
        let has_new_secret = values.secret_hash != applied.secret_hash;
        let known = self.topology.user(&entry.name);
        if has_new_password && has_public_password(entry) {
            if let Some(known) = known {
                let name = &entry.name;
                changes.warn(format!(
                    "user {name} keeps its password: a default one replaces no other"
                ));
                changes.set(Some(known), released(known));
            }
            return Ok(InitialValues {
                is_listed: false,
                ..applied.clone()
            });
        }
        let Some(known) = known else {
            let is_wanted = (has_new_password || has_new_secret) && !self.is_replaced(entry);
            if is_wanted && applied.is_listed {
                let name = &entry.name;
                changes.warn(format!(
                    "user {name} stays deleted, although its settings have new credentials; \
                     `troika user add {name}` creates it"
                ));
            } else if is_wanted {
                changes.create(entry, &values.password_hash, None);
            }
            return Ok(values);
        };
        let mut user = released(known);
        if has_new_password {
            user.signing_secret = secret_after_change(known, &values.password_hash);
            user.password_hash = values.password_hash.as_str().into();
        }
        if has_new_secret {
            user.signing_secret = users::signing_secret(entry);
        }
        if values.tags != applied.tags {
            user.tags = users::tags(entry);
        }
        if values.loopback_only != applied.loopback_only {
            user.loopback_only = values.loopback_only;
        }
        if values.permissions != applied.permissions {
            user.needs_permissions = values.permissions.is_some();
            changes.grant(entry);
        }
        changes.set(Some(known), user);
        Ok(values)
    }

    /// Applies an entry without a record. `has_predecessor`: another one has a record.
    fn begin(
        &self,
        entry: &UserConfig,
        has_predecessor: bool,
        changes: &mut UserChanges,
    ) -> Result<InitialValues, ServerError> {
        let known = self.topology.user(&entry.name).map(|known| &**known);
        let own = known.filter(|known| !is_built_in(known));
        let stored = InitialValues {
            password_hash: own
                .map(|it| it.password_hash.to_string())
                .unwrap_or_default(),
            ..InitialValues::default()
        };
        let values = InitialValues::of(entry, &stored, self.config.access.password_hashing)?;
        let is_wanted = match own {
            Some(known) if known.origin == UserOrigin::Configuration => {
                self.take_over(entry, &values, known, changes);
                return Ok(values);
            }
            Some(_) => !has_public_password(entry) && !self.is_applied(),
            None if self.is_replaced(entry) => false,
            // `guest` is what remains when an operator removes the name from the settings.
            None if has_predecessor && entry.name == GUEST => false,
            None if !self.is_secured() => known.is_some() || !self.is_applied(),
            None => !has_public_password(entry) && !self.history.is_deleted(&entry.name),
        };
        if is_wanted {
            changes.create(entry, &values.password_hash, known);
        } else if self.is_replaced(entry) {
            if known.is_some_and(is_built_in) && !self.defined.contains(&entry.name) {
                changes.delete(&entry.name);
            }
            changes.warn(format!(
                "the settings do not create user {}: as in RabbitMQ, the users of the definitions take its place",
                entry.name
            ));
        } else {
            let name = &entry.name;
            changes.warn(format!(
                "the settings neither create nor change user {name}: the stored users decide"
            ));
        }
        Ok(values)
    }

    /// For a user that an earlier release has reset at each start.
    fn take_over(
        &self,
        entry: &UserConfig,
        values: &InitialValues,
        known: &UserSpec,
        changes: &mut UserChanges,
    ) {
        let name = &entry.name;
        let is_same = values.are_credentials_of(known);
        if !self.defined.is_empty() && !self.defined.contains(name) {
            if is_same && has_public_password(entry) {
                return changes.delete(name);
            }
            changes.warn(format!(
                "user {name} stays, although RabbitMQ would have only the users of the definitions; \
                 `troika user delete {name}` deletes it"
            ));
        }
        let mut user = released(known);
        if !is_same && self.history.is_untouched(name) && !has_public_password(entry) {
            user.password_hash = values.password_hash.as_str().into();
            user.signing_secret = users::signing_secret(entry);
        } else if !is_same && !self.defined.contains(name) {
            changes.warn(format!(
                "user {name} keeps its stored credentials, which differ from those in the settings; \
                 `troika user password {name}` sets a password"
            ));
        }
        changes.set(Some(known), user);
    }

    /// As in RabbitMQ, definitions with users take the place of the default user.
    fn is_replaced(&self, entry: &UserConfig) -> bool {
        entry.password.is_some() && !self.defined.is_empty()
    }

    fn is_applied(&self) -> bool {
        matches!(self.history, UserHistory::SameSettings)
    }

    /// Whether commands have created a user, and `guest` has ended. That may also have been so if all users are gone,
    /// as after the loss of the checkpoints.
    fn is_secured(&self) -> bool {
        let mut users = self.topology.users();
        let has_lost_all = self.topology.user_count() == 0 && self.topology.has_had_users();
        has_lost_all
            || !has_open_guest(self.topology)
                && users.any(|user| user.origin == UserOrigin::Runtime)
    }
}

/// The same user, which only a command deletes.
fn released(user: &UserSpec) -> UserSpec {
    UserSpec {
        origin: UserOrigin::Runtime,
        ..user.clone()
    }
}
