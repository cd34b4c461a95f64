//! `troika hold`: ends what `troika restore --hold` has begun.

use api::request::ChangeRequest;
use clap::Subcommand;
use terminal::say::say;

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
        HoldVerb::Release => release(server),
    }
}

fn release(server: &ServerOptions) -> Result<(), CommandFailure> {
    let result = server.result_of(ChangeRequest::ReleaseHold)?;
    if server.is_json() {
        return server.print_change(None, result);
    }
    // The server warns only if there was no hold.
    if result.warnings.is_empty() {
        say!("released the hold");
    } else {
        say!("nothing was held");
    }
    Ok(())
}
