//! Frames as the specifications and real clients write them, and malformed ones.

use stomp::StompVersion::{V1_0, V1_1, V1_2};
use stomp::{StompCommand, StompDecoder, StompLimits, StompMalformed, StompVersion, StompWriter};

const LIMITS: StompLimits = StompLimits {
    line_bytes_max: 40,
    headers_max: 3,
    frame_bytes_max: 64,
};

fn decoded(bytes: &[u8], version: StompVersion) -> Result<String, StompMalformed> {
    let mut decoder = StompDecoder::new(LIMITS);
    decoder.version = version;
    let frame = decoder.decode(bytes)?.and_then(|input| input.frame);
    Ok(frame.map_or("incomplete".into(), |frame| {
        let headers = frame.headers.iter();
        let headers = String::from_iter(headers.map(|(name, value)| format!("[{name}={value}]")));
        format!(
            "{}{headers}{}",
            frame.command.name(),
            frame.body.escape_ascii()
        )
    }))
}

#[test]
fn each_version_has_its_own_escapes_and_line_ends() {
    let frame = b"SEND\r\na\\cb: 1\\n\\r\\\\\\t:\r\n\r\nbody\0";
    for (version, expected) in [
        (V1_0, "SEND[a\\cb=1\\n\\r\\\\\\t:]body"),
        (V1_1, "SEND[a:b= 1\n\\r\\\\t:\r]body"),
        (V1_2, "SEND[a:b= 1\n\r\\\\t:]body"),
    ] {
        assert_eq!(decoded(frame, version).as_deref(), Ok(expected));
    }
}

#[test]
fn frames_are_decoded() {
    for (bytes, expected) in [
        (
            &b"CONNECT\npasscode:a\\cb\n\n\0"[..],
            "CONNECT[passcode=a\\cb]",
        ),
        (b"STOMP\npasscode:a\\cb\n\n\0", "STOMP[passcode=a\\cb]"),
        (b"SUB\na:1\na:2\nb:\n\n\0", "SUBSCRIBE[a=1][b=]"),
        (
            b"SEND\ncontent-length:3\ncontent-length:x\n\na\0b\0",
            "SEND[content-length=3]a\\x00b",
        ),
        (b"SEND\na:\xff\n\n\xff\0", "SEND[a=\u{FFFD}]\\xff"),
        (b"SEND\ncontent-length:3\n\na\0b", "incomplete"),
        (b"ACK\ncontent-length:3\n\n\0", "ACK[content-length=3]"),
        (b"NACK\ncontent-length:x\n\n\0", "NACK[content-length=x]"),
    ] {
        assert_eq!(decoded(bytes, V1_2).as_deref(), Ok(expected));
    }
}

#[test]
fn a_malformed_frame_is_refused_before_it_is_complete() {
    let unknown = |name: &str| StompMalformed::UnknownCommand(name.into());
    let too_large = StompMalformed::FrameTooLarge { max: 64 };
    for (bytes, expected) in [
        ("GET / HTTP/1.1\r\n".into(), unknown("GET / HTTP/1.1")),
        ("x".repeat(33), unknown(&"x".repeat(32))),
        (
            format!("SEND\n{}", "x".repeat(41)),
            StompMalformed::LineTooLong { max: 40 },
        ),
        (
            "SEND\na:\nb:\nc:\nd:\n".into(),
            StompMalformed::TooManyHeaders { max: 3 },
        ),
        (format!("SEND\n\n{}", "x".repeat(58)), too_large.clone()),
        ("SEND\ncontent-length:40\n\n".into(), too_large.clone()),
        (
            format!("SEND\ncontent-length:{}\n\n", usize::MAX),
            too_large,
        ),
        (
            "SEND\ncontent-length:-1\n".into(),
            StompMalformed::ContentLength,
        ),
        (
            "SEND\ncontent-length:1\n\nab".into(),
            StompMalformed::NulMissing,
        ),
        ("SEND\nname\n".into(), StompMalformed::ColonMissing),
        ("SEND\na:b\n\0".into(), StompMalformed::NulInHead),
    ] {
        assert_eq!(decoded(bytes.as_bytes(), V1_2), Err(expected), "{bytes:?}");
    }
    let largest = format!("SEND\n\n{}\0", "x".repeat(57));
    assert!(decoded(largest.as_bytes(), V1_2).is_ok_and(|shown| shown.starts_with("SEND")));
}

#[test]
fn no_header_breaks_a_written_frame() {
    for (version, expected) in [
        (
            V1_0,
            "MESSAGE\na\\c:\\n\\r:\\\u{FFFD}\ncontent-length:1\n\n\0\0\n",
        ),
        (
            V1_1,
            "MESSAGE\na\\c:\\n\r\\c\\\\\u{FFFD}\ncontent-length:1\n\n\0\0\n",
        ),
        (
            V1_2,
            "MESSAGE\na\\c:\\n\\r\\c\\\\\u{FFFD}\ncontent-length:1\n\n\0\0\n",
        ),
    ] {
        let mut out = Vec::new();
        let mut frame = StompWriter::new(StompCommand::Message, version, &mut out);
        frame.header("a:", "\n\r:\\\0");
        frame.body(b"\0");
        assert_eq!(String::from_utf8_lossy(&out), expected);
    }
}
