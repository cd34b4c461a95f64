//! Measures the CPU time of logins with OAuth 2 tokens. A Node.js program signs them, and is the client.

use std::path::Path;

use conformance::case::ProgramLanguage;
use conformance::program;

use super::report;

pub fn run(troika: &Path) -> Result<(), String> {
    println!("Measured on {}.", report::machine());
    let troika = std::path::absolute(troika).map_err(|error| error.to_string())?;
    let mut client = program::command(ProgramLanguage::Node, "token_logins", "", Path::new("."))?;
    let status = client.arg(format!("troika={}", troika.display())).status();
    match status.map_err(|error| format!("node: {error}"))? {
        status if status.success() => Ok(()),
        status => Err(format!("the client has failed: {status}")),
    }
}
