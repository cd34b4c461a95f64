//! Evaluates RabbitMQ's queries.
//!
//! What the directory says about a user is remembered for a minute, and what depends on nothing but the user is
//! read at the login. So most decisions need no request, and a change in the directory still reaches open connections.

mod moved;

use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use broker::topology::Action;
use config::logins::ldap::{
    FilterOperator, LdapDn, LdapQuery, LdapTemplate, LdapValues, LdapVariable, QueryOperand,
    SearchFilter, SearchScope,
};
use gateway::access::{AskedRight, RightsQuestion};
use ldap3_proto::proto::LdapFilter;
use patterns::budget::StepBudget;

use super::LdapDirectory;
use super::dn::ComparableDn;
use super::groups::{self, GroupSearch};
use super::pool::DirectorySession;
use super::search::{DirectorySearch, SearchOutcome};
use super::user::DirectoryUser;
use crate::{AccountRights, Answering, BackendFailure, Decider, LoginAttempt, Steps};

const REMEMBERED_FOR: Duration = Duration::from_secs(60);
/// Of the facts of one login.
const FACTS_MAX: usize = 32;
/// Longer values of an attribute are not remembered.
const VALUE_BYTES_MAX: usize = 4 << 10;
/// Of the lookups that a login makes ahead.
const AHEAD_MAX: usize = 8;
/// For all regular expressions of one `match`.
const STEPS_MAX: u64 = 1 << 20;

/// What a query needs to know.
#[derive(Clone, PartialEq)]
enum FactLookup {
    Exists(LdapDn),
    /// The group, and its attribute.
    Lists(LdapDn, String),
    Nested(String, SearchScope),
    Attribute(LdapDn, String),
}

enum DirectoryFact {
    Holds(QueryVerdict),
    Groups(HashSet<ComparableDn>),
    Values(Vec<String>),
}

/// All but `Yes` deny.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum QueryVerdict {
    Yes,
    No,
    /// An entry does not exist, or `for` has no case. It never becomes `No`, which `not` would turn into `Yes`.
    Undefined,
    /// The negation of `Undefined`, at which RabbitMQ 4.3.6 stops the whole query.
    Aborted,
}

pub(super) struct QueryDecider {
    directory: Arc<LdapDirectory>,
    user: DirectoryUser,
    /// When the directory has admitted the user. The cache of logins can use a decider again much later.
    admitted: Instant,
    /// The oldest is first.
    facts: Mutex<VecDeque<(Instant, FactLookup, Arc<DirectoryFact>)>>,
}

impl From<bool> for QueryVerdict {
    fn from(holds: bool) -> QueryVerdict {
        if holds {
            QueryVerdict::Yes
        } else {
            QueryVerdict::No
        }
    }
}

/// The tags of a user, and who decides its rights.
pub(super) async fn rights(
    directory: &Arc<LdapDirectory>,
    user: DirectoryUser,
    attempt: &LoginAttempt,
    session: &mut DirectorySession<'_>,
) -> Result<(Vec<String>, AccountRights), BackendFailure> {
    let config = &directory.config;
    let decider = QueryDecider {
        directory: Arc::clone(directory),
        user,
        admitted: Instant::now(),
        facts: Mutex::default(),
    };
    let of_user = decider.user.values();
    let vhost = attempt.vhost.as_deref();
    let values = vhost.map_or(of_user, |it| of_user.with(LdapVariable::Vhost, it));
    let mut tags = Vec::new();
    for (tag, query) in config.tag_queries.iter().flat_map(|all| &all.0) {
        let verdict = decider.evaluate(query, &values, session).await?;
        session
            .steps
            .note(|| format!("the query for the tag {tag} gives {verdict:?}"));
        tags.extend((verdict == QueryVerdict::Yes).then(|| tag.clone()));
    }
    let queries = || config.access_queries().into_iter().flatten();
    if queries().all(|query| *query == LdapQuery::Constant(true)) {
        return Ok((tags, groups::all_rights()?));
    }
    let mut ahead = Vec::new();
    for lookup in queries()
        .flat_map(LdapQuery::parts)
        .flat_map(|it| known_lookups(it, &of_user))
    {
        if ahead.len() < AHEAD_MAX && !ahead.contains(&lookup) {
            ahead.push(lookup);
        }
    }
    for lookup in ahead {
        decider.fact(lookup, session).await?;
    }
    Ok((tags, AccountRights::OnDemand(Arc::new(decider))))
}

/// The lookups of a query itself for which these values suffice.
fn known_lookups(query: &LdapQuery, values: &LdapValues<'_>) -> Vec<FactLookup> {
    let dn = |template: &LdapTemplate| {
        let is_known = template.variables().all(|it| values.get(it).is_some());
        is_known.then(|| template.dn(values))
    };
    let of_operand = |operand: &QueryOperand| match operand {
        QueryOperand::Attribute(entry, name) => {
            Some(FactLookup::Attribute(dn(entry)?, name.clone()))
        }
        QueryOperand::Text(_) => None,
    };
    match query {
        LdapQuery::Exists(entry) => Vec::from_iter(dn(entry).map(FactLookup::Exists)),
        LdapQuery::InGroup(group, name) => {
            Vec::from_iter(dn(group).map(|it| FactLookup::Lists(it, name.clone())))
        }
        LdapQuery::InNestedGroup(_, name, scope) => vec![FactLookup::Nested(name.clone(), *scope)],
        LdapQuery::Equals(left, right) | LdapQuery::Match(left, right) => {
            [left, right].into_iter().filter_map(of_operand).collect()
        }
        LdapQuery::Constant(_)
        | LdapQuery::For(_)
        | LdapQuery::Not(_)
        | LdapQuery::All(_)
        | LdapQuery::Any(_) => Vec::new(),
    }
}

impl Decider for QueryDecider {
    fn export(&self) -> Option<Vec<u8>> {
        Some(self.encode())
    }

    fn decide<'a>(
        &'a self,
        question: &'a RightsQuestion,
        _tags: &'a [String],
        steps: &'a Steps,
    ) -> Answering<'a, bool> {
        let mut values = self
            .user
            .values()
            .with(LdapVariable::Vhost, &question.vhost);
        if let Some(id) = &question.client_id {
            values = values.with(LdapVariable::ClientId, id);
        }
        let about = |kind, name: &'a str, action: &Action| {
            let permission = match action {
                Action::Configure => "configure",
                Action::Write => "write",
                Action::Read => "read",
            };
            values
                .with(LdapVariable::Resource, kind)
                .with(LdapVariable::Name, name)
                .with(LdapVariable::Permission, permission)
        };
        let [of_vhost, of_resource, of_topic] = self.directory.config.access_queries();
        let (query, values) = match &question.about {
            AskedRight::Vhost => (of_vhost, values),
            AskedRight::Queue { name, action } => (of_resource, about("queue", name, action)),
            AskedRight::Exchange { name, action } => (of_resource, about("exchange", name, action)),
            AskedRight::Topic {
                exchange,
                key,
                action,
            } => (
                of_topic,
                about("topic", exchange, action).with(LdapVariable::RoutingKey, key),
            ),
        };
        Box::pin(async move {
            let Some(query) = query else {
                return Ok(true);
            };
            let session = &mut self.directory.pool.session(steps);
            let verdict = self.evaluate(query, &values, session).await?;
            steps.note(|| format!("the query gives {verdict:?}"));
            Ok(verdict == QueryVerdict::Yes)
        })
    }
}

impl QueryDecider {
    fn evaluate<'a>(
        &'a self,
        query: &'a LdapQuery,
        values: &'a LdapValues<'_>,
        session: &'a mut DirectorySession<'_>,
    ) -> Answering<'a, QueryVerdict> {
        Box::pin(async move {
            Ok(match query {
                LdapQuery::Constant(holds) => (*holds).into(),
                LdapQuery::Exists(entry) => self
                    .fact(FactLookup::Exists(entry.dn(values)), session)
                    .await?
                    .verdict(),
                LdapQuery::InGroup(group, name) => {
                    let lookup = FactLookup::Lists(group.dn(values), name.clone());
                    self.fact(lookup, session).await?.verdict()
                }
                LdapQuery::InNestedGroup(group, name, scope) => {
                    let fact = self
                        .fact(FactLookup::Nested(name.clone(), *scope), session)
                        .await?;
                    let group = ComparableDn::of(group.dn(values).as_str());
                    matches!(&*fact, DirectoryFact::Groups(all) if all.contains(&group)).into()
                }
                LdapQuery::For(cases) => {
                    let mut cases = cases.iter();
                    let found = cases
                        .find(|(name, value, _)| values.get(*name).is_none_or(|it| it == value));
                    match found.filter(|(name, ..)| values.get(*name).is_some()) {
                        Some((.., inner)) => self.evaluate(inner, values, session).await?,
                        None => QueryVerdict::Undefined,
                    }
                }
                LdapQuery::Not(inner) => match self.evaluate(inner, values, session).await? {
                    QueryVerdict::Yes => QueryVerdict::No,
                    QueryVerdict::No => QueryVerdict::Yes,
                    QueryVerdict::Undefined | QueryVerdict::Aborted => QueryVerdict::Aborted,
                },
                LdapQuery::All(queries) => {
                    for inner in queries {
                        let verdict = self.evaluate(inner, values, session).await?;
                        if verdict != QueryVerdict::Yes {
                            return Ok(verdict);
                        }
                    }
                    QueryVerdict::Yes
                }
                LdapQuery::Any(queries) => {
                    let mut verdict = QueryVerdict::No;
                    for inner in queries {
                        match self.evaluate(inner, values, session).await? {
                            last @ (QueryVerdict::Yes | QueryVerdict::Aborted) => return Ok(last),
                            QueryVerdict::Undefined => verdict = QueryVerdict::Undefined,
                            QueryVerdict::No => {}
                        }
                    }
                    verdict
                }
                LdapQuery::Equals(left, right) => {
                    let left = self
                        .texts(left, LdapTemplate::text, values, session)
                        .await?;
                    let right = self
                        .texts(right, LdapTemplate::text, values, session)
                        .await?;
                    let (Some(left), Some(right)) = (left, right) else {
                        return Ok(QueryVerdict::Undefined);
                    };
                    match (&left[..], &right[..]) {
                        ([one], many) | (many, [one]) => many.contains(one).into(),
                        _ => (!left.is_empty() && left == right).into(),
                    }
                }
                LdapQuery::Match(texts, patterns) => {
                    let texts = self
                        .texts(texts, LdapTemplate::text, values, session)
                        .await?;
                    let patterns = self
                        .texts(patterns, LdapTemplate::pattern, values, session)
                        .await?;
                    let both = texts.zip(patterns);
                    both.map_or(QueryVerdict::Undefined, |it| any_match(&it.0, &it.1))
                }
            })
        })
    }

    /// `None` for the attribute of an entry that does not exist.
    async fn texts(
        &self,
        operand: &QueryOperand,
        fill: fn(&LdapTemplate, &LdapValues<'_>) -> String,
        values: &LdapValues<'_>,
        session: &mut DirectorySession<'_>,
    ) -> Result<Option<Vec<String>>, BackendFailure> {
        let lookup = match operand {
            QueryOperand::Text(template) => return Ok(Some(vec![fill(template, values)])),
            QueryOperand::Attribute(entry, name) => {
                FactLookup::Attribute(entry.dn(values), name.clone())
            }
        };
        Ok(match &*self.fact(lookup, session).await? {
            DirectoryFact::Values(texts) => Some(texts.clone()),
            DirectoryFact::Holds(_) | DirectoryFact::Groups(_) => None,
        })
    }

    async fn fact(
        &self,
        lookup: FactLookup,
        session: &mut DirectorySession<'_>,
    ) -> Result<Arc<DirectoryFact>, BackendFailure> {
        let facts = || self.facts.lock().unwrap_or_else(PoisonError::into_inner);
        facts().retain(|(at, ..)| at.elapsed() < REMEMBERED_FOR);
        if let Some((.., fact)) = facts().iter().find(|(_, known, _)| *known == lookup) {
            return Ok(Arc::clone(fact));
        }
        let fact = Arc::new(self.read(&lookup, session).await?);
        if !matches!(&*fact, DirectoryFact::Values(all) if all.concat().len() + all.len() > VALUE_BYTES_MAX)
        {
            let mut facts = facts();
            if facts.len() == FACTS_MAX {
                facts.pop_front();
            }
            facts.push_back((Instant::now(), lookup, Arc::clone(&fact)));
        }
        Ok(fact)
    }

    async fn read(
        &self,
        lookup: &FactLookup,
        session: &mut DirectorySession<'_>,
    ) -> Result<DirectoryFact, BackendFailure> {
        let searcher = self.directory.reader(self.user.credentials.as_ref())?;
        let search = match lookup {
            FactLookup::Exists(dn) => DirectorySearch::of_entry(dn.clone()),
            FactLookup::Lists(group, name) => DirectorySearch {
                filter: LdapFilter::Equality(name.clone(), self.user.dn.as_str().into()),
                ..DirectorySearch::of_entry(group.clone())
            },
            FactLookup::Attribute(dn, name) => {
                let values = groups::attribute(dn.clone(), name, searcher, session).await?;
                let missing = DirectoryFact::Holds(QueryVerdict::Undefined);
                return Ok(values.map_or(missing, DirectoryFact::Values));
            }
            FactLookup::Nested(name, scope) => {
                let listing = |member: LdapVariable| {
                    SearchFilter::Compare(name.clone(), FilterOperator::Equal, member.into())
                };
                let search = GroupSearch {
                    base: self
                        .directory
                        .config
                        .nested_base()
                        .expect("the configuration has one"),
                    scope: *scope,
                    of_user: &listing(LdapVariable::UserDn),
                    of_group: Some(&listing(LdapVariable::GroupDn)),
                    name_attribute: None,
                };
                let found = search.run(&self.user.values(), searcher, session).await?;
                session
                    .steps
                    .note(|| format!("it is in {} groups", found.dns.len()));
                return Ok(DirectoryFact::Groups(found.dns));
            }
        };
        let verdict = match session.search(searcher, &search).await? {
            SearchOutcome::Found(found) => (!found.is_empty()).into(),
            SearchOutcome::NoBase(_) | SearchOutcome::TooMany => QueryVerdict::Undefined,
        };
        session
            .steps
            .note(|| format!("the search at {} gives {verdict:?}", search.base));
        Ok(DirectoryFact::Holds(verdict))
    }
}

impl DirectoryFact {
    fn verdict(&self) -> QueryVerdict {
        match self {
            DirectoryFact::Holds(verdict) => *verdict,
            DirectoryFact::Groups(_) | DirectoryFact::Values(_) => QueryVerdict::Undefined,
        }
    }
}

/// As in RabbitMQ, several texts match none of several patterns.
fn any_match(texts: &[String], patterns: &[String]) -> QueryVerdict {
    if texts.len() > 1 && patterns.len() > 1 {
        return QueryVerdict::No;
    }
    let mut budget = StepBudget::new(STEPS_MAX);
    for pattern in patterns {
        let Ok(pattern) = patterns::compile_pattern(pattern) else {
            return QueryVerdict::Aborted;
        };
        for text in texts {
            match pattern.search(text, &mut budget) {
                Ok(true) => return QueryVerdict::Yes,
                Ok(false) => {}
                Err(_) => return QueryVerdict::Aborted,
            }
        }
    }
    QueryVerdict::No
}
