//! The HTTP request that opens a WebSocket, and its answer. Any path is accepted.

use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use httparse::{EMPTY_HEADER, Request, Status};
use sha1::{Digest, Sha1};

use super::WebSocketBinding;

/// Browsers send the cookies of all ports of a host.
pub const REQUEST_BYTES_MAX: usize = 16 << 10;
const HEADERS_MAX: usize = 100;
/// The reason of a refusal for these limits.
pub const TOO_LARGE: &str = "the request has more than 16 KB or 100 headers";
/// RFC 6455, section 1.3.
const KEY_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum UpgradeOutcome {
    Incomplete,
    Accepted {
        request_bytes: usize,
        answer: String,
        /// The index of the chosen one.
        binding: usize,
        /// See [`WebSocketStream::is_foreign_page`](super::WebSocketStream::is_foreign_page).
        is_foreign_page: bool,
    },
    Refused {
        reason: String,
        answer: String,
    },
}

/// Reads the first bytes of a connection. The first of the bindings is preferred, and serves clients that name no
/// subprotocol.
pub fn upgrade(
    bytes: &[u8],
    bindings: &[WebSocketBinding],
    trusted_origins: &[String],
) -> UpgradeOutcome {
    let protocols = || Vec::from_iter(bindings.iter().map(|it| it.protocol.name())).join(" and ");
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut request = Request::new(&mut headers);
    let request_bytes = match request.parse(&bytes[..bytes.len().min(REQUEST_BYTES_MAX)]) {
        Ok(Status::Complete(length)) => length,
        Ok(Status::Partial) if bytes.len() < REQUEST_BYTES_MAX => {
            return UpgradeOutcome::Incomplete;
        }
        Ok(Status::Partial) | Err(httparse::Error::TooManyHeaders) => {
            return refuse("431 Request Header Fields Too Large", TOO_LARGE);
        }
        Err(_) => {
            return refuse(
                "400 Bad Request",
                &format!(
                    "this port is for {} over WebSocket, and the request is no HTTP",
                    protocols()
                ),
            );
        }
    };
    let has =
        |name, wanted: &str| words(&request, name).any(|word| word.eq_ignore_ascii_case(wanted));
    let is_upgrade = has("upgrade", "websocket") && has("connection", "upgrade");
    if request.method != Some("GET") || !is_upgrade || !has("sec-websocket-version", "13") {
        return refuse(
            "426 Upgrade Required",
            &format!(
                "this port is for {} over WebSocket, version 13",
                protocols()
            ),
        );
    }
    let is_key = |key: &&str| STANDARD.decode(key).is_ok_and(|nonce| nonce.len() == 16);
    let Some(key) = words(&request, "sec-websocket-key").find(is_key) else {
        return refuse(
            "400 Bad Request",
            "the request has no valid Sec-WebSocket-Key",
        );
    };
    let proof = STANDARD.encode(Sha1::digest(format!("{key}{KEY_SUFFIX}")));
    let mut answer = format!(
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Accept: {proof}\r\n"
    );
    let offered = || words(&request, "sec-websocket-protocol");
    let ours = || {
        let all = bindings.iter().enumerate();
        all.flat_map(|(index, it)| it.subprotocols.iter().map(move |name| (index, *name)))
    };
    let binding = match ours().find(|(_, ours)| offered().any(|it| it == *ours)) {
        Some((binding, chosen)) => {
            answer += &format!("Sec-WebSocket-Protocol: {chosen}\r\n");
            binding
        }
        None if offered().all(str::is_empty) => 0,
        None => {
            let listed = Vec::from_iter(ours().map(|(_, name)| name)).join(", ");
            let reason = format!("the only subprotocols are {listed}");
            return refuse("400 Bad Request", &reason);
        }
    };
    let is_trusted = |origin: &str| {
        is_local(origin)
            || trusted_origins
                .iter()
                .any(|it| it.eq_ignore_ascii_case(origin))
    };
    let is_foreign_page = !words(&request, "origin").all(is_trusted);
    UpgradeOutcome::Accepted {
        request_bytes,
        answer: answer + "\r\n",
        binding,
        is_foreign_page,
    }
}

/// Refuses a complete request from a web page that is not listed. An empty list allows all pages.
pub fn refuse_unlisted_page(request: &[u8], allowed: &[String]) -> Option<UpgradeOutcome> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut parsed = Request::new(&mut headers);
    let is_listed = |origin: &str| allowed.iter().any(|it| it.eq_ignore_ascii_case(origin));
    let is_allowed = allowed.is_empty()
        || (parsed.parse(request).is_ok() && words(&parsed, "origin").all(is_listed));
    (!is_allowed).then(|| refuse("403 Forbidden", "the page is not in allowed_origins"))
}

/// The name and password of a request with Basic authentication.
pub fn basic_credentials(bytes: &[u8]) -> Option<(String, Vec<u8>)> {
    let mut headers = [EMPTY_HEADER; HEADERS_MAX];
    let mut request = Request::new(&mut headers);
    request.parse(bytes).ok()?;
    let (scheme, encoded) = words(&request, "authorization").next()?.split_once(' ')?;
    let decoded = STANDARD.decode(encoded.trim()).ok();
    let decoded = decoded.filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let mut parts = decoded.splitn(2, |byte| *byte == b':');
    let name = str::from_utf8(parts.next()?).ok()?;
    Some((name.to_owned(), parts.next()?.to_vec()))
}

/// The comma-separated parts of all headers with a name. A value that is no UTF-8 is one empty part.
fn words<'a>(request: &'a Request<'_, '_>, name: &'a str) -> impl Iterator<Item = &'a str> {
    let headers = request.headers.iter();
    let named = headers.filter(move |header| header.name.eq_ignore_ascii_case(name));
    let values = named.map(|header| str::from_utf8(header.value).unwrap_or_default());
    values.flat_map(|value| value.split(',')).map(str::trim)
}

/// Whether a page comes from the browser's own machine. The header `Host` proves nothing: the owner of a name can
/// point it at any address.
fn is_local(origin: &str) -> bool {
    let Some(("http" | "https", authority)) = origin.split_once("://") else {
        return false;
    };
    let with_port = authority.rsplit_once(':');
    let with_port = with_port.filter(|(_, port)| port.parse::<u16>().is_ok());
    let host = with_port.map_or(authority, |(host, _)| host);
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

fn refuse(status: &str, reason: &str) -> UpgradeOutcome {
    let answer = format!(
        "HTTP/1.1 {status}\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nConnection: close\r\n\
         Content-Type: text/plain\r\nContent-Length: {}\r\n\r\n{reason}\n",
        reason.len() + 1
    );
    let reason = reason.into();
    UpgradeOutcome::Refused { reason, answer }
}
