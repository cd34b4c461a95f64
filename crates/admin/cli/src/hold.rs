//! `troika hold`: ends what `troika restore --hold` has begun.

use api::request::ChangeRequest;
use clap::Subcommand;

use super::ServerOptions;
use crate::failure::CommandFailure;

/// Release a server that was restored with --hold
#[derive(Subcommand)]
pub enum HoldVerb {
    /// Start bridges, registrations, timers and expiry. This cannot be undone
    Release,
}

pub fn change_hold(verb: HoldVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        HoldVerb::Release => server.change(ChangeRequest::ReleaseHold),
    }
}
