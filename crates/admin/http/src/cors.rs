//! Lets the pages in `http.cors_origins` use the management API from a browser, with RabbitMQ's headers.
//!
//! Invariant: `*` lends no page the credentials that a browser has stored. Its answers do not allow credentials, so
//! such a request fails its preflight. A change that needs no preflight stays refused, as one from another site.

use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS, ALLOW,
    CONTENT_TYPE, ORIGIN, VARY,
};
use axum::http::{HeaderMap, HeaderValue, Method};
use config::HttpConfig;

const ANY: &str = "*";

pub(super) struct CorsPolicy {
    origins: Vec<String>,
    max_age_s: u32,
}

/// The headers that the answer to one request gets.
pub(super) struct CorsGrant {
    headers: HeaderMap,
    is_preflight: bool,
}

impl CorsPolicy {
    /// `None` if no page may use the API.
    pub fn of(config: &HttpConfig) -> Option<CorsPolicy> {
        (!config.cors_origins.is_empty()).then(|| CorsPolicy {
            origins: config.cors_origins.clone(),
            max_age_s: config.cors_max_age,
        })
    }

    /// Removes the headers by which a permitted request would be refused as one from another site.
    pub fn admit(&self, method: &Method, request: &mut HeaderMap) -> CorsGrant {
        let mut headers = HeaderMap::new();
        headers.insert(VARY, HeaderValue::from_static("origin"));
        let is_listed = |name: &[u8]| self.origins.iter().any(|it| it.as_bytes() == name);
        match request.get(ORIGIN).filter(|it| *it != "null" && *it != ANY) {
            Some(origin) if is_listed(origin.as_bytes()) => {
                headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
                headers.insert(
                    ACCESS_CONTROL_ALLOW_CREDENTIALS,
                    HeaderValue::from_static("true"),
                );
            }
            Some(_) if is_listed(ANY.as_bytes()) && !is_form_post(method, request) => {
                headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static(ANY));
            }
            Some(_) | None => {
                return CorsGrant {
                    headers,
                    is_preflight: false,
                };
            }
        }
        request.remove(ORIGIN);
        request.remove("sec-fetch-site");
        let is_preflight = method == Method::OPTIONS;
        if is_preflight {
            headers.insert(ACCESS_CONTROL_MAX_AGE, self.max_age_s.into());
            if let Some(names) = request.get(ACCESS_CONTROL_REQUEST_HEADERS) {
                headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, names.clone());
            }
        }
        CorsGrant {
            headers,
            is_preflight,
        }
    }
}

/// Whether a browser can send this change without a preflight request.
fn is_form_post(method: &Method, headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    method == Method::POST && !kind.is_some_and(|it| it.starts_with(b"application/json"))
}

impl CorsGrant {
    pub fn add_to(self, response: &mut HeaderMap) {
        if let Some(methods) = response.get(ALLOW).filter(|_| self.is_preflight) {
            response.insert(ACCESS_CONTROL_ALLOW_METHODS, methods.clone());
        }
        for (name, value) in &self.headers {
            response.append(name, value.clone());
        }
    }
}
