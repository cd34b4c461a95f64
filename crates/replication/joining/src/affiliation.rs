//! What commands have decided about a node's cluster. It overrides the list of nodes in the configuration.
//!
//! ```text
//! affiliation: a line with the kind, then a line for each other node
//! ```

use std::io::ErrorKind;

use store::{Disk, StoreError};

use crate::error::failed;
use crate::files::{remove_mark, write_mark};
use crate::message::{NODES_MAX, TEXT_BYTES_MAX};

/// The name of the file.
pub const AFFILIATION: &str = "affiliation";
const FILE_BYTES_MAX: usize = (NODES_MAX + 1) * (TEXT_BYTES_MAX + 1);

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Affiliation {
    /// It was reset, and serves alone until it is told to join.
    Outside,
    /// Its discovery has found no other node. It serves alone until one joins it, or a cluster claims it.
    Seed,
    /// It joins the cluster of these nodes.
    Seeks(Vec<String>, JoinConsent),
    /// The other members. It asks them if it must join anew.
    Member(Vec<String>),
}

/// Which of its own data a node may replace with a copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JoinConsent {
    Nothing,
    /// Users, queues and so on, if it has no messages.
    Definitions,
    Messages,
}

impl Affiliation {
    /// `None`: the configuration decides.
    pub fn read(disk: &dyn Disk) -> Result<Option<Affiliation>, StoreError> {
        let file = match disk.open(AFFILIATION) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(failed(AFFILIATION, "open"))?,
        };
        let mut bytes = vec![0; FILE_BYTES_MAX];
        let length = file.read_at(&mut bytes, 0);
        let parsed = Affiliation::parse(&bytes[..length.map_err(failed(AFFILIATION, "read"))?]);
        parsed.map(Some).ok_or_else(|| StoreError::Corrupt {
            file: AFFILIATION.to_owned(),
            offset: 0,
            what: "the record of the node's cluster is not what was written".to_owned(),
            remedy: "delete this file",
        })
    }

    /// Durably, whole or not at all.
    pub fn write(&self, disk: &dyn Disk) -> Result<(), StoreError> {
        write_mark(disk, AFFILIATION, self.text().as_bytes())
    }

    /// Durably forgets a join that has not ended, and its consent. Returns whether there was one. A file that cannot be
    /// read stays: it allows no join.
    pub fn cancel_join(disk: &dyn Disk) -> Result<bool, StoreError> {
        match Affiliation::read(disk) {
            Ok(Some(Affiliation::Seeks(..))) => remove_mark(disk, AFFILIATION).map(|()| true),
            Ok(_) | Err(_) => Ok(false),
        }
    }

    /// Whom the node asks.
    pub fn peers(&self) -> &[String] {
        match self {
            Affiliation::Outside | Affiliation::Seed => &[],
            Affiliation::Seeks(peers, _) | Affiliation::Member(peers) => peers,
        }
    }

    pub fn consent(&self) -> JoinConsent {
        match self {
            Affiliation::Seeks(_, consent) => *consent,
            Affiliation::Outside | Affiliation::Seed | Affiliation::Member(_) => {
                JoinConsent::Nothing
            }
        }
    }

    pub(crate) fn text(&self) -> String {
        let kind = match self {
            Affiliation::Outside => "outside",
            Affiliation::Seed => "seed",
            Affiliation::Seeks(_, JoinConsent::Nothing) => "seeks",
            Affiliation::Seeks(_, JoinConsent::Definitions) => "seeks, drops definitions",
            Affiliation::Seeks(_, JoinConsent::Messages) => "seeks, drops messages",
            Affiliation::Member(_) => "member",
        };
        let peers = self.peers().iter().take(NODES_MAX).map(String::as_str);
        let lines = std::iter::once(kind).chain(peers);
        lines.flat_map(|line| [line, "\n"]).collect()
    }

    fn parse(bytes: &[u8]) -> Option<Affiliation> {
        let mut lines = str::from_utf8(bytes).ok()?.strip_suffix('\n')?.lines();
        let kind = lines.next()?;
        let peers = lines.map(str::to_owned).collect();
        Some(match kind {
            "outside" => Affiliation::Outside,
            "seed" => Affiliation::Seed,
            "seeks" => Affiliation::Seeks(peers, JoinConsent::Nothing),
            "seeks, drops definitions" => Affiliation::Seeks(peers, JoinConsent::Definitions),
            "seeks, drops messages" => Affiliation::Seeks(peers, JoinConsent::Messages),
            "member" => Affiliation::Member(peers),
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use store::SimDisk;

    use super::*;

    #[test]
    fn what_was_written_is_read_and_a_cut_file_is_refused() {
        let disk = SimDisk::new();
        assert_eq!(Affiliation::read(&disk).unwrap(), None);
        let peers = || vec!["a:25672".to_owned(), "rabbit2@b:25673".to_owned()];
        for written in [
            Affiliation::Outside,
            Affiliation::Seed,
            Affiliation::Member(Vec::new()),
            Affiliation::Member(peers()),
            Affiliation::Seeks(peers(), JoinConsent::Nothing),
            Affiliation::Seeks(peers(), JoinConsent::Definitions),
            Affiliation::Seeks(peers(), JoinConsent::Messages),
        ] {
            written.write(&disk).unwrap();
            assert_eq!(Affiliation::read(&disk).unwrap(), Some(written));
        }
        for bytes in [&b""[..], b"seeks", b"other\n", b"\xff\n"] {
            assert_eq!(Affiliation::parse(bytes), None);
        }
    }
}
