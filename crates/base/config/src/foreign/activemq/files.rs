//! The files and variables around an `activemq.xml`.

use std::io;
use std::path::{Path, PathBuf};

use crate::foreign::regular_file::read_regular;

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

impl XmlSurroundings<'_> {
    /// Whether the files are in a container of Troika's image.
    pub(super) fn is_in_image(&self) -> bool {
        (self.variable)(crate::image::IMAGE_VARIABLE).is_some()
    }
}

/// The folders that ActiveMQ's start script defines.
pub(super) struct ActivemqFolders {
    /// That of the file.
    own: PathBuf,
    pub conf: PathBuf,
    pub base: PathBuf,
    pub home: PathBuf,
    pub data: PathBuf,
    /// No variable names them, and the file is not in a `conf`.
    pub is_guessed: bool,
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
            is_guessed: !own.ends_with("conf")
                && ["ACTIVEMQ_CONF", "ACTIVEMQ_BASE", "ACTIVEMQ_DATA"]
                    .into_iter()
                    .all(|it| named(it).is_none()),
            own,
            conf,
            base,
        }
    }

    /// The file for one of Spring's locations. `conf` is on ActiveMQ's class path.
    pub fn locate(&self, location: &str) -> Result<PathBuf, String> {
        // Java ignores a slash at the end.
        let location = location.trim().trim_end_matches('/');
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
