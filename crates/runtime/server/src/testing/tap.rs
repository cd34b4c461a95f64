//! Shows a simulation the frames of [`reattach`] in the bytes of a trunk.

use crate::net::trunk::frame::TrunkFrame;
use crate::net::trunk::parts::{PartsInput, PartsOutput};

/// For one direction.
#[derive(Default)]
pub struct TrunkTap {
    unread: Vec<u8>,
    parts: PartsInput,
}

impl TrunkTap {
    /// Returns the whole frames so far, those of `reattach` as `change` has returned them.
    pub fn pass(&mut self, bytes: &[u8], mut change: impl FnMut(Vec<u8>) -> Vec<u8>) -> Vec<u8> {
        self.unread.extend_from_slice(bytes);
        let (mut rest, mut passed) = (&self.unread[..], Vec::new());
        while let Some((id, frame)) = TrunkFrame::decode(&mut rest).expect("a server wrote it") {
            if !frame.is_part() {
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
