//! The line in which a command says what it is about to do.

use super::call::Call;

pub(super) enum Banner {
    /// A text with the placeholders of [`fill`].
    Template(&'static str),
    Computed(fn(&Call) -> String),
}

impl Banner {
    pub fn text(&self, call: &Call) -> String {
        match self {
            Banner::Template(template) => fill(template, call),
            Banner::Computed(text) => text(call),
        }
    }
}

/// Replaces `{node}`, `{vhost}`, and `{0}`, `{1}` and so on for the arguments.
pub(super) fn fill(template: &str, call: &Call) -> String {
    let parts = template.split(['{', '}']).enumerate();
    let filled = parts.map(|(index, part)| match part {
        text if index % 2 == 0 => text,
        "node" => call.node(),
        "vhost" => call.vhost(),
        place => call.argument(place.parse().expect("the number of an argument")),
    });
    filled.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RabbitmqTool::{Ctl, Diagnostics, Plugins, Queues, Streams, Upgrade};
    use crate::verbs::CtlVerb;

    #[test]
    fn templates_have_only_known_placeholders() {
        let tools = [Ctl, Diagnostics, Plugins, Queues, Streams, Upgrade];
        for verb in tools.into_iter().flat_map(CtlVerb::all) {
            if let Banner::Template(template) = verb.banner {
                let mut rest = template.to_owned();
                for known in ["{node}", "{vhost}", "{0}", "{1}", "{2}"] {
                    rest = rest.replace(known, "");
                }
                assert!(!rest.contains(['{', '}']), "{}: {template}", verb.name);
            }
        }
    }
}
