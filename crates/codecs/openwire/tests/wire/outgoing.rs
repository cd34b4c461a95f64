//! The client's side of a connection, against the frames of a broker.

use openwire::outgoing::{Incoming, OutgoingError, OutgoingLogin, OutgoingSession};
use openwire::{
    BaseCommand, BrokerInfo, BrokerSubscriptionInfo, ExceptionClass, ExceptionResponse,
    KeepAliveInfo, Message, OpenwireCommand, OpenwireEncoder, OpenwireMalformed, Response,
    Throwable, Unencodable, WireFormatOptions,
};

fn frame(command: OpenwireCommand<'_>) -> Vec<u8> {
    let mut out = Vec::new();
    OpenwireEncoder::new().encode(&command, &mut out).unwrap();
    out
}

fn greeting() -> Vec<u8> {
    let options = WireFormatOptions::broker("5.18.3", "test", 2000);
    frame(OpenwireCommand::WireFormatInfo(options.to_info()))
}

fn opened() -> OutgoingSession {
    let login = OutgoingLogin {
        connection_id: "ID:1".into(),
        ..OutgoingLogin::default()
    };
    OutgoingSession::open(login, 10_000, 0, &mut Vec::new())
}

fn read<'a>(
    connection: &mut OutgoingSession,
    bytes: &'a [u8],
) -> Result<Option<Incoming<'a>>, OutgoingError> {
    let read = connection.read(bytes, 0, &mut Vec::new())?;
    Ok(read.map(|(_, incoming)| incoming))
}

fn logged_in() -> OutgoingSession {
    let mut connection = opened();
    let response = |id| frame(OpenwireCommand::Response(Response::to(id)));
    for bytes in [greeting(), response(1)] {
        assert_eq!(read(&mut connection, &bytes), Ok(Some(Incoming::Nothing)));
    }
    assert_eq!(
        read(&mut connection, &response(2)),
        Ok(Some(Incoming::LoggedIn))
    );
    connection
}

#[test]
fn another_protocol_is_named_but_not_quoted() {
    for bytes in [
        &b"HTTP/1.1 400 Bad Request\r\n"[..],
        b"AMQP\0\0\x09\x01",
        b"\0\0\0\x02\x1e\0",
    ] {
        assert_eq!(read(&mut opened(), bytes), Err(OutgoingError::NotOpenwire));
    }
}

#[test]
fn a_bridge_announces_itself_before_its_login() {
    let login = OutgoingLogin {
        user: Some("the-user".into()),
        broker_info: Some(BrokerInfo::of("ID:2", "the-bridge", "")),
        ..OutgoingLogin::default()
    };
    let mut out = Vec::new();
    let mut connection = OutgoingSession::open(login, 10_000, 0, &mut out);
    connection.read(&greeting(), 0, &mut out).unwrap();
    let sent = String::from_utf8_lossy(&out);
    assert!(sent.find("the-bridge").unwrap() < sent.find("the-user").unwrap());
    let list = frame(OpenwireCommand::BrokerSubscriptionInfo(
        BrokerSubscriptionInfo::default(),
    ));
    assert_eq!(
        read(&mut connection, &list),
        Ok(Some(Incoming::Subscriptions(Vec::new())))
    );
}

#[test]
fn a_refused_login_is_one_short_line() {
    let mut connection = opened();
    read(&mut connection, &greeting()).unwrap();
    let exception = Throwable::new(ExceptionClass::Security, &"no\n".repeat(1000));
    let refusal = frame(OpenwireCommand::ExceptionResponse(ExceptionResponse::to(
        1, exception,
    )));
    let text = read(&mut connection, &refusal).unwrap_err().to_string();
    assert!(text.starts_with("the login was refused: java.lang.SecurityException: no no "));
    assert!(text.len() < 400 && !connection.is_open());
}

#[test]
fn frames_are_limited_in_both_directions() {
    let (mut connection, mut out) = (logged_in(), Vec::new());
    let message = |size| {
        OpenwireCommand::Message(Message {
            content: Some(vec![0; size].into()),
            ..Message::default()
        })
    };
    let refused = connection.request(message(2000), &mut out);
    assert!(matches!(refused, Err(Unencodable::FrameTooLarge { .. })) && out.is_empty());
    assert_eq!(connection.request(message(10), &mut out), Ok(3));
    assert_eq!(read(&mut connection, &10_000_u32.to_be_bytes()), Ok(None));
    let (size, limit) = (10_001, 10_000);
    assert_eq!(
        read(&mut connection, &10_001_u32.to_be_bytes()),
        Err(OutgoingError::Malformed(OpenwireMalformed::FrameTooLarge {
            size,
            limit
        }))
    );
    assert!(
        read(&mut logged_in(), &greeting()).is_err(),
        "a second negotiation"
    );
}

#[test]
fn keep_alives_are_sent_and_silence_ends_the_connection() {
    let (mut connection, mut out) = (logged_in(), Vec::new());
    let base = BaseCommand::request(0);
    let ping = frame(OpenwireCommand::KeepAliveInfo(KeepAliveInfo { base }));
    for _ in 0..100 {
        connection.read(&ping, 0, &mut out).unwrap();
    }
    connection.read(&ping, 5000, &mut out).unwrap();
    let mut times = Vec::new();
    let error = loop {
        times.push(connection.deadline_ms());
        if let Err(error) = connection.tick(connection.deadline_ms(), &mut out) {
            break error;
        }
    };
    assert_eq!(times, [0, 10_000, 20_000, 30_000, 35_000]);
    assert_eq!(error, OutgoingError::Silent { ms: 30_000 });
    assert_eq!(out.len(), 4 * ping.len());
}
