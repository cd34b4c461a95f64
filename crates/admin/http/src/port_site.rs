//! What one HTTP port serves: routes below a configured path, and the configured headers.
//!
//! Routes and other members see every request without the prefix, so the nodes of a cluster may have different ones.

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CONTENT_SECURITY_POLICY, LOCATION};
use axum::http::{HeaderName, HeaderValue, Response, StatusCode, Uri};
use config::HttpConfig;
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;

use super::cors::CorsPolicy;
use super::reply::ApiError;
use super::{activemq, probes};

pub(super) struct PortSite {
    router: Router,
    /// How the paths of clients begin.
    outer: String,
    /// What the routes have in its place.
    inner: &'static str,
    headers: Vec<(HeaderName, HeaderValue)>,
    cors: Option<CorsPolicy>,
    /// At ActiveMQ's port, it answers the paths that are not ActiveMQ's.
    console: Option<Box<PortSite>>,
}

impl PortSite {
    pub fn plain(router: Router) -> PortSite {
        PortSite {
            router,
            outer: String::new(),
            inner: "",
            headers: Vec::new(),
            cors: None,
            console: None,
        }
    }

    pub fn activemq(router: Router, console: Option<PortSite>) -> PortSite {
        PortSite {
            console: console.map(Box::new),
            ..PortSite::plain(router)
        }
    }

    pub fn management(router: Router, config: &HttpConfig) -> PortSite {
        const CHECKED: &str = "the configuration has checked it";
        let headers = config.headers.iter();
        let headers = headers
            .map(|(name, value)| (name.parse().expect(CHECKED), value.parse().expect(CHECKED)));
        PortSite {
            outer: config.path_prefix.as_str().into(),
            headers: headers.collect(),
            cors: CorsPolicy::of(config),
            ..PortSite::plain(router)
        }
    }

    pub fn metrics(router: Router, config: &HttpConfig) -> PortSite {
        PortSite {
            outer: config.metrics_path.as_str().into(),
            inner: "/metrics",
            ..PortSite::plain(router)
        }
    }

    pub async fn answer(&self, request: Request) -> Response<Body> {
        let console = self.console.as_deref();
        let console = console.filter(|_| !activemq::has_path(request.uri().path()));
        console.unwrap_or(self).answer_by_routes(request).await
    }

    async fn answer_by_routes(&self, mut request: Request) -> Response<Body> {
        let path = request.uri().path();
        // The links of the console are relative to its directory.
        let is_beside_console =
            self.inner.is_empty() && !self.outer.is_empty() && (path == "/" || path == self.outer);
        let mut response = match self.uri_for_routes(request.uri()) {
            _ if is_beside_console => redirect("/"),
            None => ApiError::no_object().into_reply().into_response(),
            Some(uri) => {
                let cors = self
                    .cors
                    .as_ref()
                    .filter(|_| uri.path().starts_with("/api/"));
                let method = request.method().clone();
                let grant = cors.map(|it| it.admit(&method, request.headers_mut()));
                *request.uri_mut() = uri;
                let routes = TowerToHyperService::new(self.router.clone());
                let response = routes.call(request);
                let Ok(mut response) = response.await;
                if let Some(grant) = grant {
                    grant.add_to(response.headers_mut());
                }
                response
            }
        };
        let headers = response.headers_mut();
        let location = headers.get(LOCATION).and_then(|it| it.to_str().ok());
        let location = location.filter(|it| it.starts_with('/'));
        if let Some(Ok(location)) =
            location.map(|it| format!("{}{it}", self.outer).parse::<HeaderValue>())
        {
            headers.insert(LOCATION, location);
        }
        for (name, value) in &self.headers {
            // A browser enforces all policies, so that of the console cannot become weaker.
            if *name != CONTENT_SECURITY_POLICY {
                headers.remove(name);
            }
            headers.append(name, value.clone());
        }
        response
    }

    /// `None` for a path outside the prefix. Probes are also at the root. `/api/queues/` is `/api/queues`.
    fn uri_for_routes(&self, uri: &Uri) -> Option<Uri> {
        let path = uri.path().strip_suffix('/').unwrap_or(uri.path());
        let rest = path.strip_prefix(&self.outer);
        let path = match rest.filter(|rest| rest.is_empty() || rest.starts_with('/')) {
            _ if probes::PATHS.contains(&path) => path.to_owned(),
            Some("") if self.inner.is_empty() => "/".to_owned(),
            Some(rest) => format!("{}{rest}", self.inner),
            None => return None,
        };
        match uri.query() {
            Some(query) => format!("{path}?{query}").parse().ok(),
            None => path.parse().ok(),
        }
    }
}

/// `path` does not have the prefix. It is our own text; only its query may be that of a request.
pub(super) fn redirect(path: &str) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::FOUND;
    let location = HeaderValue::from_str(path).expect("a path has no control characters");
    response.headers_mut().insert(LOCATION, location);
    response
}
