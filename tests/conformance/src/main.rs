//! `cargo run -p conformance -- [--filter TEXT] [--long] …`: runs the scenarios and prints the
//! totals.

use std::process::ExitCode;

use conformance::case::{CaseKind, ServerSetup};
use conformance::options::ConformanceOptions;
use conformance::run;

fn main() -> ExitCode {
    let options = ConformanceOptions::parse(std::env::args().skip(1));
    if let Ok(options) = &options
        && options.servers
    {
        servers(options).for_each(|package| println!("{package}"));
        return ExitCode::SUCCESS;
    }
    let verdict = options.and_then(|options| match options.install {
        true => run::install(&options).map(|()| None),
        false => run::all(&options).map(Some),
    });
    match verdict {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(totals)) => {
            println!("{} passed, {} failed", totals.passed, totals.failed);
            if totals.failed == 0 {
                ExitCode::SUCCESS
            } else {
                ExitCode::FAILURE
            }
        }
        Err(reason) => {
            eprintln!("conformance: {reason}");
            ExitCode::FAILURE
        }
    }
}

/// The packages to build for the chosen scenarios; none if no scenario is chosen.
fn servers(options: &ConformanceOptions) -> impl Iterator<Item = &'static str> {
    let cases = run::chosen(options);
    let setups = [ServerSetup::Forgetful, ServerSetup::IgnoresSyncs];
    // In a cluster, a killed node returns as that server.
    let forgets = (cases.iter())
        .any(|case| setups.contains(&case.setup) || matches!(case.kind, CaseKind::Cluster(_)));
    let troika = (!cases.is_empty()).then_some("troika");
    troika.into_iter().chain(forgets.then_some("lossy-disk"))
}
