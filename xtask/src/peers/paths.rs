//! Paths in the checkout and in the cache.

use std::path::{Path, PathBuf};

/// The directory for everything that is installed.
pub fn installed() -> PathBuf {
    crate::cache().join("bench")
}

/// The directory for the files of each run.
pub fn runs() -> PathBuf {
    crate::root().join("target").join("bench")
}

/// The directory of a set of jars.
pub fn jars(set: &str) -> PathBuf {
    installed().join(set)
}

/// The directory of ActiveMQ's distribution.
pub fn activemq_home(version: &str) -> PathBuf {
    installed().join(format!("apache-activemq-{version}"))
}

/// The compiled Java classes of this project.
pub fn classes() -> PathBuf {
    installed().join("java").join("classes")
}

pub fn java() -> PathBuf {
    crate::root().join("xtask/java")
}

pub fn script(name: &str) -> PathBuf {
    crate::root().join("xtask/python").join(name)
}

pub fn docs() -> PathBuf {
    crate::root().join("docs")
}

/// A class path with a set of jars, after an optional directory of classes.
pub fn class_path(loose: Option<&Path>, set: &str) -> String {
    let jars = jars(set).join("*").display().to_string();
    match loose {
        Some(loose) => format!("{}:{jars}", loose.display()),
        None => jars,
    }
}
