//! Gives every verb of a command, such as `troika queue purge`, the options that choose a server.
//!
//! They are not global arguments of clap, because those would appear in the help of `troika queue`, too.

use clap::builder::Resettable;
use clap::{ArgMatches, Args, Command, Error, FromArgMatches, Subcommand};

use crate::ServerOptions;

/// A verb, and the server that it asks.
pub struct OnServer<Verb> {
    verb: Verb,
    server: ServerOptions,
}

impl<Verb> OnServer<Verb> {
    pub fn run<T>(self, command: fn(Verb, &ServerOptions) -> T) -> T {
        command(self.verb, &self.server)
    }
}

impl<Verb: Subcommand> Subcommand for OnServer<Verb> {
    fn augment_subcommands(command: Command) -> Command {
        Verb::augment_subcommands(command).mut_subcommands(|verb| {
            if Verb::has_subcommand(verb.get_name()) {
                with_server_options(verb)
            } else {
                verb
            }
        })
    }

    fn augment_subcommands_for_update(command: Command) -> Command {
        Self::augment_subcommands(command)
    }

    fn has_subcommand(name: &str) -> bool {
        Verb::has_subcommand(name)
    }
}

impl<Verb: Subcommand> FromArgMatches for OnServer<Verb> {
    fn from_arg_matches(mut matches: &ArgMatches) -> Result<Self, Error> {
        let verb = Verb::from_arg_matches(matches)?;
        while let Some((_, inner)) = matches.subcommand() {
            matches = inner;
        }
        let server = ServerOptions::from_arg_matches(matches)?;
        Ok(OnServer { verb, server })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

fn with_server_options(verb: Command) -> Command {
    if verb.has_subcommands() {
        return verb.mut_subcommands(with_server_options);
    }
    // clap replaces the verb's description with the doc comment of the options.
    let [about, long_about] =
        [verb.get_about(), verb.get_long_about()].map(|text| Resettable::from(text.cloned()));
    let verb = ServerOptions::augment_args(verb.next_help_heading(None));
    verb.about(about).long_about(long_about)
}
