//! The certificate authorities that the system trusts. They count wherever Troika dials and no authority is configured.
//!
//! They are those in the distribution's bundle, and in what `SSL_CERT_FILE` and `SSL_CERT_DIR` name. Unlike in OpenSSL,
//! the variables add to the bundle: a company's authority must not displace that of a public provider.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

/// Of Debian, Red Hat, SUSE and Alpine. The first that exists counts.
const BUNDLES: [&str; 5] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// The files that have the system's authorities.
pub struct SystemAuthorities {
    pub files: Vec<PathBuf>,
}

impl SystemAuthorities {
    pub fn find() -> SystemAuthorities {
        let bundle = BUNDLES.into_iter().map(Path::new).find(|it| it.is_file());
        SystemAuthorities::of(bundle, |name| std::env::var_os(name))
    }

    fn of(bundle: Option<&Path>, variable: impl Fn(&str) -> Option<OsString>) -> SystemAuthorities {
        let named = |name: &str| variable(name).filter(|it| !it.is_empty());
        let mut files = BTreeSet::from_iter(bundle.map(PathBuf::from));
        files.extend(named("SSL_CERT_FILE").map(PathBuf::from));
        for folder in std::env::split_paths(&named("SSL_CERT_DIR").unwrap_or_default()) {
            let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
            files.extend(entries.map(|it| it.path()).filter(|it| is_hash_name(it)));
        }
        SystemAuthorities {
            files: Vec::from_iter(files),
        }
    }

    /// The certificates in DER, each once. `unusable` gets each file that has none, with the reason.
    pub fn read(&self, mut unusable: impl FnMut(&Path, &str)) -> Vec<Vec<u8>> {
        let mut all = BTreeSet::new();
        for file in &self.files {
            match crate::text_file::read_pem(file).map(|text| certificates_in(&text)) {
                Ok(found) if found.is_empty() => unusable(file, "it has no certificate in PEM"),
                Ok(found) => all.extend(found),
                Err(error) => unusable(file, &error.to_string()),
            }
        }
        Vec::from_iter(all)
    }
}

/// OpenSSL trusts only the files of a folder that `openssl rehash` has named, such as `5ed36f99.0`.
fn is_hash_name(path: &Path) -> bool {
    let name = path.file_name().and_then(|it| it.to_str());
    let parts = name.and_then(|name| name.split_once('.'));
    parts.is_some_and(|(hash, number)| {
        hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && number.parse::<u8>().is_ok()
    })
}

fn certificates_in(text: &str) -> Vec<Vec<u8>> {
    let sections = text.split("-----BEGIN CERTIFICATE-----").skip(1);
    let decoded = sections.filter_map(|section| {
        let encoded = String::from_iter(section.split_once("-----END")?.0.split_whitespace());
        BASE64.decode(encoded).ok()
    });
    decoded.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variables_add_to_the_bundle_and_a_broken_file_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, contents: &[&str]| {
            let section = |it: &&str| {
                let encoded = BASE64.encode(it);
                format!("# é\n-----BEGIN CERTIFICATE-----\n{encoded}\n-----END CERTIFICATE-----\n")
            };
            let path = dir.path().join(name);
            std::fs::write(&path, String::from_iter(contents.iter().map(section))).unwrap();
            path
        };
        let (bundle, own) = (write("bundle", &["a", "b"]), write("own", &["b", "c"]));
        write("5ed36f99.0", &["d"]);
        write("server.pem", &["e"]);
        let empty = write("5ed36f99.1", &[]);
        let system = SystemAuthorities::of(Some(&bundle), |name| match name {
            "SSL_CERT_FILE" => Some(own.clone().into()),
            _ => Some(dir.path().into()),
        });
        let mut unusable = Vec::new();
        let found = system.read(|file, _| unusable.push(file.to_owned()));
        assert_eq!((found.concat(), unusable), (b"abcd".to_vec(), vec![empty]));
        assert!(SystemAuthorities::of(None, |_| None).files.is_empty());
    }
}
