//! Tells open pages of the console when there is something new, so that they need not ask for it.
//!
//! An event has no content: pages then load what they show. There is one with each sample of the
//! statistics, and one soon after each change of the topology. A follower takes no samples, and has their events all
//! the same.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use api::schema::EventStream;
use broker::user_shares::UserShares;
use futures_util::stream::{self, Stream};
use server::mailbox::{InAnyRole, TakeTopology};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::interval;

use super::node::ApiNode;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::statistics;

/// The largest share of a user in the pages that are told. Each keeps a connection, and others must
/// find one.
const STREAMS_MAX: usize = 256;
/// How often changes are looked for, while a page is open.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct ConsoleEvents {
    news: watch::Sender<()>,
    shares: Arc<Mutex<UserShares>>,
}

/// A page that is told, until this is dropped.
#[derive(Debug)]
pub(super) struct OpenPage {
    news: watch::Receiver<()>,
    user: Arc<str>,
    shares: Arc<Mutex<UserShares>>,
}

impl Default for ConsoleEvents {
    fn default() -> ConsoleEvents {
        ConsoleEvents {
            news: watch::Sender::new(()),
            shares: Arc::default(),
        }
    }
}

impl ConsoleEvents {
    pub fn notify(&self) {
        self.news.send_replace(());
    }

    /// `None` if the user has too many pages.
    fn open(&self, user: Arc<str>) -> Option<OpenPage> {
        let mut shares = self.shares.lock().unwrap_or_else(PoisonError::into_inner);
        shares.has_room(&user, 1, STREAMS_MAX).then(|| {
            shares.take(&user, 1);
            OpenPage {
                news: self.news.subscribe(),
                user,
                shares: Arc::clone(&self.shares),
            }
        })
    }
}

impl Drop for OpenPage {
    fn drop(&mut self) {
        let mut shares = self.shares.lock().unwrap_or_else(PoisonError::into_inner);
        shares.release(&self.user, 1);
    }
}

pub(super) fn stream(request: &ApiRequest) -> ApiResult<EventStream> {
    match request.node.events.open(request.user.name.as_str().into()) {
        Some(page) => Ok(ApiReply::events(page)),
        None => Err(ApiError::unavailable("too many consoles are open")),
    }
}

/// Several events that a slow client has missed are one.
pub(super) fn lines(page: OpenPage) -> impl Stream<Item = Result<&'static str, Infallible>> {
    stream::unfold(page, async |mut page| {
        page.news.changed().await.ok()?;
        Some((Ok("data:\n\n"), page))
    })
}

pub(super) async fn watch_topology(node: Arc<ApiNode>) {
    let mut ticks = interval(WATCH_INTERVAL);
    let (mut version, mut told) = (0, Instant::now());
    loop {
        ticks.tick().await;
        if node.events.news.receiver_count() == 0 {
            continue;
        }
        let handle = node.control.handle.clone();
        let is_due = !handle.role().serves() && told.elapsed() >= statistics::INTERVAL;
        let topology = spawn_blocking(move || handle.ask(InAnyRole(TakeTopology))).await;
        // Fails only if the server is stopping.
        if let Ok(Ok(topology)) = topology
            && (topology.version() != version || is_due)
        {
            (version, told) = (topology.version(), Instant::now());
            node.events.notify();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_leaves_streams_to_others() {
        let events = ConsoleEvents::default();
        let open_all = |user: &str| -> Vec<OpenPage> {
            std::iter::from_fn(|| events.open(user.into())).collect()
        };
        let pages = ["ann", "bob"].map(open_all);
        assert_eq!(pages.each_ref().map(Vec::len), [256, 128]);
        drop(pages);
        assert_eq!(open_all("bob").len(), 256);
    }
}
