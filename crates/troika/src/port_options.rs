//! The flags of `troika serve` for ports: one for each row of the table of listeners.

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};
use config::{ConfigOverride, ListenerName};

#[derive(Default)]
pub struct PortOptions(pub Vec<ConfigOverride>);

impl Args for PortOptions {
    fn augment_args(command: Command) -> Command {
        command.args(ListenerName::in_order_of_keys().map(|name| {
            // clap takes only static names.
            let flag = Arg::new(name.spec().key).long(&*name.flag().leak());
            let flag = flag.value_name("PORT").value_parser(value_parser!(u16));
            flag.help(name.help())
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        PortOptions::augment_args(command)
    }
}

impl FromArgMatches for PortOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<PortOptions, clap::Error> {
        let given = ListenerName::in_order_of_keys().filter_map(|name| {
            let key = name.spec().key;
            let value = i64::from(*matches.get_one::<u16>(key)?).into();
            Some(ConfigOverride { key, value })
        });
        Ok(PortOptions(given.collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(PortOptions::from_arg_matches(matches)?.0);
        Ok(())
    }
}
