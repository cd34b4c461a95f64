//! Files of a package, with the modes that they have when they are installed.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

fn shown(path: &Path) -> impl FnOnce(std::io::Error) -> String {
    let path = path.display().to_string();
    move |error| format!("{path}: {error}")
}

pub fn folder(path: &Path) -> Result<(), String> {
    fs::create_dir_all(path).map_err(shown(path))
}

/// Writes a file, and creates the folders above it.
pub fn written(path: &Path, text: &str, mode: u32) -> Result<(), String> {
    path.parent().map_or(Ok(()), folder)?;
    fs::write(path, text).map_err(shown(path))?;
    fs::set_permissions(path, Permissions::from_mode(mode)).map_err(shown(path))
}

/// Copies a file, and creates the folders above the copy.
pub fn copy(from: &Path, to: &Path, mode: u32) -> Result<(), String> {
    to.parent().map_or(Ok(()), folder)?;
    fs::copy(from, to).map_err(shown(from))?;
    fs::set_permissions(to, Permissions::from_mode(mode)).map_err(shown(to))
}

/// Makes a link, and creates the folders above it.
pub fn link(to: &str, path: &Path) -> Result<(), String> {
    path.parent().map_or(Ok(()), folder)?;
    symlink(to, path).map_err(shown(path))
}

/// The names of the files in a folder, without folders.
pub fn names(path: &Path) -> Result<Vec<String>, String> {
    let entries = fs::read_dir(path).map_err(shown(path))?;
    let files = entries.flatten().filter(|entry| entry.path().is_file());
    let mut names: Vec<String> = files
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort();
    Ok(names)
}
