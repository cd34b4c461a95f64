//! A message that a broker has returned, and the ways in which it is shown.

use std::fmt::{self, Display};
use std::io::Read;

use encoding_rs::{Encoding, UTF_8, UTF_16BE};
use remoting::java::java_string_hash;
use remoting::message::properties::name;
use remoting::message::sys_flag::{COMPRESSED, Compression, compression};
use remoting::message::{OffsetMessageId, RemotingRecord, inflate};

use crate::java::{host_text, java_map, sort_by_hash};
use crate::note_missing;

/// A compressed body that is larger is shown as it is stored.
const INFLATED_BYTES_MAX: usize = 64 << 20;
/// The Java client reads properties into a map of this size.
const PROPERTY_BUCKETS: usize = 128;

pub struct FoundMessage {
    /// The numbers and hosts. Its topic, body and properties are empty.
    pub record: RemotingRecord<'static>,
    stored_bytes: usize,
    pub topic: String,
    /// Inflated.
    pub body: Vec<u8>,
    pub properties: Vec<(String, String)>,
    /// The broker's name, which only a pull tells.
    pub broker_name: Option<String>,
    /// The address of the broker that has returned it.
    pub source: String,
}

impl FoundMessage {
    /// Reads the body of an answer from the broker at `source`.
    pub fn read_all(mut bytes: &[u8], source: &str) -> Result<Vec<FoundMessage>, String> {
        let mut all = Vec::new();
        while !bytes.is_empty() {
            let read = RemotingRecord::decode(bytes);
            let (record, size) = read.map_err(|why| format!("the answer is malformed: {why}"))?;
            all.push(FoundMessage::of(record, size, source));
            bytes = &bytes[size..];
        }
        Ok(all)
    }

    fn of(record: RemotingRecord<'_>, stored_bytes: usize, source: &str) -> FoundMessage {
        let mut message = FoundMessage {
            record: RemotingRecord {
                body: &[],
                topic: "",
                properties: "",
                ..record
            },
            stored_bytes,
            topic: record.topic.into(),
            body: record.body.into(),
            properties: Vec::new(),
            broker_name: None,
            source: source.into(),
        };
        for (key, value) in record.properties().iter() {
            message.set(key, value);
        }
        match inflated(record.body, compression(record.sys_flag)) {
            Some(body) => {
                message.body = body;
                message.record.sys_flag &= !COMPRESSED;
            }
            None => note_missing(&format!(
                "the body of {} stays compressed: it is damaged, or larger than {INFLATED_BYTES_MAX} bytes",
                message.id()
            )),
        }
        message
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        let found = self.properties.iter().find(|it| it.0 == key);
        found.map(|it| it.1.as_str())
    }

    pub fn set(&mut self, key: &str, value: &str) {
        match self.properties.iter_mut().find(|it| it.0 == key) {
            Some(property) => property.1 = value.into(),
            None => self.properties.push((key.into(), value.into())),
        }
    }

    /// The id that its producer has given it, or else that of its position.
    pub fn id(&self) -> String {
        let unique = self.get(name::UNIQ_KEY);
        unique.map_or_else(|| self.offset_id(), String::from)
    }

    pub fn offset_id(&self) -> String {
        let (host, physical_offset) = (self.record.store_host, self.record.physical_offset);
        OffsetMessageId {
            host,
            physical_offset,
        }
        .to_string()
    }

    pub fn properties_text(&self) -> String {
        let mut all = self.properties.clone();
        sort_by_hash(&mut all, PROPERTY_BUCKETS, |it| java_string_hash(&it.0));
        java_map(all)
    }
}

/// As the Java client prints it.
impl Display for FoundMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RemotingRecord {
            body_crc,
            queue_id,
            flag,
            queue_offset,
            physical_offset,
            sys_flag,
            born_timestamp,
            store_timestamp,
            reconsume_times,
            prepared_transaction_offset,
            ..
        } = self.record;
        let [born, stored] = [self.record.born_host, self.record.store_host].map(host_text);
        let (broker, size) = (
            self.broker_name.as_deref().unwrap_or("null"),
            self.stored_bytes,
        );
        let (id, topic, properties) = (self.offset_id(), &self.topic, self.properties_text());
        let body = match Vec::from_iter(self.body.iter().map(|byte| *byte as i8)) {
            bytes if bytes.is_empty() => "null".into(),
            bytes => format!("{bytes:?}"),
        };
        let transaction = self.get(name::TRAN_MSG).filter(|it| *it == "true");
        let transaction = transaction.and(self.get(name::UNIQ_KEY)).unwrap_or("null");
        write!(
            f,
            "MessageExt [brokerName={broker}, queueId={queue_id}, storeSize={size}, queueOffset={queue_offset}, \
             sysFlag={sys_flag}, bornTimestamp={born_timestamp}, bornHost=/{born}, storeTimestamp={store_timestamp}, \
             storeHost=/{stored}, msgId={id}, commitLogOffset={physical_offset}, bodyCRC={body_crc}, \
             reconsumeTimes={reconsume_times}, preparedTransactionOffset={prepared_transaction_offset}, \
             toString()=Message{{topic='{topic}', flag={flag}, properties={properties}, body={body}, \
             transactionId='{transaction}'}}]"
        )
    }
}

fn inflated(body: &[u8], method: Compression) -> Option<Vec<u8>> {
    let decoder: Box<dyn Read> = match method {
        Compression::None => return Some(body.into()),
        Compression::Zlib => return inflate(body, INFLATED_BYTES_MAX).ok(),
        Compression::Lz4 => Box::new(lz4_flex::frame::FrameDecoder::new(body)),
        Compression::Zstd => Box::new(ruzstd::decoding::StreamingDecoder::new(body).ok()?),
        Compression::Unknown => return None,
    };
    let (mut limited, mut out) = (decoder.take(INFLATED_BYTES_MAX as u64 + 1), Vec::new());
    (limited.read_to_end(&mut out).ok()? <= INFLATED_BYTES_MAX).then_some(out)
}

/// The encoding of bodies.
#[derive(Clone, Copy)]
pub enum Charset {
    /// The web's encoding of this name is that of Windows.
    Latin1,
    Other(&'static Encoding),
}

impl Charset {
    pub const UTF_8: Charset = Charset::Other(UTF_8);

    pub fn named(name: &str) -> Result<Charset, String> {
        match name.to_ascii_uppercase().as_str() {
            "ISO-8859-1" | "ISO8859-1" | "LATIN1" => Ok(Charset::Latin1),
            "UTF-16" => Ok(Charset::Other(UTF_16BE)),
            other => Encoding::for_label_no_replacement(other.as_bytes())
                .map(Charset::Other)
                .ok_or_else(|| "it must be a charset such as UTF-8 or GBK".into()),
        }
    }

    /// Malformed bytes become U+FFFD.
    pub fn decode(self, bytes: &[u8]) -> String {
        match self {
            Charset::Latin1 => String::from_iter(bytes.iter().copied().map(char::from)),
            Charset::Other(encoding) if encoding == UTF_16BE => encoding.decode(bytes).0.into(),
            Charset::Other(encoding) => encoding.decode_with_bom_removal(bytes).0.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn each_compression_is_inflated_unless_it_is_damaged() {
        let text = "a body ".repeat(1000).into_bytes();
        let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
        lz4.write_all(&text).unwrap();
        let level = ruzstd::encoding::CompressionLevel::Fastest;
        for (method, bytes) in [
            (Compression::Zlib, remoting::message::deflate(&text)),
            (Compression::Lz4, lz4.finish().unwrap()),
            (
                Compression::Zstd,
                ruzstd::encoding::compress_to_vec(&text[..], level),
            ),
        ] {
            assert_eq!(inflated(&bytes, method).as_ref(), Some(&text), "{method:?}");
            assert_eq!(inflated(&bytes[1..], method), None, "{method:?}");
        }
    }

    #[test]
    fn charsets_have_the_meaning_that_java_gives_them() {
        for (name, bytes, text) in [
            ("gbk", &b"\xc4\xe3\xba\xc3"[..], "你好"),
            ("UTF8", b"a\xff", "a\u{fffd}"),
            ("ISO-8859-1", b"\xe4\x80", "ä\u{80}"),
            ("UTF-16", b"\0a", "a"),
            ("UTF-16", b"\xff\xfea\0", "a"),
        ] {
            assert_eq!(Charset::named(name).unwrap().decode(bytes), text, "{name}");
        }
        assert!(Charset::named("Klingon").is_err());
    }
}
