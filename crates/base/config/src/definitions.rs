//! `[definitions]`: objects that exist from the start, in a file of RabbitMQ.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct DefinitionsConfig {
    /// A definitions file in JSON, or a folder of them. It is imported at each start.
    pub file: Option<PathBuf>,
    /// Imports the file only if it has changed, so that later changes are kept.
    pub skip_if_unchanged: bool,
}
