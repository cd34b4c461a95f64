//! The licences of the packages in the binary, which its users must get with it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::run;
use crate::{console, root};

/// How the names of files with licences begin.
const FILES: [&str; 5] = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"];

/// A package of others, in Rust or JavaScript.
pub struct Part {
    /// With the version.
    pub name: String,
    pub licence: String,
    folder: PathBuf,
}

impl Part {
    /// From its metadata: both languages have the same fields.
    fn new(metadata: &Value, folder: PathBuf) -> Part {
        let field = |name: &str| metadata[name].as_str().unwrap_or("unknown").to_owned();
        Part {
            name: format!("{} {}", field("name"), field("version")),
            licence: field("license"),
            folder,
        }
    }
}

pub fn parts() -> Result<Vec<Part>, String> {
    let mut parts = crates()?;
    for folder in console::embedded_packages()? {
        let file = folder.join("package.json");
        let metadata = fs::read_to_string(&file).map_err(|error| error.to_string())?;
        parts.push(Part::new(&json(&metadata)?, folder));
    }
    Ok(parts)
}

/// All texts, each with the packages to which it applies.
pub fn texts() -> Result<String, String> {
    let parts = parts()?;
    let mut text = String::from(
        "Troika contains these packages, unchanged. The source of each is in the public registry of Rust or \
         JavaScript, under this name and version.\n\n",
    );
    let mut names_by_text: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for part in &parts {
        text += &format!("{}: {}\n", part.name, part.licence);
        for licence in licences(&part.folder) {
            names_by_text.entry(licence).or_default().push(&part.name);
        }
    }
    let line = "-".repeat(80);
    for (licence, names) in names_by_text {
        let names = names.join(", ");
        text += &format!("\n{line}\n{names}\n{line}\n\n{}\n", licence.trim_end());
    }
    Ok(text)
}

fn json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| error.to_string())
}

fn crates() -> Result<Vec<Part>, String> {
    let platform = "--filter-platform=x86_64-unknown-linux-musl";
    let words = ["metadata", "--format-version=1", "--locked", platform];
    let said = run(Command::new("cargo").args(words).current_dir(root()))?;
    let graph = json(&said)?;
    let part = |package: &Value| {
        let manifest = Path::new(package["manifest_path"].as_str()?);
        Some(Part::new(package, manifest.parent()?.to_owned()))
    };
    Ok(foreign_packages(&graph)
        .into_iter()
        .filter_map(part)
        .collect())
}

/// The packages that end up in the binary, except our own.
fn foreign_packages(graph: &Value) -> Vec<&Value> {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let nodes: BTreeMap<String, Value> = list(&graph["resolve"]["nodes"])
        .into_iter()
        .filter_map(|node| Some((node["id"].as_str()?.to_owned(), node)))
        .collect();
    let packages = graph["packages"].as_array().into_iter().flatten();
    let mut waiting: Vec<String> = packages
        .clone()
        .filter(|package| package["name"] == "troika")
        .filter_map(|package| Some(package["id"].as_str()?.to_owned()))
        .collect();
    let mut reached = BTreeSet::new();
    while let Some(id) = waiting.pop() {
        if !reached.insert(id.clone()) {
            continue;
        }
        for dependency in nodes
            .get(&id)
            .map(|node| list(&node["deps"]))
            .unwrap_or_default()
        {
            // Neither for tests nor for build scripts.
            let is_normal = list(&dependency["dep_kinds"])
                .iter()
                .any(|kind| kind["kind"].is_null());
            waiting.extend(
                dependency["pkg"]
                    .as_str()
                    .filter(|_| is_normal)
                    .map(str::to_owned),
            );
        }
    }
    let is_foreign = |package: &&Value| !package["source"].is_null();
    let is_reached = |package: &&Value| {
        package["id"]
            .as_str()
            .is_some_and(|id| reached.contains(id))
    };
    packages.filter(is_foreign).filter(is_reached).collect()
}

fn licences(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files: Vec<_> = entries
        .filter(|entry| {
            let name = entry.file_name().to_string_lossy().to_uppercase();
            FILES.iter().any(|start| name.starts_with(start))
        })
        .map(|entry| entry.path())
        .collect();
    files.sort();
    files
        .iter()
        .filter_map(|file| fs::read_to_string(file).ok())
        .collect()
}
