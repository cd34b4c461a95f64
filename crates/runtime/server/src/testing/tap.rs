//! Shows a simulation the frames of [`reattach`] in the bytes of a trunk.

use crate::net::trunk::frame::{LinkFrame, TrunkFrame};
use crate::net::trunk::parts::{PartsInput, PartsOutput};

/// For one direction of one link.
#[derive(Default)]
pub struct TrunkTap {
    unread: Vec<u8>,
    parts: PartsInput,
    /// The link may have begun in the middle of a frame of `reattach`, so it shows none.
    is_resumed: bool,
}

impl TrunkTap {
    /// Returns the whole frames so far, those of `reattach` as `change` has returned them. Changed bytes cannot be
    /// counted, so a trunk that gets these is never resumed.
    pub fn pass(&mut self, bytes: &[u8], mut change: impl FnMut(Vec<u8>) -> Vec<u8>) -> Vec<u8> {
        self.unread.extend_from_slice(bytes);
        let (mut rest, mut passed) = (&self.unread[..], Vec::new());
        while let Some((id, frame)) = TrunkFrame::decode(&mut rest).expect("a server wrote it") {
            self.is_resumed |= matches!(frame, TrunkFrame::Link(LinkFrame::Resume { .. }));
            if frame == TrunkFrame::KeepAlive {
                frame.encode(0, &mut passed);
            } else if !frame.is_part() || self.is_resumed {
                frame.encode(id, &mut passed);
            } else if let Some(whole) = self.parts.add(id, frame).expect("it is a part") {
                let mut output = PartsOutput::default();
                output.extend(vec![match whole.is_empty() {
                    true => whole,
                    false => change(whole),
                }]);
                while !output.is_empty() {
                    let mut batch = Vec::new();
                    output.write(id, &mut batch);
                    passed.append(&mut batch);
                }
            }
        }
        self.unread = rest.to_vec();
        passed
    }
}
