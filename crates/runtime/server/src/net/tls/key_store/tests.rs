//! The stores in `tests/key-stores` have one key for `localhost`, with its authority. `make.sh` there writes them.

use std::path::PathBuf;

use super::*;
use crate::net::tls::{ServerTls, certificates};

const STORES: [&str; 4] = ["keytool.jks", "keytool.p12", "openssl.p12", "legacy.p12"];
const PASSWORD: &str = "sesame";

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/key-stores")
        .join(name)
}

fn config(store: &str, password: &str) -> TlsConfig {
    TlsConfig {
        certificate: Some(path(store)),
        key_store_password: Some(StorePassword(password.into())),
        ..TlsConfig::default()
    }
}

fn refusal(config: &TlsConfig) -> String {
    ServerTls::open(config).err().expect("refused").to_string()
}

#[test]
fn each_format_gives_the_key_with_its_chain_and_the_trusted_certificates() {
    for (store, trust) in STORES.into_iter().zip(["trust.jks", "trust.p12"].repeat(2)) {
        let config = TlsConfig {
            client_ca: Some(path(trust)),
            trust_store_password: Some(StorePassword(PASSWORD.into())),
            ..config(store, PASSWORD)
        };
        assert!(ServerTls::open(&config).is_ok(), "{}", refusal(&config));
        let rows = certificates::rows(&config).into_iter();
        let subjects: Vec<_> = rows.map(|row| row.subject.unwrap()).collect();
        assert_eq!(
            subjects,
            ["CN=localhost", "CN=authority", "CN=authority"],
            "{store}"
        );
    }
}

#[test]
fn what_is_wrong_with_a_store_is_named() {
    for store in STORES {
        assert!(
            refusal(&config(store, "other")).ends_with(WRONG_PASSWORD),
            "{store}"
        );
        let wrong_key = TlsConfig {
            key_password: Some(StorePassword("other".into())),
            ..config(store, PASSWORD)
        };
        assert!(refusal(&wrong_key).ends_with(WRONG_KEY_PASSWORD), "{store}");
        // The issuer of the server's own certificate is not trusted for that reason.
        let own_issuer = TlsConfig {
            client_ca: Some(path(store)),
            trust_store_password: Some(StorePassword(PASSWORD.into())),
            ..config(store, PASSWORD)
        };
        assert!(
            refusal(&own_issuer).ends_with("no trusted certificate"),
            "{store}"
        );
    }
    assert!(refusal(&config("trust.p12", PASSWORD)).ends_with("has no key"));
}

#[test]
fn a_damaged_store_gives_no_other_content() {
    let passwords = KeyStorePasswords {
        store: Some(PASSWORD),
        key: Some(PASSWORD),
    };
    // These have few iterations.
    for store in ["keytool.jks", "openssl.p12", "legacy.p12"] {
        let bytes = std::fs::read(path(store)).unwrap();
        let read = |bytes: &[u8]| {
            let content = parse(bytes, passwords)?.ok()?;
            Some((content.key, content.chains))
        };
        let whole = read(&bytes).unwrap();
        for at in 0..bytes.len() {
            assert_eq!(read(&bytes[..at]), None, "{store} cut at {at}");
            let mut changed = bytes.clone();
            changed[at] ^= 1 << (at % 8);
            assert!(
                read(&changed).is_none_or(|found| found == whole),
                "{store} changed at {at}"
            );
        }
    }
}

#[test]
fn a_key_in_pem_is_decrypted_in_each_form_that_openssl_writes() {
    let public_key = |key| {
        let key = crate::net::tls::provider()
            .key_provider
            .load_private_key(key);
        key.unwrap().public_key().unwrap().to_vec()
    };
    let mut count = 0;
    for file in std::fs::read_dir(path("../encrypted-keys")).unwrap() {
        let file = file.unwrap().path();
        let name = file.file_name().unwrap().to_str().unwrap();
        let Some((kind, _)) = name.split_once('-') else {
            continue;
        };
        let clear = pem_key::read(&file.with_file_name(format!("{kind}.pem")), None);
        let key = pem_key::read(&file, Some(PASSWORD)).expect(name);
        assert_eq!(public_key(key), public_key(clear.unwrap()), "{name}");
        let refusal = |password| pem_key::read(&file, password).unwrap_err();
        assert_eq!(refusal(None), pem_key::NEEDS_PASSWORD, "{name}");
        assert_eq!(refusal(Some("other")), pem_key::WRONG_PASSWORD, "{name}");
        count += 1;
    }
    assert_eq!(count, 10);
    // Some of these give a valid padding.
    let text = std::fs::read_to_string(path("../encrypted-keys/ec-traditional-des.pem")).unwrap();
    for number in 0..2000 {
        let key = pem_key::decrypt(&text, Some(&number.to_string()));
        assert_eq!(key.unwrap().unwrap_err(), pem_key::WRONG_PASSWORD);
    }
}
