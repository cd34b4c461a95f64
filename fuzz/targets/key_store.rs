//! A key store in the format JKS or PKCS#12, with the password of the corpus and without one, which skips the
//! checksum of JKS.

use server::net::tls::read_key_store;

pub fn run(data: &[u8]) {
    for password in [None, Some("sesame")] {
        let bytes = read_key_store(data, password, "sesame")
            .iter()
            .map(Vec::len)
            .sum::<usize>();
        assert!(bytes <= data.len());
    }
}
