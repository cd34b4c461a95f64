//! Converts `[[activemq.authorization]]`.

use std::sync::Arc;

use config::activemq::{AuthorizationEntryConfig, GROUP_TAG_PREFIX};
use gateway::access::Action;
use gateway::openwire::{AuthorizationEntry, AuthorizedPlaces};

pub(super) fn entries(configured: &[AuthorizationEntryConfig]) -> Arc<[AuthorizationEntry]> {
    configured.iter().flat_map(one_for_each_right).collect()
}

fn one_for_each_right(entry: &AuthorizationEntryConfig) -> [AuthorizationEntry; 3] {
    let places = match (&entry.queue, &entry.topic) {
        (Some(pattern), _) => AuthorizedPlaces::Queues(pattern.clone()),
        (None, Some(pattern)) => AuthorizedPlaces::Topics(pattern.clone()),
        (None, None) => AuthorizedPlaces::Temporaries,
    };
    let tag = |group: &String| match &**group {
        "*" => group.clone(),
        _ => format!("{GROUP_TAG_PREFIX}{group}"),
    };
    [
        (Action::Read, &entry.read),
        (Action::Write, &entry.write),
        (Action::Configure, &entry.admin),
    ]
    .map(|(action, groups)| AuthorizationEntry {
        places: places.clone(),
        action,
        tags: groups.iter().map(tag).collect(),
    })
}
