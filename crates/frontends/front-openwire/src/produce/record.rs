//! The stored form of a message before it is published. A large content stays in its upload.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::ops::{Deref, Range};

use broker::command_batch::UploadedBody;
use declarations::activemq::error::OpenwireError;
use gateway::guard::GuardedCommands;
use openwire::Message;

use crate::wire::codec::encode_stored;

/// Dereferences to the whole record, which copies a large content.
pub(crate) struct PreparedRecord {
    /// A valid record. Its content is empty if `large` is set.
    encoded: Vec<u8>,
    large: Option<Box<LargeContent>>,
}

struct LargeContent {
    /// Its place in the record, behind its length.
    offset: usize,
    length: [u8; 4],
    body: UploadedBody,
    whole: OnceCell<Vec<u8>>,
}

impl PreparedRecord {
    /// Encodes into an empty buffer, and also returns the place of the content.
    #[inline]
    pub fn encode(
        message: &mut Message<'_>,
        mut encoded: Vec<u8>,
        commands: &GuardedCommands<'_>,
    ) -> Result<(PreparedRecord, Range<usize>), OpenwireError> {
        let Some(body) = message
            .content
            .as_deref()
            .and_then(|it| commands.uploaded(it))
        else {
            let place = encode_stored(message, &mut encoded)?;
            return Ok((encoded.into(), place));
        };
        let content = message.content.replace(Cow::Borrowed(&[]));
        let place = encode_stored(message, &mut encoded);
        message.content = content;
        let (offset, bytes) = (place?.start, body.len());
        let large = Some(Box::new(LargeContent {
            offset,
            length: (bytes as u32).to_be_bytes(),
            body,
            whole: OnceCell::new(),
        }));
        Ok((PreparedRecord { encoded, large }, offset..offset + bytes))
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.encoded.len() + self.large.as_ref().map_or(0, |large| large.body.len())
    }

    /// For a record that is kept. Only its length is charged, and its buffer can be twice as large.
    pub fn shrink(&mut self) {
        self.encoded.shrink_to_fit();
    }

    /// A record with all fields and properties, which may lack the content.
    #[inline]
    pub fn for_routing(&self) -> &[u8] {
        &self.encoded
    }

    /// The parts to publish with these commands. `space` has them.
    #[inline]
    pub fn parts<'a, 's>(
        &'a self,
        space: &'s mut [&'a [u8]; 4],
        commands: &mut GuardedCommands<'_>,
    ) -> &'s [&'a [u8]] {
        let Some(large) = &self.large else {
            space[0] = &self.encoded;
            return &space[..1];
        };
        commands.lend_upload(large.body.upload());
        *space = large.within(&self.encoded);
        space
    }

    #[inline]
    pub fn into_buffer(self) -> Vec<u8> {
        self.encoded
    }
}

impl LargeContent {
    fn within<'a>(&'a self, encoded: &'a [u8]) -> [&'a [u8]; 4] {
        let before = &encoded[..self.offset - self.length.len()];
        [before, &self.length, &self.body, &encoded[self.offset..]]
    }
}

impl From<Vec<u8>> for PreparedRecord {
    #[inline]
    fn from(encoded: Vec<u8>) -> PreparedRecord {
        PreparedRecord {
            encoded,
            large: None,
        }
    }
}

impl Deref for PreparedRecord {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match &self.large {
            None => &self.encoded,
            Some(large) => large
                .whole
                .get_or_init(|| large.within(&self.encoded).concat()),
        }
    }
}
