//! Checks the licences of the packages in the binary, and the advisories about its crates.

use std::process::Command;

use conformance::process::output;
use conformance::toolchain::CANNOT_RUN;
use spdx::{Expression, ParseMode};

use crate::package::licences;
use crate::peers::install;
use crate::{cache, root};

/// They ask only for their notices, which each package of a release has.
/// MPL-2.0 also asks where its unchanged source is.
const PERMITTED: [&str; 12] = [
    "0BSD",
    "Apache-2.0",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "CC0-1.0",
    "CDLA-Permissive-2.0",
    "ISC",
    "MIT",
    "MIT-0",
    "MPL-2.0",
    "Unicode-3.0",
    "Zlib",
];
const CARGO_AUDIT: &str = "0.22.1";
const DATABASE: &str = "https://github.com/RustSec/advisory-db.git";

pub fn check_licences() -> Result<(), String> {
    let parts = licences::parts()?;
    let refused = parts.iter().filter(|it| !is_permitted(&it.licence));
    let refused = Vec::from_iter(refused.map(|it| format!("{}: {}", it.name, it.licence)));
    if !refused.is_empty() {
        return Err(format!("licences not permitted:\n{}", refused.join("\n")));
    }
    println!("all {} packages have permitted licences", parts.len());
    Ok(())
}

fn is_permitted(licence: &str) -> bool {
    let is_listed = |id: spdx::LicenseId| PERMITTED.contains(&id.name);
    Expression::parse_mode(licence, ParseMode::LAX)
        .is_ok_and(|it| it.evaluate(|needed| needed.license.id().is_some_and(is_listed)))
}

/// `.cargo/audit.toml` lists the advisories that do not apply.
pub fn check_advisories(database: Option<&str>) -> Result<(), String> {
    let mut reach = Command::new("git");
    if database.is_none() && output(reach.args(["ls-remote", DATABASE, "HEAD"])).is_err() {
        println!(
            "{CANNOT_RUN}advisories: their database is out of reach; name a copy in --advisories"
        );
        return Ok(());
    }
    let program = install::conda_programs("cargo-audit", CARGO_AUDIT)?.join("cargo-audit");
    let mut audit = Command::new(program);
    audit.args(["audit", "--deny", "warnings", "--db"]);
    match database {
        Some(dir) => audit.args([dir, "--no-fetch", "--stale"]),
        None => audit.arg(cache().join("advisories")),
    };
    match audit.current_dir(root()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("cargo audit ended with {status}")),
        Err(error) => Err(format!("cargo audit: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_of_a_choice_and_all_of_a_list_must_be_permitted() {
        for (licence, expected) in [
            ("MIT OR GPL-3.0-only", true),
            ("MIT/Apache-2.0", true),
            ("Apache-2.0 WITH LLVM-exception", true),
            ("MIT AND GPL-3.0-only", false),
            ("unknown", false),
        ] {
            assert_eq!(is_permitted(licence), expected, "{licence}");
        }
    }
}
