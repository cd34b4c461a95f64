//! A broker's bytes, as a client with open requests reads them. No request is answered twice.

use remoting::RequestCode;
use remoting::header::directory::RouteInfo;
use remoting::outgoing::OutgoingCalls;

pub fn run(mut data: &[u8]) {
    let (mut calls, mut is_open) = (OutgoingCalls::new(None), [true; 4]);
    for number in 0..is_open.len() {
        let request = (
            RequestCode::GetRouteInfoByTopic,
            &RouteInfo::default(),
            &[][..],
        );
        calls
            .call(request, number, 0, &mut Vec::new())
            .expect("it is small");
    }
    while let Ok(Some(frame)) = calls.read(data) {
        data = &data[frame.consumed..];
        if let Some((number, response)) = frame.response {
            assert!(std::mem::take(&mut is_open[number]));
            assert!(!response.refusal().contains(char::is_control));
        }
    }
    assert_eq!(calls.deadline_ms().is_some(), is_open.contains(&true));
}
