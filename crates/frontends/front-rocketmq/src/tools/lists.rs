//! Changes many topics or groups with one request (18, 225, 5002, 5003), and lists all of them, in pages if asked
//! (21, 201).

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use broker::limits_met::Limit;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic;
use gateway::frontend::Context;
use remoting::body::{
    DataVersion, DeletedGroups, SubscriptionGroupList, SubscriptionGroupWrapper, TopicConfig,
    TopicConfigAndMapping, TopicConfigList, TopicFilterType, TopicList, to_vec,
};
use remoting::header::Header;
use remoting::header::client::{AllSubscriptionGroups, AllSubscriptionGroupsResponse};
use remoting::header::directory::{AddWritePermResponse, WipeWritePermResponse};
use remoting::header::topic::{AllTopicConfig, AllTopicConfigResponse, CreateTopic};

use crate::admin;
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::creation::{ChangeWaiter, PermittedChange, RequestError};

/// Topics or groups in one request that changes them.
const LISTED_MAX: usize = 4096;
/// Topics or groups in one page.
const PAGE_MAX: usize = 2000;

/// What a request is told when all its changes are applied.
#[derive(Debug)]
pub enum ListedAnswer {
    Done,
    Body(Vec<u8>),
    Wiped(WipeWritePermResponse),
    Added(AddWritePermResponse),
}

/// One of the changes of a request.
#[derive(Debug)]
pub struct ListedChange {
    pub responder: Responder,
    /// A change was refused, and the request was told.
    has_failed: Arc<AtomicBool>,
    /// Only the last change has it.
    answer: Option<ListedAnswer>,
}

impl ListedAnswer {
    fn send(&self, responder: Responder, cx: &mut Context<'_>) {
        match self {
            ListedAnswer::Done => responder.done(cx),
            ListedAnswer::Body(body) => responder.body(body, cx),
            ListedAnswer::Wiped(header) => responder.fields(header, cx),
            ListedAnswer::Added(header) => responder.fields(header, cx),
        }
    }
}

impl ListedChange {
    pub fn answered(&self, refused: Option<&RocketmqError>, cx: &mut Context<'_>) {
        if self
            .has_failed
            .fetch_or(refused.is_some(), Ordering::Relaxed)
        {
            return;
        }
        match (refused, &self.answer) {
            (Some(refused), _) => self.responder.refuse(refused, cx),
            (None, Some(answer)) => answer.send(self.responder, cx),
            (None, None) => {}
        }
    }
}

impl RocketmqScope<'_, '_> {
    /// Requests changes in this order. The request gets the first refusal, or else `answer` after the last change.
    pub fn request_changes(
        &mut self,
        wanted: Vec<PermittedChange>,
        answer: ListedAnswer,
        responder: Responder,
    ) -> Result<(), RocketmqError> {
        let (user, count) = (
            self.shared.connections.user(responder.session),
            wanted.len(),
        );
        if !self.shared.changes.has_room_for(&user, count) {
            return Err(RocketmqError::busy("pending topic changes"));
        }
        if count == 0 {
            answer.send(responder, self.cx);
        }
        let (has_failed, mut answer) = (Arc::<AtomicBool>::default(), Some(answer));
        for (at, change) in wanted.into_iter().enumerate() {
            let part = ListedChange {
                responder,
                has_failed: Arc::clone(&has_failed),
                answer: answer.take_if(|_| at + 1 == count),
            };
            self.shared.changes.push(
                change,
                Arc::clone(&user),
                ChangeWaiter::Listed(part),
                self.cx,
            );
        }
        Ok(())
    }
}

/// Each change is worked out from the present configuration, so a name may occur only once.
fn check_names<'n>(
    names: impl ExactSizeIterator<Item = &'n str>,
    responder: Responder,
) -> Result<(), RocketmqError> {
    let (mut seen, is_long) = (BTreeSet::new(), names.len() > LISTED_MAX);
    let remark = match names.len() {
        0..=LISTED_MAX => match names.into_iter().find(|name| !seen.insert(*name)) {
            Some(name) => format!("the list has {name} twice"),
            None => return Ok(()),
        },
        count => format!("a list has at most {LISTED_MAX} entries, not {count}"),
    };
    let limit = Limit::fixed("topics or groups in a list of changes");
    Err(RocketmqError::invalid(responder.version, remark).at_if(is_long, limit))
}

/// Adds the entry of a list to its error.
fn naming(name: &str, error: RequestError) -> RequestError {
    match error {
        RequestError::Refused(it) => {
            let remark = format!("{name}: {}", it.remark).into();
            RocketmqError { remark, ..it }.into()
        }
        RequestError::Missing(_) => error,
    }
}

/// The request 17 that sets this configuration. The keys of its attributes have their signs.
fn creation_of(config: &TopicConfig) -> CreateTopic<'_> {
    let change = |(key, value): (&String, &String)| match key.starts_with('-') {
        true => key.clone(),
        false => format!("{key}={value}"),
    };
    let changes: Vec<String> = config.attributes.iter().map(change).collect();
    let filter = config
        .topic_filter_type
        .unwrap_or(TopicFilterType::SingleTag);
    CreateTopic {
        topic: config.topic_name.as_str().into(),
        read_queue_nums: config.read_queue_nums,
        write_queue_nums: config.write_queue_nums,
        perm: config.perm,
        topic_filter_type: filter.name().into(),
        topic_sys_flag: Some(config.topic_sys_flag),
        order: config.order,
        attributes: Some(changes.join(",").into()),
        ..CreateTopic::default()
    }
}

/// The part of a list that a request gets, and the version of the list. `start` is absent without paging.
fn page_of<'n>(
    names: impl ExactSizeIterator<Item = &'n str>,
    (start, size): (Option<i32>, Option<i32>),
    cx: &Context<'_>,
) -> (Range<usize>, DataVersion) {
    let version = |counter: u64| DataVersion {
        counter: (counter & i64::MAX as u64) as i64,
        ..DataVersion::default()
    };
    let total = names.len();
    let Some(start) = start else {
        return (0..total, version(cx.topology.version()));
    };
    // A tool begins again when the version changes. That of the topology changes with every temporary queue.
    let mut hasher = DefaultHasher::new();
    names.for_each(|name| name.hash(&mut hasher));
    let start = usize::try_from(start).unwrap_or(0).min(total);
    let size = size
        .and_then(|size| usize::try_from(size).ok())
        .unwrap_or(PAGE_MAX);
    let end = start + size.clamp(1, PAGE_MAX);
    // Apache's client does not ask for a last page with a single entry.
    let end = if end + 1 >= total { total } else { end };
    (start..end, version(hasher.finish()))
}

/// Request 18. If one entry is invalid, none is applied.
pub fn update_topics(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let responder = request.responder;
    let list: TopicConfigList = request.body()?;
    let list = list.topic_config_list;
    check_names(list.iter().map(|it| it.topic_name.as_str()), responder)?;
    let mut wanted = Vec::new();
    for config in &list {
        let change = admin::wanted_topic(&creation_of(config), responder, scope);
        wanted.push(change.map_err(|error| naming(&config.topic_name, error))?);
    }
    Ok(scope.request_changes(wanted, ListedAnswer::Done, responder)?)
}

/// Request 225. If one entry is invalid, none is applied.
pub fn update_groups(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let responder = request.responder;
    let list: SubscriptionGroupList = request.body()?;
    let list = list.group_config_list;
    check_names(list.iter().map(|it| it.group_name.as_str()), responder)?;
    let mut wanted = Vec::new();
    for config in list {
        let name = config.group_name.clone();
        let change = admin::wanted_group(config, responder, scope);
        wanted.push(change.map_err(|error| naming(&name, error))?);
    }
    Ok(scope.request_changes(wanted, ListedAnswer::Done, responder)?)
}

/// Request 5002. As in Apache, a name may be repeated.
pub fn delete_topics(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let (list, responder): (TopicList, _) = (request.body()?, request.responder);
    let mut wanted = Vec::new();
    for name in deleted_names(&list.topic_list, responder)? {
        let change = admin::topic_deletion(name, responder, scope);
        wanted.extend(change.map_err(|error| naming(name, error))?);
    }
    Ok(scope.request_changes(wanted, ListedAnswer::Done, responder)?)
}

/// Request 5003.
pub fn delete_groups(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let (list, responder): (DeletedGroups, _) = (request.body()?, request.responder);
    let mut wanted = Vec::new();
    for name in deleted_names(&list.group_name_list, responder)? {
        let change = admin::group_deletion(name, Some(list.clean_offset), scope);
        wanted.push(change.map_err(|error| naming(name, error))?);
    }
    Ok(scope.request_changes(wanted, ListedAnswer::Done, responder)?)
}

fn deleted_names(list: &[String], responder: Responder) -> Result<BTreeSet<&str>, RocketmqError> {
    let names = BTreeSet::from_iter(list.iter().map(String::as_str));
    if names.is_empty() || names.contains("") {
        let remark = "the list is empty, or has a blank name";
        return Err(RocketmqError::invalid(responder.version, remark));
    }
    check_names(names.iter().copied(), responder)?;
    Ok(names)
}

/// Request 21: the configurations of topics.
pub fn all_topics(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = AllTopicConfig::parse(&request.command.ext)?;
    let all = topic::all_in(scope.cx.names, scope.caller.broker_group);
    let all: Vec<_> = all
        .filter(|(it, _)| scope.caller.sees_topic(&it.spec.name, scope.cx))
        .map(|(address, partitions)| (&*address.spec.name, partitions))
        .collect();
    let names = all.iter().map(|(name, _)| *name);
    let (page, version) = page_of(names, (header.topic_seq, header.max_topic_num), scope.cx);
    let configs = all[page]
        .iter()
        .map(|(name, it)| ((*name).to_owned(), topic::config(name, it)));
    let body = to_vec(&TopicConfigAndMapping {
        mapping_data_version: Some(version.clone()),
        data_version: version,
        topic_config_table: configs.collect(),
        ..TopicConfigAndMapping::default()
    });
    let header = AllTopicConfigResponse {
        total_topic_num: i32::try_from(all.len()).ok(),
    };
    request.responder.fields_and_bytes(&header, &body, scope.cx);
    Ok(())
}

/// Request 201: the configurations of groups.
pub fn all_groups(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = AllSubscriptionGroups::parse(&request.command.ext)?;
    let is_shown = |name: &str| {
        scope
            .caller
            .rights()
            .may_list(Resource::Group(name), scope.cx)
    };
    let all = Vec::from_iter(scope.cx.names.groups().filter(|it| is_shown(&it.spec.name)));
    let names = all.iter().map(|group| &*group.spec.name);
    let (page, data_version) = page_of(names, (header.group_seq, header.max_group_num), scope.cx);
    let (mut configs, mut forbidden) = (BTreeMap::new(), BTreeMap::new());
    for group in &all[page] {
        let name = group.spec.name.to_string();
        let topics = scope.shared.tools.forbidden.get(&group.id);
        if let Some(topics) = topics.filter(|topics| !topics.is_empty()) {
            let rows = topics.iter().map(|it| (it.to_string(), topic::READ as i32));
            forbidden.insert(name.clone(), rows.collect());
        }
        configs.insert(name, (*scope.shared.configs.of(group)).clone());
    }
    let body = to_vec(&SubscriptionGroupWrapper {
        data_version,
        forbidden_table: Some(forbidden),
        subscription_group_table: configs,
    });
    let header = AllSubscriptionGroupsResponse {
        total_group_num: i32::try_from(all.len()).ok(),
    };
    request.responder.fields_and_bytes(&header, &body, scope.cx);
    Ok(())
}
