//! The table of all commands.

use std::ops::RangeInclusive;

use super::banner::Banner;
use super::call::Call;
use super::failure::{CtlError, UsageError};
use super::options::Switch;
use super::output::{Answer, Format};
use super::{
    RabbitmqTool, clustering, connections, definitions, diagnostics, eval, features, federation,
    force_boot, lifecycle, lists, log, node, parameters, peek, permissions, plugins, policies,
    queues, refused, replicas, report, resources, runtime, shovels, single_node, streams,
    super_streams, upgrade, users, vhosts,
};

pub(super) struct CtlVerb {
    pub name: &'static str,
    /// Follows the name in the usage.
    pub usage: &'static str,
    /// How many arguments it takes; `None` if [`CtlVerb::check`] decides.
    arguments: Option<RangeInclusive<usize>>,
    pub switches: &'static [Switch],
    /// Why the command is refused whatever its options are. They are not checked then.
    pub refusal: Option<&'static str>,
    check: fn(&Call) -> Result<(), UsageError>,
    /// Unless the caller decides.
    pub format: Format,
    /// Whether a table has a header, unless the caller decides.
    pub has_header: bool,
    /// Says what is being done, for people.
    pub banner: Banner,
    pub run: fn(&Call) -> Result<Answer, CtlError>,
}

static CTL: [&[CtlVerb]; 23] = [
    &lists::VERBS,
    &streams::SHARED,
    &queues::VERBS,
    &connections::VERBS,
    &vhosts::VERBS,
    &policies::VERBS,
    &parameters::VERBS,
    &shovels::VERBS,
    &federation::VERBS,
    &features::VERBS,
    &resources::VERBS,
    &eval::VERBS,
    &report::VERBS,
    &single_node::VERBS,
    &lifecycle::VERBS,
    &clustering::VERBS,
    &force_boot::VERBS,
    &definitions::VERBS,
    &node::VERBS,
    &log::CHANGES,
    &users::VERBS,
    &permissions::VERBS,
    &refused::VERBS,
];
static DIAGNOSTICS: [&[CtlVerb]; 9] = [
    &node::VERBS,
    &diagnostics::VERBS,
    &replicas::CHECKS,
    &replicas::DIAGNOSTICS,
    &replicas::COORDINATOR,
    &replicas::STATUS,
    &runtime::VERBS,
    &log::VERBS,
    &refused::DIAGNOSTICS,
];
/// The commands of `rabbitmqctl` that `rabbitmq-diagnostics` also has, besides all lists.
const SHARED: [&str; 8] = [
    "activate_free_disk_space_monitoring",
    "check_if_any_deprecated_features_are_used",
    "deactivate_free_disk_space_monitoring",
    "environment",
    "has_reached_target_cluster_size",
    "node_health_check",
    "report",
    "wait",
];
static PLUGINS: [&[CtlVerb]; 1] = [&plugins::VERBS];
static QUEUES: [&[CtlVerb]; 4] = [
    &replicas::QUEUES,
    &replicas::CHECKS,
    &replicas::STATUS,
    &peek::VERBS,
];
static STREAMS: [&[CtlVerb]; 6] = [
    &streams::SHARED,
    &streams::TRACKING,
    &super_streams::VERBS,
    &replicas::STREAMS,
    &replicas::COORDINATOR,
    &replicas::STATUS,
];
static UPGRADE: [&[CtlVerb]; 1] = [&upgrade::VERBS];

pub(super) const fn verb(
    name: &'static str,
    usage: &'static str,
    run: fn(&Call) -> Result<Answer, CtlError>,
) -> CtlVerb {
    CtlVerb {
        name,
        usage,
        arguments: Some(0..=0),
        switches: &[],
        refusal: None,
        check: |_| Ok(()),
        format: Format::Table,
        has_header: true,
        banner: Banner::Template(""),
        run,
    }
}

impl CtlVerb {
    pub const fn arguments(mut self, least: usize, most: usize) -> CtlVerb {
        self.arguments = Some(least..=most);
        self
    }

    pub const fn switches(mut self, switches: &'static [Switch]) -> CtlVerb {
        self.switches = switches;
        self
    }

    /// Replaces the check of the number of arguments.
    pub const fn checked(mut self, check: fn(&Call) -> Result<(), UsageError>) -> CtlVerb {
        self.arguments = None;
        self.check = check;
        self
    }

    pub const fn refused(mut self, reason: &'static str) -> CtlVerb {
        self.refusal = Some(reason);
        self.arguments(0, usize::MAX)
    }

    pub const fn formatted(mut self, format: Format) -> CtlVerb {
        self.format = format;
        self
    }

    pub const fn without_header(mut self) -> CtlVerb {
        self.has_header = false;
        self
    }

    pub const fn banner(mut self, template: &'static str) -> CtlVerb {
        self.banner = Banner::Template(template);
        self
    }

    pub const fn banner_from(mut self, text: fn(&Call) -> String) -> CtlVerb {
        self.banner = Banner::Computed(text);
        self
    }

    pub fn all(tool: RabbitmqTool) -> impl Iterator<Item = &'static CtlVerb> {
        let tables: &[&[CtlVerb]] = match tool {
            RabbitmqTool::Ctl => &CTL,
            RabbitmqTool::Diagnostics => &DIAGNOSTICS,
            RabbitmqTool::Plugins => &PLUGINS,
            RabbitmqTool::Queues => &QUEUES,
            RabbitmqTool::Streams => &STREAMS,
            RabbitmqTool::Upgrade => &UPGRADE,
        };
        let is_shared = move |verb: &&CtlVerb| match tool {
            RabbitmqTool::Diagnostics => {
                verb.name.starts_with("list_") || SHARED.contains(&verb.name)
            }
            RabbitmqTool::Plugins => verb.name == "version",
            RabbitmqTool::Upgrade => verb.name == "has_reached_target_cluster_size",
            _ => false,
        };
        let shared = CTL.iter().copied().flatten().filter(is_shared);
        tables.iter().copied().flatten().chain(shared)
    }

    pub fn find(tool: RabbitmqTool, name: &str) -> Option<&'static CtlVerb> {
        CtlVerb::all(tool).find(|verb| verb.name == name)
    }

    /// Returns what is wrong with the arguments.
    pub fn check(&self, call: &Call) -> Result<(), UsageError> {
        if let Some(taken) = &self.arguments {
            call.check_count(*taken.start(), *taken.end())?;
        }
        (self.check)(call)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::Options;

    #[test]
    fn each_option_in_a_usage_is_known() {
        let verbs = RabbitmqTool::ALL.into_iter().flat_map(CtlVerb::all);
        for verb in verbs.filter(|verb| verb.refusal.is_none()) {
            let words = verb.usage.split([' ', '[', ']', '|', '=']);
            for option in words.filter(|word| word.starts_with("--") && word.len() > 2) {
                let words = [option, "1"].map(str::to_owned);
                let (_, invalid) = Options::parse(&words, verb.switches);
                assert!(invalid.is_empty(), "{} {option}", verb.name);
            }
        }
    }
}
