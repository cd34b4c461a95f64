//! The versions and cipher suites of TLS that the server has.

/// Erlang's names of all versions.
pub const TLS_VERSIONS: [&str; 2] = ["tlsv1.3", "tlsv1.2"];

/// OpenSSL's names of all cipher suites.
pub fn cipher_suites() -> Vec<String> {
    let suites = rustls::crypto::aws_lc_rs::DEFAULT_CIPHER_SUITES.iter();
    let names = suites.map(|suite| {
        let name = format!("{:?}", suite.suite());
        match name.strip_prefix("TLS13_") {
            Some(name) => format!("TLS_{name}"),
            None => {
                let name = name.trim_start_matches("TLS_").replace("WITH_AES_", "AES");
                let name = name
                    .replace("WITH_", "")
                    .replace("POLY1305_SHA256", "POLY1305");
                name.replace('_', "-")
            }
        }
    });
    names.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cipher_suites_have_the_names_of_openssl() {
        let expected = [
            "TLS_AES_256_GCM_SHA384",
            "TLS_AES_128_GCM_SHA256",
            "TLS_CHACHA20_POLY1305_SHA256",
            "ECDHE-ECDSA-AES256-GCM-SHA384",
            "ECDHE-ECDSA-AES128-GCM-SHA256",
            "ECDHE-ECDSA-CHACHA20-POLY1305",
            "ECDHE-RSA-AES256-GCM-SHA384",
            "ECDHE-RSA-AES128-GCM-SHA256",
            "ECDHE-RSA-CHACHA20-POLY1305",
        ];
        assert_eq!(cipher_suites(), expected);
    }
}
