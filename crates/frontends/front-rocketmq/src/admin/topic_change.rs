//! Changes of a topic in one broker group. The address has the queues of all groups, so a change is worked out
//! only when it is its turn: tools and clients change the groups of a topic at the same time.

use broker::id::BrokerGroup;
use broker::topology::{
    PartitionsEdit, PartitionsSpec, TopologyChange, TopologyScope, UnusedCondition,
};
use declarations::rocketmq::topic::{self, TopicLookup};

use crate::tools::SettingsEdit;

/// What waits for its turn.
#[derive(Clone, PartialEq, Debug)]
pub enum WantedChange {
    Fixed(Box<TopologyChange>),
    Settings(SettingsEdit),
    Topic {
        name: Box<str>,
        group: BrokerGroup,
        edit: TopicEdit,
    },
}

#[derive(Clone, PartialEq, Debug)]
pub enum TopicEdit {
    /// Adds the queues unless the group has some. A new topic gets them in all `groups`.
    Create {
        partitions: PartitionsSpec,
        groups: u16,
    },
    Set(PartitionsSpec),
    /// The topic ends with its last group.
    Delete,
}

impl From<TopologyChange> for WantedChange {
    fn from(change: TopologyChange) -> WantedChange {
        WantedChange::Fixed(Box::new(change))
    }
}

impl WantedChange {
    pub fn resolve(&self, names: TopologyScope<'_>) -> TopologyChange {
        let (name, group, edit) = match self {
            WantedChange::Fixed(change) => return (**change).clone(),
            WantedChange::Settings(edit) => return edit.resolve(names.topology()),
            WantedChange::Topic { name, group, edit } => (&**name, *group, edit),
        };
        let at = group.index();
        let mut groups = match topic::find(names, name) {
            TopicLookup::Topic(address, _) => address.spec.partitions_by_group().to_vec(),
            // The broker refuses a name that is taken.
            TopicLookup::Taken | TopicLookup::Absent => Vec::new(),
        };
        let is_new = groups.is_empty();
        groups.resize(groups.len().max(at + 1), None);
        groups[at] = match edit {
            // A declaration changes nothing if another client has created the topic meanwhile.
            TopicEdit::Create {
                partitions,
                groups: count,
            } if is_new || groups[at].is_some() => {
                let all = vec![Some(partitions.clone()); usize::from(*count)];
                return TopologyChange::DeclareAddress(topic::spec_in_groups(name, all));
            }
            TopicEdit::Create { partitions, .. } | TopicEdit::Set(partitions) => {
                Some(partitions.clone())
            }
            TopicEdit::Delete => None,
        };
        match groups.iter().any(Option::is_some) {
            // An operator's change of the other groups may be decided, but not yet in `names`.
            true => TopologyChange::EditPartitions {
                spec: topic::spec_in_groups(name, groups),
                edit: PartitionsEdit::Group(group),
            },
            false => TopologyChange::DeleteAddress {
                name: name.into(),
                condition: UnusedCondition::NotRequired,
            },
        }
    }
}
