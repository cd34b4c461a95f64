//! Checks the sources of the console, and that the committed files are built from them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use conformance::toolchain::download;

use crate::peers::install;
use crate::{cache, root, target};

pub fn check() -> Result<(), String> {
    install_packages()?;
    npm(&["run", "check"])?;
    npm(&["test"])?;
    let built = target().join("console");
    let out = built.display().to_string();
    npm(&["run", "build", "--", "--emptyOutDir", "--outDir", &out])?;
    let committed = root().join("console").join("dist");
    for folder in ["", "chunks"] {
        for side in [&built, &committed] {
            let listed = fs::read_dir(side.join(folder));
            let files = listed.map_err(|error| format!("{}: {error}", side.display()))?;
            for file in files.filter_map(Result::ok) {
                let name = Path::new(folder).join(file.file_name());
                if fs::read(built.join(&name)).ok() != fs::read(committed.join(&name)).ok() {
                    let name = name.display();
                    return Err(format!(
                        "console/dist/{name} is not built from the sources; type: cd console && npm run build"
                    ));
                }
            }
        }
    }
    Ok(())
}

/// Packages of others whose code is in the built files.
const EMBEDDED: [&str; 3] = ["esm-env", "svelte", "uplot"];

/// The folders of these packages.
pub fn embedded_packages() -> Result<Vec<PathBuf>, String> {
    let modules = root().join("console").join("node_modules");
    if !modules.exists() {
        install_packages()?;
    }
    Ok(EMBEDDED.map(|name| modules.join(name)).to_vec())
}

fn install_packages() -> Result<(), String> {
    install::node()?;
    let downloads = format!("--cache={}", cache().join("npm").display());
    let mut npm = Command::new("npm");
    npm.args(["ci", "--no-audit", "--no-fund", &downloads]);
    download(npm.current_dir(root().join("console"))).map(drop)
}

fn npm(words: &[&str]) -> Result<(), String> {
    let sources = root().join("console").display().to_string();
    install::quiet("npm", &[&["--prefix", &sources], words].concat())
}
