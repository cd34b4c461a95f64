//! The state in a checkpoint. That of a single node is the node's alone. A member's begins with
//! [`MEMBER_TAG`], the length of the replica's state in four bytes, and that state.

use broker::bytes::Undecodable;

use crate::EngineError;

/// No state of a node begins with this byte.
const MEMBER_TAG: u8 = 0xc1;

/// The two parts of the state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct CheckpointState<'a> {
    /// `None`: there is no checkpoint.
    pub node: Option<&'a [u8]>,
    pub replica: Option<&'a [u8]>,
}

impl CheckpointState<'_> {
    pub fn decode(state: Option<&[u8]>) -> Result<CheckpointState<'_>, EngineError> {
        let Some([MEMBER_TAG, rest @ ..]) = state else {
            return Ok(CheckpointState {
                node: state,
                replica: None,
            });
        };
        let parts = rest
            .split_first_chunk()
            .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize));
        let (replica, node) =
            parts.ok_or(EngineError::Restore(Undecodable("state of a member")))?;
        Ok(CheckpointState {
            node: Some(node),
            replica: Some(replica),
        })
    }
}

/// What precedes the state of the node in a member's checkpoint.
pub(crate) fn member_head(replica: &[u8]) -> Vec<u8> {
    let length = u32::try_from(replica.len()).expect("members and terms take a few kilobytes");
    [&[MEMBER_TAG][..], &length.to_le_bytes(), replica].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_parts_are_read_back_and_a_short_state_is_refused() {
        let mut state = vec![1, 2, 3];
        assert_eq!(CheckpointState::decode(Some(&state)).unwrap().replica, None);
        state.splice(..0, member_head(b"members"));
        let read = CheckpointState::decode(Some(&state)).unwrap();
        assert_eq!(read.node, Some(&[1, 2, 3][..]));
        assert_eq!(read.replica, Some(&b"members"[..]));
        for length in 1..12 {
            assert!(CheckpointState::decode(Some(&state[..length])).is_err());
        }
    }
}
