//! Reads the answer of a source's HTTP API.

use std::io::BufReader;

use serde::de::DeserializeOwned;
use ureq::Body;
use ureq::http::Response;

const ANSWER_BYTES_MAX: u64 = 256 << 20;

pub(super) fn read_json<T: DeserializeOwned>(response: Response<Body>) -> serde_json::Result<T> {
    let body = response.into_body().into_with_config();
    serde_json::from_reader(BufReader::new(body.limit(ANSWER_BYTES_MAX).reader()))
}
