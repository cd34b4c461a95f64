//! The guides of `docs/` as web pages, at `/docs/`. Crate `pages` has them, compressed;
//! nothing is read or allocated before the first request for a page.

use std::io::Read;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{HeaderMap, Response, Uri};
use axum::routing::get;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use flate2::read::GzDecoder;
use sha2::{Digest, Sha256};

use super::console::{EmbeddedFiles, StaticContent, media_type};
use super::port_site::redirect;
use super::reply::ApiError;

struct GuideFile {
    /// Below `/docs/`.
    path: &'static str,
    gzip: &'static [u8],
}

pub(super) fn router(files: EmbeddedFiles) -> Router {
    // The links of a page are relative to its directory.
    let home = async || redirect("/docs/index.html");
    let answer = move |uri: Uri, request: HeaderMap| async move { answer(files, &uri, &request) };
    Router::new()
        .route("/docs", get(home))
        .route("/docs/{*path}", get(answer))
}

fn answer(files: EmbeddedFiles, uri: &Uri, request: &HeaderMap) -> Response<Body> {
    let path = uri.path().trim_start_matches("/docs/");
    match files.iter().find(|(known, _)| *known == path) {
        Some((path, gzip)) => GuideFile { path, gzip }.respond(request),
        None => ApiError::no_object().into_reply().into_response(),
    }
}

impl GuideFile {
    fn respond(&self, request: &HeaderMap) -> Response<Body> {
        let content = StaticContent {
            media_type: media_type(self.path),
            tag: &format!("\"{}\"", BASE64.encode(Sha256::digest(self.gzip))),
            gzip: Bytes::from_static(self.gzip),
        };
        content.respond(request, || Bytes::from(self.unpacked()))
    }

    fn unpacked(&self) -> Vec<u8> {
        let mut text = Vec::new();
        let read = GzDecoder::new(self.gzip).read_to_end(&mut text);
        read.expect("compressed by the build");
        text
    }
}
