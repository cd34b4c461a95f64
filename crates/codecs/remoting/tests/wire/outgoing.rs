//! The client's side of a connection, against the frames of a broker.

use remoting::frame::FRAME_BYTES_MAX;
use remoting::header::directory::RouteInfo;
use remoting::outgoing::{AccessKeys, CALLS_MAX, OutgoingCalls, RequestFailure};
use remoting::{
    FrameWriter, Opaque, Prefix, RemotingDecoder, RequestCode, ResponseCode, Serialization, Version,
};

fn call(
    calls: &mut OutgoingCalls<u64>,
    body: &[u8],
    now_ms: u64,
) -> Result<Vec<u8>, RequestFailure> {
    let header = RouteInfo {
        topic: "a\"\u{1}é".into(),
        ..RouteInfo::default()
    };
    let mut out = Vec::new();
    let request = (RequestCode::GetRouteInfoByTopic, &header, body);
    let called = calls.call(request, now_ms, now_ms, &mut out);
    assert_eq!(called.is_err(), out.is_empty());
    called.map(|()| out)
}

fn response(opaque: i32) -> Vec<u8> {
    let (code, mut out) = (ResponseCode::NoPermission, Vec::new());
    let prefix = Prefix::response_to(code, Opaque(opaque), Serialization::Json, Version::V5_3_3);
    FrameWriter::begin(&mut out, prefix.remark("not\nyou"))
        .finish()
        .unwrap();
    out
}

#[test]
fn the_signature_covers_fields_and_body() {
    let mut calls = OutgoingCalls::new(Some(AccessKeys {
        access_key: "ann".into(),
        secret_key: "planted".into(),
    }));
    let bytes = call(&mut calls, b"body", 0).unwrap();
    let (_, mut request) = RemotingDecoder::default().feed(&bytes).unwrap().unwrap();
    assert_eq!(request.access_key().as_deref(), Some("ann"));
    assert!(request.is_signed_with("planted") && !request.is_signed_with("other"));
    request.body = b"bodz";
    assert!(!request.is_signed_with("planted"));
}

#[test]
fn each_request_gets_one_response_in_time() {
    let mut calls = OutgoingCalls::new(None);
    let own = call(&mut calls, b"", 10).unwrap();
    call(&mut calls, b"", 20).unwrap();
    let mut answered = |bytes: &[u8]| {
        let response = calls.read(bytes).unwrap().unwrap().response;
        response.map(|(purpose, command)| (purpose, command.refusal()))
    };
    assert_eq!(answered(&own), None, "a request with the same number");
    assert_eq!(
        answered(&response(1)),
        Some((10, "code 16: not you".into()))
    );
    assert_eq!(answered(&response(1)), None);
    assert_eq!(calls.check_deadline(30_019), Ok(()));
    assert_eq!(
        calls.check_deadline(30_020),
        Err(RequestFailure::Unanswered)
    );
}

#[test]
fn requests_are_limited_and_another_protocol_is_not_quoted() {
    let mut calls = OutgoingCalls::new(None);
    let large = call(&mut calls, &vec![0; FRAME_BYTES_MAX], 0);
    assert!(matches!(large, Err(RequestFailure::Unwritable(_))) && calls.is_idle());
    assert!((0..CALLS_MAX).all(|_| call(&mut calls, b"", 0).is_ok()));
    assert_eq!(call(&mut calls, b"", 0), Err(RequestFailure::TooManyCalls));
    assert_eq!(
        calls.read(b"HTTP/1.1 400").err(),
        Some(RequestFailure::NotRemoting)
    );
}
