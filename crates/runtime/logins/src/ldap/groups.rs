//! The groups of a user, also those that it is in through others, and what the settings give them.
//!
//! A user with too many groups is refused, not cut short, because a missing group can grant a right under `not`.

use std::collections::{BTreeMap, HashMap, HashSet};

use broker::topology::Action;
use config::activemq::GROUP_TAG_PREFIX;
use config::logins::ldap::{
    EVERYONE, LdapDn, LdapGroupConfig, LdapPermissionConfig, LdapValues, LdapVariable,
    SearchFilter, SearchScope, USERNAME_PLACEHOLDER,
};
use gateway::access::{Grant, GrantPattern, Grants};
use ldap3_proto::proto::LdapFilter;

use super::LdapDirectory;
use super::dn::{ComparableDn, components, domain_of, folded, own_value};
use super::pool::{DirectorySession, Searcher};
use super::search::{DirectoryEntry, DirectorySearch, SearchOutcome, filled};
use super::user::DirectoryUser;
use crate::{AccountRights, BackendFailure};

const GROUPS_MAX: usize = 1000;
/// Of groups in groups, with those that list the user.
const LEVELS_MAX: usize = 16;
/// The groups whose parents one search finds.
const BATCH_MAX: usize = 32;
const ACTIONS: [Action; 3] = [Action::Configure, Action::Write, Action::Read];

/// How the groups that contain a user or a group are found.
pub(super) struct GroupSearch<'a> {
    pub base: &'a str,
    pub scope: SearchScope,
    pub of_user: &'a SearchFilter,
    /// `None` if groups in groups do not count.
    pub of_group: Option<&'a SearchFilter>,
    pub name_attribute: Option<&'a str>,
}

#[derive(Default)]
pub(super) struct FoundGroups {
    pub dns: HashSet<ComparableDn>,
    names: Vec<String>,
}

fn too_many() -> BackendFailure {
    BackendFailure::Refused(format!(
        "the user is in more than {GROUPS_MAX} groups, or in more than the directory lists at once"
    ))
}

impl FoundGroups {
    /// Whether the group is new. In a circle of groups, the search ends at one that is not.
    fn add(&mut self, dn: &LdapDn, level: usize) -> Result<bool, BackendFailure> {
        let is_new = self.dns.insert(ComparableDn::of(dn.as_str()));
        if is_new && level >= LEVELS_MAX {
            let why = format!("the groups of the user are nested more than {LEVELS_MAX} deep");
            return Err(BackendFailure::Refused(why));
        }
        match self.dns.len() > GROUPS_MAX {
            true => Err(too_many()),
            false => Ok(is_new),
        }
    }

    fn includes(&self, group: &LdapGroupConfig) -> bool {
        let name = folded(&group.name);
        name == EVERYONE
            || name.contains('=') && self.dns.contains(&ComparableDn::of(&name))
            || !name.contains('=') && self.names.iter().any(|own| folded(own) == name)
    }
}

impl GroupSearch<'_> {
    pub async fn run(
        &self,
        values: &LdapValues<'_>,
        searcher: Searcher<'_>,
        session: &mut DirectorySession<'_>,
    ) -> Result<FoundGroups, BackendFailure> {
        let mut found = FoundGroups::default();
        let (mut filters, mut level) = (vec![filled(self.of_user, values)], 0);
        while !filters.is_empty() {
            let mut next = Vec::new();
            for batch in filters.chunks(BATCH_MAX) {
                for group in self.matching(batch, searcher, session).await? {
                    if found.add(&group.dn, level)? {
                        let names = self.name_attribute.map(|name| group.values(name));
                        found.names.extend_from_slice(names.unwrap_or_default());
                        let values = values.with(LdapVariable::GroupDn, group.dn.as_str());
                        next.extend(self.of_group.map(|filter| filled(filter, &values)));
                    }
                }
            }
            if found.names.len() > GROUPS_MAX {
                return Err(too_many());
            }
            (filters, level) = (next, level + 1);
        }
        Ok(found)
    }

    async fn matching(
        &self,
        filters: &[LdapFilter],
        searcher: Searcher<'_>,
        session: &mut DirectorySession<'_>,
    ) -> Result<Vec<DirectoryEntry>, BackendFailure> {
        let search = DirectorySearch::below(self.base, self.scope, LdapFilter::Or(filters.into()));
        match session
            .search(searcher, &search.reading(self.name_attribute))
            .await?
        {
            SearchOutcome::Found(groups) => Ok(groups),
            SearchOutcome::TooMany => Err(too_many()),
            SearchOutcome::NoBase(why) => Err(BackendFailure::Unavailable(format!(
                "the groups below {} cannot be searched: {why}",
                self.base
            ))),
        }
    }
}

/// The values of an attribute; `None` if the entry cannot be read.
pub(super) async fn attribute(
    dn: LdapDn,
    name: &str,
    searcher: Searcher<'_>,
    session: &mut DirectorySession<'_>,
) -> Result<Option<Vec<String>>, BackendFailure> {
    let search = DirectorySearch::of_entry(dn).reading([name]);
    match session.search(searcher, &search).await? {
        SearchOutcome::Found(found) => found.first().map(|it| all_values(it, name)).transpose(),
        SearchOutcome::NoBase(_) | SearchOutcome::TooMany => Ok(None),
    }
}

fn all_values(entry: &DirectoryEntry, name: &str) -> Result<Vec<String>, BackendFailure> {
    if entry.is_partial() || entry.values(name).len() > GROUPS_MAX {
        let why = format!("{} has too many values of {name}", entry.dn);
        return Err(BackendFailure::Refused(why));
    }
    Ok(entry.values(name).to_vec())
}

/// Groups entries that one search can find, each batch with the DN at which that begins.
fn batches(entries: Vec<LdapDn>, base: &str) -> Vec<(String, Vec<LdapDn>)> {
    let (mut by_root, comparable) = (BTreeMap::<_, Vec<_>>::new(), ComparableDn::of(base));
    for dn in entries {
        let root = match ComparableDn::of(dn.as_str()).depth_below(&comparable) {
            Some(_) => base.to_owned(),
            None => domain_of(dn.as_str()),
        };
        by_root.entry(root).or_default().push(dn);
    }
    let mut batches = Vec::new();
    for (root, entries) in by_root {
        batches.extend(
            entries
                .chunks(BATCH_MAX)
                .map(|it| (root.clone(), it.to_vec())),
        );
    }
    batches
}

/// The values of an attribute in several entries below `root`.
///
/// Directories have no common attribute for the DN, but all index its first part. So the search asks for those, and
/// namesakes are left out afterwards. An entry that it does not find is read alone.
async fn attributes(
    root: &str,
    entries: Vec<LdapDn>,
    name: &str,
    searcher: Searcher<'_>,
    session: &mut DirectorySession<'_>,
) -> Result<Vec<String>, BackendFailure> {
    let mut found = HashMap::new();
    if entries.len() > 1 {
        let filter = LdapFilter::Or(entries.iter().filter_map(naming_filter).collect());
        let search = DirectorySearch::below(root, SearchScope::Subtree, filter).reading([name]);
        if let SearchOutcome::Found(all) = session.search(searcher, &search).await? {
            for entry in all {
                found.insert(ComparableDn::of(entry.dn.as_str()), entry);
            }
        }
    }
    let mut values = Vec::new();
    for dn in entries {
        let known = found.remove(&ComparableDn::of(dn.as_str()));
        values.extend(match known {
            Some(entry) => all_values(&entry, name)?,
            None => attribute(dn, name, searcher, session)
                .await?
                .unwrap_or_default(),
        });
    }
    Ok(values)
}

fn naming_filter(dn: &LdapDn) -> Option<LdapFilter> {
    let (attribute, value) = components(dn.as_str()).next()?.swap_remove(0);
    Some(LdapFilter::Equality(attribute.to_lowercase(), value))
}

impl LdapDirectory {
    /// By an attribute such as `memberOf`. Only a group below the base has a name: elsewhere, others may be free
    /// to create one that is called `admins`.
    async fn listed_groups(
        &self,
        user: &DirectoryUser,
        (base, member_of): (&str, &str),
        searcher: Searcher<'_>,
        session: &mut DirectorySession<'_>,
    ) -> Result<FoundGroups, BackendFailure> {
        let (written_base, base) = (base, ComparableDn::of(base));
        let is_below = |dn: &str| match ComparableDn::of(dn).depth_below(&base) {
            Some(depth) => depth == 1 || self.config.group_scope == SearchScope::Subtree,
            None => false,
        };
        let mut found = FoundGroups::default();
        let (mut members, mut level) = (vec![user.dn.clone()], 0);
        while !members.is_empty() && (level == 0 || self.config.nested_groups) {
            for (root, batch) in batches(std::mem::take(&mut members), written_base) {
                for group in attributes(&root, batch, member_of, searcher, session).await? {
                    let name = own_value(&group).filter(|_| is_below(&group));
                    let group = LdapDn::trusted(group);
                    if found.add(&group, level)? {
                        found.names.extend(name);
                        members.push(group);
                    }
                }
            }
            level += 1;
        }
        Ok(found)
    }

    async fn memberships(
        &self,
        user: &DirectoryUser,
        session: &mut DirectorySession<'_>,
    ) -> Result<FoundGroups, BackendFailure> {
        let config = &self.config;
        let searcher = || self.reader(user.credentials.as_ref());
        let mut found = match (&config.group_base, &config.member_of_attribute) {
            (Some(base), Some(name)) => {
                self.listed_groups(user, (base, name), searcher()?, session)
                    .await?
            }
            (Some(base), None) => {
                let search = GroupSearch {
                    base,
                    scope: config.group_scope,
                    of_user: &config.group_filter,
                    of_group: config.nested_groups.then_some(&*config.nested_filter),
                    name_attribute: Some(&config.group_name_attribute),
                };
                search.run(&user.values(), searcher()?, session).await?
            }
            (None, _) => FoundGroups::default(),
        };
        if let Some(name) = &config.role_attribute {
            found.names.extend(
                attribute(user.dn.clone(), name, searcher()?, session)
                    .await?
                    .unwrap_or_default(),
            );
        }
        found.names.sort();
        found.names.dedup();
        Ok(found)
    }
}

impl DirectoryUser {
    pub fn values(&self) -> LdapValues<'_> {
        LdapValues::of_user(&self.name).with(LdapVariable::UserDn, self.dn.as_str())
    }
}

/// The tags and grants of all groups of a user.
pub(super) async fn rights(
    directory: &LdapDirectory,
    user: &DirectoryUser,
    session: &mut DirectorySession<'_>,
) -> Result<(Vec<String>, AccountRights), BackendFailure> {
    let found = directory.memberships(user, session).await?;
    session
        .steps
        .note(|| format!("its groups are {:?}", found.names));
    let (mut tags, mut grants) = (Vec::new(), Vec::new());
    for group in directory
        .config
        .groups
        .iter()
        .filter(|it| found.includes(it))
    {
        tags.extend(group.tags.iter().cloned());
        for permission in &group.permissions {
            grants.extend(grants_of(permission, &user.name).map_err(BackendFailure::Refused)?);
        }
    }
    tags.sort();
    tags.dedup();
    tags.extend(
        found
            .names
            .iter()
            .map(|name| format!("{GROUP_TAG_PREFIX}{name}")),
    );
    Ok((tags, granted(grants)?))
}

fn grants_of(permission: &LdapPermissionConfig, name: &str) -> Result<Vec<Grant>, String> {
    let compiled = |pattern: &str| match pattern {
        ".*" => Ok(GrantPattern::any()),
        _ => GrantPattern::regex(&patterns::with_literal(pattern, USERNAME_PLACEHOLDER, name)),
    };
    let vhost = match &*permission.vhost {
        EVERYONE => GrantPattern::any(),
        name => GrantPattern::exact(name),
    };
    let keys = permission.keys.as_deref().unwrap_or(".*");
    let values = vec![(USERNAME_PLACEHOLDER.to_owned(), name.to_owned())];
    let key = compiled(keys)?.made_from(|| GrantPattern::regex(keys), values)?;
    let grant = |(action, pattern): (Action, &Option<String>)| {
        Ok(Grant {
            vhost: vhost.clone(),
            action,
            name: compiled(pattern.as_deref().unwrap_or_default())?,
            key: Some(key.clone()),
        })
    };
    let patterns = [&permission.configure, &permission.write, &permission.read];
    ACTIONS.into_iter().zip(patterns).map(grant).collect()
}

pub(super) fn all_rights() -> Result<AccountRights, BackendFailure> {
    let grant = |action| Grant {
        vhost: GrantPattern::any(),
        action,
        name: GrantPattern::any(),
        key: Some(GrantPattern::any()),
    };
    granted(ACTIONS.map(grant).into())
}

fn granted(grants: Vec<Grant>) -> Result<AccountRights, BackendFailure> {
    let grants = Grants::new(grants).map_err(|why| BackendFailure::Refused(why.into()))?;
    Ok(AccountRights::Granted(grants))
}
