//! Passes batches to a thread that waits in a poll.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use mio::Waker;

use crate::net::trunk::lock;

pub(super) struct Inbox<T> {
    posted: Mutex<PostedItems<T>>,
    /// An item must be taken before further input is parsed.
    has_news: AtomicBool,
    /// `None` in a simulation.
    waker: Option<Arc<Waker>>,
}

struct PostedItems<T> {
    items: Vec<T>,
    /// The receiver was woken, and has not taken the items yet.
    is_woken: bool,
}

impl<T> Inbox<T> {
    pub fn new(waker: Option<Arc<Waker>>) -> Inbox<T> {
        let posted = PostedItems {
            items: Vec::new(),
            is_woken: false,
        };
        Inbox {
            posted: Mutex::new(posted),
            has_news: AtomicBool::new(false),
            waker,
        }
    }

    /// The receiver finds the items when it wakes for another reason.
    pub fn post(&self, items: &mut Vec<T>) {
        lock(&self.posted).items.append(items);
    }

    pub fn post_and_wake(&self, items: &mut Vec<T>) {
        let mut posted = lock(&self.posted);
        posted.items.append(items);
        let was_woken = std::mem::replace(&mut posted.is_woken, true);
        drop(posted);
        if let Some(waker) = self.waker.as_ref().filter(|_| !was_woken) {
            // Fails only if the receiver has ended.
            let _ = waker.wake();
        }
    }

    /// The receiver is awake, and takes the items before its next poll.
    pub fn skip_wake(&self) {
        lock(&self.posted).is_woken = true;
    }

    pub fn is_woken(&self) -> bool {
        lock(&self.posted).is_woken
    }

    /// The receiver also finds these items between two polls, by [`Inbox::has_news`].
    pub fn post_news(&self, items: &mut Vec<T>) {
        self.post_and_wake(items);
        self.has_news.store(true, Ordering::SeqCst);
    }

    #[inline]
    pub fn has_news(&self) -> bool {
        self.has_news.load(Ordering::SeqCst)
    }

    /// Must be called after each poll. `items` must be empty; its memory is reused.
    pub fn take(&self, items: &mut Vec<T>) {
        let mut posted = lock(&self.posted);
        posted.is_woken = false;
        self.has_news.store(false, Ordering::SeqCst);
        std::mem::swap(&mut posted.items, items);
    }
}
