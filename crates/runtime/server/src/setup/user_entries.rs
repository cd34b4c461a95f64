//! The entries of `[[users]]`, which also stand for `TROIKA_USER` and for the users in other brokers' files.
//!
//! An entry creates its user. A note records what the entry said when it was last applied, and only a value that
//! differs from that record is applied again. An entry *owns* its user, which ends with it. An *initial* entry does
//! not: such are RabbitMQ's default user, and RocketMQ's first one.
//!
//! Invariants:
//! - An unchanged entry undoes no command, and a removed key lifts no limit on permissions.
//! - New credentials bring no deleted user back, unless its entry was removed in between. Rotation is routine.
//! - In an initial entry, a password that everybody knows replaces no other. It is what remains when an operator
//!   removes the password from the settings.
//! - The record has only hashes.
//!
//! Caveat: release 0.6.0 has recorded only initial entries, and earlier releases none. See [`UserHistory`].

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::answer::AuditRow;
use broker::topology::{NamespaceAccess, SigningSecret, Topology, UserOrigin, UserSpec};
use config::password::{self, PasswordHashing};
use config::{PasswordConfig, PermissionConfig, ServerConfig, UserConfig};
use serde::{Deserialize, Serialize};

use crate::error::ServerError;
use crate::mailbox::{ControlHandle, LoopEnded};
use crate::setup::default_logins::{GUEST, has_open_guest};
use crate::setup::note::SetupNote;
use crate::setup::users::{self, DefinedUsers, UserChanges, is_built_in, secret_after_change};

pub(crate) const INITIAL_RECORD: &str = "\0users/initial";
pub(crate) const OWNED_RECORD: &str = "\0users/configured";
/// It also has the entries that were removed.
const INITIAL: SetupNote<EntryRecord> = SetupNote::new(INITIAL_RECORD);
/// It is apart, because a leader of 0.6.0 takes all in the other note for initial entries. A repair removes it
/// by its name.
const OWNED: SetupNote<EntryRecord> = SetupNote::new(OWNED_RECORD);
/// The default passwords of RabbitMQ, and of Bitnami's image.
const PUBLIC_PASSWORDS: [&str; 2] = ["guest", "bitnami"];

type EntryRecord = BTreeMap<String, EntryValues>;

/// What an entry said when it was last applied.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
struct EntryValues {
    password_hash: String,
    secret_hash: String,
    tags: Vec<String>,
    loopback_only: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    home: Option<String>,
    permissions: Option<Vec<PermissionConfig>>,
    /// The configuration still has the entry.
    is_listed: bool,
}

/// Which values of an entry replace those of its user.
struct DueValues {
    password: bool,
    secret: bool,
    tags: bool,
    loopback_only: bool,
    home: bool,
}

/// Tells commands from changes of the settings, for an entry without a record.
#[derive(Clone, Copy)]
pub enum UserHistory<'a> {
    /// The last changes that the audit log remembers, the oldest first.
    Audited(&'a [AuditRow]),
    /// A cluster has applied these very settings, so each difference comes from a command.
    SameSettings,
}

/// Plans the changes for all entries.
pub(super) struct UserEntries<'a> {
    pub topology: &'a Topology,
    pub config: &'a ServerConfig,
    pub history: UserHistory<'a>,
    pub defined: &'a DefinedUsers<'a>,
}

/// Whether an earlier release has applied the entries last. Computes no hash.
pub(super) fn lack_record(topology: &Topology, config: &ServerConfig) -> bool {
    let [initial, owned] = [INITIAL, OWNED].map(|it| it.read(topology).unwrap_or_default());
    let is_recorded = |entry: &UserConfig| {
        let record = if entry.initial { &initial } else { &owned };
        let origin = topology.user(&entry.name).map(|user| user.origin);
        // The hash of the shared settings is the same whether `TROIKA_SECRET_KEY` is the password or is unset.
        let has_key = |it: &EntryValues| it.secret_hash.is_empty() == entry.secret_key.is_none();
        record.get(&entry.name).is_some_and(has_key)
            && !(entry.initial && origin == Some(UserOrigin::Configuration))
    };
    let owners = config.users.iter().filter(|entry| !entry.initial);
    owners.count() < owned.len() || !config.users.iter().all(is_recorded)
}

fn has_public_password(entry: &UserConfig) -> bool {
    let is_public = |it: &String| entry.initial && PUBLIC_PASSWORDS.contains(&&**it);
    matches!(&entry.password, Some(PasswordConfig::Clear(it)) if is_public(it))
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
    let recent = handle.ask_in_any_role(|view| view.audit.recent())?;
    Ok(recent.rows())
}

impl UserHistory<'_> {
    pub const NONE: UserHistory<'static> = UserHistory::Audited(&[]);

    /// The changes of a user, or of its permissions. `kind` follows the verb in their action.
    fn rows(&self, name: &str, kind: &str) -> Vec<&AuditRow> {
        let UserHistory::Audited(rows) = self else {
            return Vec::new();
        };
        let is_about = |row: &&AuditRow| {
            let object = row.action.split_once(' ').map(|(_, object)| object);
            row.name == name && row.refused.is_none() && object == Some(kind)
        };
        rows.iter().filter(is_about).collect()
    }

    fn is_applied(&self) -> bool {
        matches!(self, UserHistory::SameSettings)
    }

    /// Whether nothing has changed the user since its creation.
    fn is_untouched(&self, name: &str) -> bool {
        matches!(self.rows(name, "user")[..], [row] if is_creation(row))
    }

    /// Whether a command may have set this field of the user.
    fn has_changed(&self, name: &str, field: &str) -> bool {
        let rows = self.rows(name, "user");
        let created = usize::from(rows.first().is_some_and(|row| is_creation(row)));
        self.is_applied() || rows[created..].iter().any(|row| has_field(row, field))
    }

    /// Whether a command may have changed a permission that the entry has set.
    fn has_changed_permission(&self, name: &str, vhost: &str) -> bool {
        let mut rows = self.rows(name, "permission");
        rows.retain(|row| row.vhost.as_deref().unwrap_or(Topology::DEFAULT_NAMESPACE) == vhost);
        self.is_applied() || rows.len() > 1 || rows.iter().any(|row| is_deletion(row))
    }

    fn is_deleted(&self, name: &str) -> bool {
        let rows = self.rows(name, "user");
        self.is_applied() || rows.last().is_some_and(|row| is_deletion(row))
    }
}

fn has_field(row: &AuditRow, field: &str) -> bool {
    row.value.as_ref().is_some_and(|it| it.get(field).is_some())
}

/// A creation names the tags and the credentials together.
fn is_creation(row: &AuditRow) -> bool {
    has_field(row, "tags") && (has_field(row, "password") || has_field(row, "secret_key"))
}

fn is_deletion(row: &AuditRow) -> bool {
    row.action.starts_with("delete")
}

impl EntryValues {
    /// Keeps the hashes of `before` for credentials that are the same, so that equal values compare as equal.
    fn of(
        entry: &UserConfig,
        before: &EntryValues,
        hashing: PasswordHashing,
    ) -> Result<EntryValues, ServerError> {
        let secret = entry.secret_key.as_ref().map(|it| &*it.0);
        let password_hash = users::password_hash(entry, Some(&before.password_hash), hashing)?;
        let secret_hash = match secret {
            Some(_) if is_secret_of(secret, &before.secret_hash) => before.secret_hash.clone(),
            // A slow hash would protect nothing, because the log has the key itself.
            Some(secret) => password::fast_hash(secret.as_bytes())?,
            None => String::new(),
        };
        Ok(EntryValues {
            password_hash,
            secret_hash,
            tags: entry.tags.clone(),
            loopback_only: entry.loopback_only,
            home: entry.home.clone(),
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

impl UserEntries<'_> {
    pub fn plan(&self, changes: &mut UserChanges) -> Result<(), ServerError> {
        let [before, owned] = [INITIAL, OWNED].map(|it| it.read(self.topology).unwrap_or_default());
        let (mut record, mut now_owned) = (before.clone(), EntryRecord::new());
        record.values_mut().for_each(|it| it.is_listed = false);
        let mut initial_names = Vec::new();
        for entry in &self.config.users {
            let name = &entry.name;
            let entry = &self.storable(entry, changes);
            let values = match owned
                .get(name)
                .or(before.get(name).filter(|_| entry.initial))
            {
                Some(applied) => self.follow(entry, applied, changes)?,
                None => self.begin(entry, !before.is_empty(), changes)?,
            };
            if entry.initial {
                initial_names.push(name);
                record.insert(name.clone(), values);
            } else {
                now_owned.insert(name.clone(), values);
            }
        }
        if let [new_name] = initial_names[..]
            && !before.contains_key(new_name)
            && changes.sets(new_name)
            && let Some(name) = self.renamed(&before)
        {
            record.remove(name);
            changes.delete(name);
        }
        for (note, old, new) in [(INITIAL, &before, &record), (OWNED, &owned, &now_owned)] {
            if old != new {
                changes.note(note.set(new));
            }
        }
        Ok(())
    }

    /// The entry with the stored password in place of a hash that the cluster cannot take yet. A refusal would keep
    /// all other users and settings out, too.
    fn storable(&self, entry: &UserConfig, changes: &mut UserChanges) -> UserConfig {
        let mut storable = entry.clone();
        if let Some(PasswordConfig::Hash(hash)) = &entry.password
            && PasswordHashing::Pbkdf2.is_used_by(hash)
            && let Err(refusal) = self.topology.check_pbkdf2()
        {
            let name = &entry.name;
            changes.warn(format!(
                "user {name} does not get the password in the settings: {refusal}; then run `troika cluster \
                 apply-config`"
            ));
            let known = self.topology.user(name).filter(|it| !is_built_in(it));
            storable.password = known.map(|it| PasswordConfig::Hash(it.password_hash.to_string()));
        }
        storable
    }

    fn hashing(&self) -> PasswordHashing {
        match self.config.access.password_hashing {
            PasswordHashing::Pbkdf2 if self.topology.check_pbkdf2().is_err() => {
                PasswordHashing::Argon2id
            }
            configured => configured,
        }
    }

    /// The user whose entry has got another name, unless a command has given it other credentials.
    fn renamed<'r>(&self, before: &'r EntryRecord) -> Option<&'r str> {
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
        applied: &EntryValues,
        changes: &mut UserChanges,
    ) -> Result<EntryValues, ServerError> {
        let values = EntryValues::of(entry, applied, self.hashing())?;
        // The same password gets another hash if `access.password_hashing` has changed.
        let has_new_hash = values.password_hash != applied.password_hash;
        let has_new_password = has_new_hash && !is_password_of(entry, &applied.password_hash);
        let has_new_secret = values.secret_hash != applied.secret_hash;
        let known = self.topology.user(&entry.name);
        if has_new_password && has_public_password(entry) {
            if let Some(known) = known {
                let name = &entry.name;
                changes.warn(format!(
                    "user {name} keeps its password: a default one replaces no other"
                ));
                let origin = self.origin(entry);
                changes.set(
                    Some(known),
                    UserSpec {
                        origin,
                        ..UserSpec::clone(known)
                    },
                );
            }
            return Ok(EntryValues {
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
                self.create(entry, &values, None, changes);
            }
            return Ok(values);
        };
        let due = DueValues {
            password: has_new_password
                || has_new_hash && *known.password_hash == *applied.password_hash,
            secret: has_new_secret,
            tags: values.tags != applied.tags,
            loopback_only: values.loopback_only != applied.loopback_only,
            home: values.home != applied.home,
        };
        let mut user = self.updated(entry, &values, known, &due);
        if values.permissions != applied.permissions {
            user.needs_permissions |= values.permissions.is_some();
            self.follow_permissions(entry, applied.permissions.as_deref(), changes);
        }
        changes.set(Some(known), user);
        Ok(values)
    }

    /// Sets the permissions that are new in the entry, and deletes those that it no longer gives.
    fn follow_permissions(
        &self,
        entry: &UserConfig,
        applied: Option<&[PermissionConfig]>,
        changes: &mut UserChanges,
    ) {
        let name = &entry.name;
        let Some(listed) = &entry.permissions else {
            return changes.warn(format!(
                "user {name} keeps its permissions, although its settings no longer list any; \
                 `troika permission set {name}` changes them"
            ));
        };
        changes.grant(entry, |it| !applied.is_some_and(|old| old.contains(it)));
        for namespace in self.topology.namespaces() {
            let is_here = |it: &PermissionConfig| *it.vhost == *namespace.spec.name;
            let was_given = match (applied, self.topology.scope(namespace.id).access(name)) {
                (Some(old), _) => old.iter().any(is_here),
                (None, NamespaceAccess::Limited(known)) => known.spec.permits_everything(),
                (None, NamespaceAccess::Refused | NamespaceAccess::Full) => false,
            };
            if was_given && !listed.iter().any(is_here) {
                changes.revoke(name, namespace.id);
            }
        }
    }

    fn origin(&self, entry: &UserConfig) -> UserOrigin {
        if entry.initial {
            UserOrigin::Runtime
        } else {
            UserOrigin::Configuration
        }
    }

    /// Applies all values of an entry.
    fn create(
        &self,
        entry: &UserConfig,
        values: &EntryValues,
        known: Option<&UserSpec>,
        changes: &mut UserChanges,
    ) {
        let (origin, user) = (
            self.origin(entry),
            users::spec(entry, &values.password_hash, known),
        );
        changes.set(known, UserSpec { origin, ..user });
        changes.grant(entry, |_| true);
    }

    fn updated(
        &self,
        entry: &UserConfig,
        values: &EntryValues,
        known: &UserSpec,
        due: &DueValues,
    ) -> UserSpec {
        let (mut user, secret) = (known.clone(), users::signing_secret(entry));
        user.origin = self.origin(entry);
        if due.secret {
            user.signing_secret = secret;
        } else if due.password && known.signing_secret != secret {
            user.signing_secret = secret_after_change(known, &values.password_hash);
        }
        if due.password {
            user.password_hash = values.password_hash.as_str().into();
        }
        if due.tags {
            user.tags = users::tags(entry);
        }
        if due.home {
            user.home = entry.home.as_deref().map(Into::into);
        }
        if due.loopback_only {
            user.loopback_only = entry.loopback_only;
        }
        user
    }

    /// Applies an entry without a record. `has_predecessor`: an initial one has a record.
    fn begin(
        &self,
        entry: &UserConfig,
        has_predecessor: bool,
        changes: &mut UserChanges,
    ) -> Result<EntryValues, ServerError> {
        let known = self.topology.user(&entry.name).map(|known| &**known);
        let own = known.filter(|known| !is_built_in(known));
        let stored = EntryValues {
            password_hash: own
                .map(|it| it.password_hash.to_string())
                .unwrap_or_default(),
            ..EntryValues::default()
        };
        let values = EntryValues::of(entry, &stored, self.hashing())?;
        let is_wanted = match own {
            Some(known) if known.origin == UserOrigin::Configuration => {
                self.take_over(entry, &values, known, changes);
                return Ok(values);
            }
            _ if !entry.initial => !self.history.is_applied(),
            Some(_) => !has_public_password(entry) && !self.history.is_applied(),
            None if self.is_replaced(entry) => false,
            // `guest` is what remains when an operator removes the name from the settings.
            None if has_predecessor && entry.name == GUEST => false,
            None if !self.is_secured() => known.is_some() || !self.history.is_applied(),
            None => !has_public_password(entry) && !self.history.is_deleted(&entry.name),
        };
        if is_wanted {
            self.create(entry, &values, known, changes);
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
        values: &EntryValues,
        known: &UserSpec,
        changes: &mut UserChanges,
    ) {
        let name = &entry.name;
        if self.is_replaced(entry) && !self.defined.contains(name) {
            if values.are_credentials_of(known) && has_public_password(entry) {
                return changes.delete(name);
            }
            changes.warn(format!(
                "user {name} stays, although RabbitMQ would have only the users of the definitions; \
                 `troika user delete {name}` deletes it"
            ));
        }
        let is_due = |field: &str| {
            if entry.initial {
                return self.history.is_untouched(name) && !has_public_password(entry);
            }
            !self.history.has_changed(name, field)
        };
        // Up to release 0.6.0, `TROIKA_PASSWORD` was also the secret key.
        let signs_with_password = entry.is_of_environment
            && known.signing_secret.is_some()
            && secret_after_change(known, "").is_none();
        let due = DueValues {
            password: is_due("password"),
            secret: is_due("secret_key") || signs_with_password,
            tags: is_due("tags"),
            loopback_only: !entry.initial || is_due("loopback_only"),
            home: entry.home.is_some() && is_due("home"),
        };
        let mut user = self.updated(entry, values, known, &due);
        user.needs_permissions |= entry.permissions.is_some();
        let is_kept =
            |vhost: &str| entry.initial || self.history.has_changed_permission(name, vhost);
        changes.grant(entry, |it| !is_kept(&it.vhost));
        if signs_with_password && user.signing_secret.is_none() {
            changes.warn(format!(
                "user {name} no longer has its password as a SecretKey; RocketMQ clients need TROIKA_SECRET_KEY"
            ));
        }
        let is_same = values.are_credentials_of(&user) && user.tags == users::tags(entry);
        if !is_same && !self.defined.contains(name) {
            changes.warn(format!(
                "user {name} keeps its stored credentials and tags, which differ from those in the settings; \
                 `troika user password {name}` sets a password"
            ));
        }
        changes.set(Some(known), user);
    }

    /// As in RabbitMQ, definitions with users take the place of the default user.
    fn is_replaced(&self, entry: &UserConfig) -> bool {
        entry.initial && entry.password.is_some() && !self.defined.is_empty()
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
