//! Serves the files of the console's page. Crate `pages` has them.

use std::io::Write;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG,
    HeaderName, HeaderValue, IF_NONE_MATCH, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
    X_FRAME_OPTIONS,
};
use axum::http::{HeaderMap, Response, StatusCode};
use axum::routing::get;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};

/// Names, headers and bodies of messages are foreign text. Whatever happens to them, a browser runs
/// only scripts from here, and talks only to this server.
const CONTENT_POLICY: &str = "default-src 'self'; base-uri 'none'; form-action 'self'; \
                              frame-ancestors 'none'; object-src 'none'";

const HEADERS: [(HeaderName, &str); 6] = [
    // Browsers ask whether their copy is still valid.
    (CACHE_CONTROL, "no-cache"),
    (VARY, "accept-encoding"),
    (CONTENT_SECURITY_POLICY, CONTENT_POLICY),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (X_FRAME_OPTIONS, "DENY"),
    (REFERRER_POLICY, "no-referrer"),
];

/// The names of the files in this folder contain a hash of their content.
const CHUNKS: &str = "/chunks/";
const CACHED_FOR_EVER: &str = "max-age=31536000, immutable";

/// Path and content of each file.
pub type EmbeddedFiles = &'static [(&'static str, &'static [u8])];

pub(super) fn router(files: EmbeddedFiles) -> Router {
    let mut router = Router::new();
    for (path, content) in files {
        let file = Arc::new(ConsoleFile::new(path, content));
        let answer = move |headers: HeaderMap| async move { file.respond(&headers) };
        router = router.route(path, get(answer));
    }
    router
}

pub(super) fn media_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("txt") => "text/plain; charset=utf-8",
        _ => "text/html; charset=utf-8",
    }
}

struct ConsoleFile {
    media_type: &'static str,
    content: &'static [u8],
    is_immutable: bool,
    /// Made for the first request.
    packed: OnceLock<PackedFile>,
}

struct PackedFile {
    /// Of the content, in quotes.
    tag: String,
    gzip: Bytes,
}

impl ConsoleFile {
    fn new(path: &str, content: &'static [u8]) -> ConsoleFile {
        ConsoleFile {
            media_type: media_type(path),
            content,
            is_immutable: path.starts_with(CHUNKS),
            packed: OnceLock::new(),
        }
    }

    fn packed(&self) -> &PackedFile {
        self.packed.get_or_init(|| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
            let written = encoder.write_all(self.content);
            let gzip = written.and_then(|()| encoder.finish());
            PackedFile {
                tag: format!("\"{}\"", BASE64.encode(Sha256::digest(self.content))),
                gzip: gzip.expect("a buffer accepts everything").into(),
            }
        })
    }

    fn respond(&self, request: &HeaderMap) -> Response<Body> {
        let packed = self.packed();
        let content = StaticContent {
            media_type: self.media_type,
            tag: &packed.tag,
            gzip: packed.gzip.clone(),
        };
        let mut response = content.respond(request, || Bytes::from_static(self.content));
        if self.is_immutable {
            let cached = HeaderValue::from_static(CACHED_FOR_EVER);
            response.headers_mut().insert(CACHE_CONTROL, cached);
        }
        response
    }
}

/// A file that is the same for everybody.
pub(super) struct StaticContent<'a> {
    pub media_type: &'static str,
    /// Of the content, in quotes.
    pub tag: &'a str,
    pub gzip: Bytes,
}

impl StaticContent<'_> {
    /// `unpacked` is for clients that do not accept compressed content.
    pub fn respond(&self, request: &HeaderMap, unpacked: impl FnOnce() -> Bytes) -> Response<Body> {
        let has = |name: HeaderName, text: &str| {
            let value = request.get(name).and_then(|value| value.to_str().ok());
            value.is_some_and(|value| value.split(',').any(|one| one.trim() == text))
        };
        let mut response = Response::new(Body::empty());
        let headers = response.headers_mut();
        headers.extend(HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
        let tag = HeaderValue::from_str(self.tag);
        headers.insert(ETAG, tag.expect("Base64 in quotes"));
        if has(IF_NONE_MATCH, self.tag) {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
            return response;
        }
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.media_type));
        let content = if has(ACCEPT_ENCODING, "gzip") {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            self.gzip.clone()
        } else {
            unpacked()
        };
        *response.body_mut() = Body::from(content);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_browser_downloads_a_file_once() {
        let file = ConsoleFile::new("/console.js", b"start()");
        let mut request = HeaderMap::new();
        let first = file.respond(&request);
        assert_eq!(first.status(), StatusCode::OK);
        request.insert(IF_NONE_MATCH, first.headers()[ETAG].clone());
        assert_eq!(file.respond(&request).status(), StatusCode::NOT_MODIFIED);
    }

    #[test]
    fn only_a_file_with_a_hash_in_its_name_is_cached_for_ever() {
        for (path, cached) in [
            ("/console.js", "no-cache"),
            ("/chunks/Queue-B3kx9.js", CACHED_FOR_EVER),
        ] {
            let response = ConsoleFile::new(path, b"start()").respond(&HeaderMap::new());
            assert_eq!(response.headers()[CACHE_CONTROL], cached);
            assert_eq!(response.headers()[CONTENT_SECURITY_POLICY], CONTENT_POLICY);
        }
    }
}
