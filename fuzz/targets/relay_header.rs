//! What a member tells the leader about a relayed client.

use server::nodes::relay::header::RelayHeader;

pub fn run(data: &[u8]) {
    if let Ok(header) = RelayHeader::decode(data) {
        let bytes = header.encode();
        assert!(bytes.len() <= data.len().min(links::wire::RELAY_HEADER_BYTES_MAX));
        assert_eq!(RelayHeader::decode(&bytes), Ok(header));
    }
}
