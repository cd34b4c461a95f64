//! Measures the CPU time of logins: those of a [fleet], and those with OAuth 2 tokens.

use std::path::Path;

use conformance::case::ProgramLanguage;
use conformance::program;

use super::{BenchPlan, fleet, report};

pub fn run(plan: &BenchPlan, troika: &Path) -> Result<(), String> {
    println!("Measured on {}.", report::machine());
    let troika = std::path::absolute(troika).map_err(|error| error.to_string())?;
    let wants = |name: &str| plan.only.as_ref().is_none_or(|only| name.contains(only));
    if wants("fleet") {
        fleet::run(plan, &troika)?;
    }
    if wants("tokens") {
        tokens(&troika)?;
    }
    Ok(())
}

/// A Node.js program signs the tokens, and is the client.
fn tokens(troika: &Path) -> Result<(), String> {
    let mut client = program::command(ProgramLanguage::Node, "token_logins", "", Path::new("."))?;
    let status = client.arg(format!("troika={}", troika.display())).status();
    match status.map_err(|error| format!("node: {error}"))? {
        status if status.success() => Ok(()),
        status => Err(format!("the client has failed: {status}")),
    }
}
