//! The files and variables around an `activemq.xml`.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// Of each file.
pub(super) const FILE_BYTES_MAX: usize = 1 << 20;

/// All that a translation reads. Tests have their own.
#[derive(Clone, Copy)]
pub struct XmlSurroundings<'a> {
    pub read: &'a dyn Fn(&Path) -> io::Result<Vec<u8>>,
    /// Returns the value of an environment variable.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
}

impl XmlSurroundings<'static> {
    pub const REAL: XmlSurroundings<'static> = XmlSurroundings {
        read: &read_regular,
        variable: &|name| std::env::var(name).ok(),
    };
}

/// A pipe or a device could block the start, or never end.
fn read_regular(path: &Path) -> io::Result<Vec<u8>> {
    if !fs::metadata(path)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take(FILE_BYTES_MAX as u64 + 1);
    match file.read_to_end(&mut bytes)? > FILE_BYTES_MAX {
        true => Err(io::Error::other(too_large())),
        false => Ok(bytes),
    }
}

pub(super) fn too_large() -> String {
    format!("it has more than {FILE_BYTES_MAX} bytes")
}

/// The folders that ActiveMQ's start script defines.
pub(super) struct ActivemqFolders {
    /// That of the file.
    own: PathBuf,
    pub conf: PathBuf,
    pub base: PathBuf,
    pub home: PathBuf,
    pub data: PathBuf,
}

impl ActivemqFolders {
    /// As the script's variables say, else as if the file was in `conf`.
    pub fn of(file: &Path, surroundings: XmlSurroundings<'_>) -> ActivemqFolders {
        let named = |name| {
            let value = (surroundings.variable)(name).filter(|value| !value.is_empty());
            value.map(|value| absolute(Path::new(&value)))
        };
        let own = parent(&absolute(file));
        let conf = named("ACTIVEMQ_CONF").unwrap_or_else(|| own.clone());
        let base = named("ACTIVEMQ_BASE").unwrap_or_else(|| parent(&conf));
        ActivemqFolders {
            home: named("ACTIVEMQ_HOME").unwrap_or_else(|| base.clone()),
            data: named("ACTIVEMQ_DATA").unwrap_or_else(|| base.join("data")),
            own,
            conf,
            base,
        }
    }

    /// The file for one of Spring's locations. `conf` is on ActiveMQ's class path.
    pub fn locate(&self, location: &str) -> Result<PathBuf, String> {
        let location = location.trim();
        if let Some(path) = location.strip_prefix("file:") {
            return match path.strip_prefix("//") {
                Some(local) if local.starts_with('/') => Ok(local.into()),
                Some(_) => Err("Troika reads no file of another host".into()),
                None => Ok(self.base.join(path)),
            };
        }
        match location.split_once(':') {
            Some(("classpath" | "classpath*", name)) => {
                Ok(self.conf.join(name.trim_start_matches('/')))
            }
            Some((scheme, _)) if !scheme.contains('/') => {
                Err("Troika loads no URL; name a local file".into())
            }
            Some(_) | None => Ok(self.own.join(location)),
        }
    }
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.into())
}

fn parent(path: &Path) -> PathBuf {
    path.parent().unwrap_or(path).into()
}
