//! `[definitions]`: objects that exist from the start, in a file of RabbitMQ.

use std::path::PathBuf;

use settings::section;

section! {
    pub struct DefinitionsConfig {
        /// At each start, the server imports this export of Troika or RabbitMQ, or a directory of exports.
        file: Option<PathBuf>;
        /// The server imports the file only if it has changed, so that later changes to the objects are kept.
        skip_if_unchanged: bool;
    }
}
