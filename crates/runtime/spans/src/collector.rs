//! The connection to the collector: HTTP/1.1, or HTTP/2 for gRPC. It follows no redirect and uses no proxy.

use std::error::Error;
use std::io::Write;
use std::sync::Arc;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::client::conn::{http1, http2};
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE, HOST, HeaderValue, TE, USER_AGENT};
use hyper::{Method, Request, Uri};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;

use crate::ReadCollectorFiles;
use crate::answer::{ANSWER_BYTES_MAX, CollectorAnswer, ExportOutcome, GRPC_PREFIX_BYTES};
use crate::settings::{OtlpProtocol, SpanSettings};

type ExportFailure = Box<dyn Error + Send + Sync>;

trait CollectorStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> CollectorStream for T {}

enum RequestSender {
    Http(http1::SendRequest<Full<Bytes>>),
    Grpc(http2::SendRequest<Full<Bytes>>),
}

struct CollectorConnection {
    sender: RequestSender,
    /// Dropping it closes the socket.
    _task: JoinSet<hyper::Result<()>>,
}

pub(crate) struct Collector {
    settings: Arc<SpanSettings>,
    read_files: ReadCollectorFiles,
    connection: Option<CollectorConnection>,
}

impl Collector {
    pub fn new(settings: Arc<SpanSettings>, read_files: ReadCollectorFiles) -> Collector {
        Collector {
            settings,
            read_files,
            connection: None,
        }
    }

    /// The body for an encoded request.
    pub fn body(&self, mut request: Vec<u8>) -> Bytes {
        if self.settings.is_compressed {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
            let compressed = encoder.write_all(&request).and_then(|()| encoder.finish());
            request = compressed.expect("a vector takes all bytes");
        }
        if self.settings.protocol == OtlpProtocol::Grpc {
            let mut prefix = [u8::from(self.settings.is_compressed); GRPC_PREFIX_BYTES];
            prefix[1..].copy_from_slice(&(request.len() as u32).to_be_bytes());
            request = [&prefix, &request[..]].concat();
        }
        request.into()
    }

    /// Sends a request. A future that is dropped closes the connection.
    pub async fn export(&mut self, body: &Bytes) -> ExportOutcome {
        let timeout = self.settings.request_timeout;
        match tokio::time::timeout(timeout, self.exchange(body)).await {
            Ok(Ok(answer)) => match self.settings.protocol {
                OtlpProtocol::Http => answer.of_http(),
                OtlpProtocol::Grpc => answer.of_grpc(),
            },
            Ok(Err(error)) if error.is::<LengthLimitError>() => {
                ExportOutcome::refused(format!("its answer exceeds {ANSWER_BYTES_MAX} bytes"))
            }
            Ok(Err(error)) => ExportOutcome::transient(explain(&*error)),
            Err(_) => ExportOutcome::transient(format!("no answer in {} ms", timeout.as_millis())),
        }
    }

    async fn exchange(&mut self, body: &Bytes) -> Result<CollectorAnswer, ExportFailure> {
        let mut kept = self.connection.take();
        if let Some(connection) = &mut kept {
            let ready = match &mut connection.sender {
                RequestSender::Http(sender) => sender.ready().await,
                RequestSender::Grpc(sender) => sender.ready().await,
            };
            kept = kept.filter(|_| ready.is_ok());
        }
        let mut connection = match kept {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let request = self.request(body.clone())?;
        let response = match &mut connection.sender {
            RequestSender::Http(sender) => sender.send_request(request).await?,
            RequestSender::Grpc(sender) => sender.send_request(request).await?,
        };
        let (mut head, body) = response.into_parts();
        let collected = Limited::new(body, ANSWER_BYTES_MAX).collect().await?;
        for (name, value) in collected.trailers().into_iter().flatten() {
            head.headers.try_insert(name, value.clone())?;
        }
        self.connection = Some(connection);
        Ok(CollectorAnswer {
            status: head.status,
            headers: head.headers,
            body: collected.to_bytes(),
        })
    }

    /// Reads the files of TLS each time, so that renewed certificates apply.
    async fn connect(&self) -> Result<CollectorConnection, ExportFailure> {
        let (url, protocol) = (&self.settings.url, self.settings.protocol);
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_secure = url.scheme_str() == Some("https");
        let tls = is_secure.then(|| (self.read_files)(&self.settings.files));
        let tls = tls.transpose()?;
        let port = url.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let socket = TcpStream::connect((host, port)).await?;
        socket.set_nodelay(true)?;
        let stream: Box<dyn CollectorStream> = match tls {
            None => Box::new(socket),
            Some(mut tls) => {
                if protocol == OtlpProtocol::Grpc {
                    tls.alpn_protocols = vec![b"h2".into()];
                }
                let name = ServerName::try_from(host.to_owned())?;
                Box::new(
                    TlsConnector::from(Arc::new(tls))
                        .connect(name, socket)
                        .await?,
                )
            }
        };
        let (stream, mut task) = (TokioIo::new(stream), JoinSet::new());
        let sender = match protocol {
            OtlpProtocol::Http => {
                let mut builder = http1::Builder::new();
                let handshake = builder.max_buf_size(ANSWER_BYTES_MAX).handshake(stream);
                let (sender, connection) = handshake.await?;
                task.spawn(connection);
                RequestSender::Http(sender)
            }
            OtlpProtocol::Grpc => {
                let mut builder = http2::Builder::new(TokioExecutor::new());
                builder.max_header_list_size(ANSWER_BYTES_MAX as u32);
                let (sender, connection) = builder.handshake(stream).await?;
                task.spawn(connection);
                RequestSender::Grpc(sender)
            }
        };
        Ok(CollectorConnection {
            sender,
            _task: task,
        })
    }

    fn request(&self, body: Bytes) -> Result<Request<Full<Bytes>>, ExportFailure> {
        const AGENT: &str = concat!("Troika-OTLP-Exporter-Rust/", env!("CARGO_PKG_VERSION"));
        let (settings, text) = (&self.settings, HeaderValue::from_static);
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = Method::POST;
        let mut headers = settings.headers.clone();
        headers.entry(USER_AGENT).or_insert(text(AGENT));
        let (uri, content_type, encoding) = match settings.protocol {
            OtlpProtocol::Http => {
                let host = settings.url.authority().map_or("", |it| it.as_str());
                headers.entry(HOST).or_insert(host.parse()?);
                let path = settings.url.path_and_query().cloned();
                let path = path.map(Uri::from).unwrap_or_default();
                (path, "application/x-protobuf", CONTENT_ENCODING)
            }
            OtlpProtocol::Grpc => {
                headers.insert(TE, text("trailers"));
                let encoding = "grpc-encoding".parse()?;
                (settings.url.clone(), "application/grpc", encoding)
            }
        };
        headers.insert(CONTENT_TYPE, text(content_type));
        if settings.is_compressed {
            headers.insert(encoding, text("gzip"));
        }
        (*request.uri_mut(), *request.headers_mut()) = (uri, headers);
        Ok(request)
    }
}

/// An error with its causes.
fn explain(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |error| (*error).source());
    Vec::from_iter(causes.map(ToString::to_string)).join(": ")
}
