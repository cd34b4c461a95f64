//! The datagram by which a broker announces itself to a multicast group.

use server::net::discovery::Announcement;

pub fn run(data: &[u8]) {
    if let Some(heard) = Announcement::decode(data, "default") {
        assert!(heard.endpoint.needs_allow_list);
        let mut options = heard.endpoint.tls.iter();
        assert!(options.all(|options| *options == Default::default()));
        let text = heard.encode("default");
        assert_eq!(
            Announcement::decode(text.as_bytes(), "default"),
            Some(heard)
        );
    }
}
