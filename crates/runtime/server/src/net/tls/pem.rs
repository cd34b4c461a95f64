//! Reads files in PEM format, in any encoding that an editor may have given them.

use std::path::Path;

use config::text_file;
use rustls::pki_types::pem::PemObject;

const TRUSTED: &str = "a TRUSTED CERTIFICATE cannot be used; convert it with `openssl x509`";

/// All items of this type, at least one. The error is for operators; `what` names the type.
pub(super) fn read<T: PemObject>(path: &Path, what: &str) -> Result<Vec<T>, String> {
    let text = text_file::read_pem(path).map_err(|error| error.to_string())?;
    let items: Result<Vec<T>, _> = T::pem_slice_iter(text.as_bytes()).collect();
    let has_skipped = what == "certificate" && text.contains("-----BEGIN TRUSTED CERTIFICATE");
    match items {
        Ok(items) if has_skipped && items.is_empty() => Err(TRUSTED.into()),
        Ok(items) if has_skipped => {
            tracing::warn!("{}: {TRUSTED}", path.display());
            Ok(items)
        }
        Ok(items) if !items.is_empty() => Ok(items),
        Ok(_) => Err(format!("it contains no {what} in PEM format")),
        Err(_) => Err("its PEM format is damaged; copy the file again".into()),
    }
}
