//! Notices changes of RocketMQ's files of accounts.

use config::plain_acl::{FileVersions, PlainAclConfig};

/// Compares the files with those that were last read, each time it is polled.
#[derive(Default)]
pub(super) struct AccountWatch {
    /// What the last poll has found.
    seen: Option<Result<FileVersions, String>>,
    /// What was found when the files were last read, whether or not they were usable.
    tried: Option<Result<FileVersions, String>>,
}

impl AccountWatch {
    /// The new content, or why it is unusable. Each state of the files is reported once, when two polls have found it:
    /// an editor may still be writing.
    pub fn poll(&mut self, used: &PlainAclConfig) -> Option<Result<PlainAclConfig, String>> {
        let now = used.versions().map_err(|error| error.to_string());
        let has_settled = self.seen.replace(now.clone()).as_ref() == Some(&now);
        if now.as_ref() == Ok(&used.content.versions) {
            self.tried = None;
            return None;
        }
        if !has_settled || self.tried.replace(now.clone()).as_ref() == Some(&now) {
            return None;
        }
        Some(
            now.and_then(|now| match now.emptied(&used.content.versions) {
                // A full disk leaves such a file. RocketMQ skips it, too.
                Some(path) => Err(format!(
                    "{} is empty; to end its accounts, write `accounts:` into it",
                    path.display()
                )),
                None => used.read().map_err(|error| error.to_string()),
            }),
        )
    }

    /// The next poll reports the files again.
    pub fn repeat(&mut self) {
        self.tried = None;
    }
}
