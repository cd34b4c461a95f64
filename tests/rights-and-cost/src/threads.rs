//! What the kernel knows about the threads of this process.

// There is no safe interface to the counts of context switches.
#![allow(unsafe_code)]

use std::cell::OnceCell;

/// Whether all other threads have slept at one moment. A thread that hands work to another one wakes it, whether by a
/// queue or by loopback. So all work that is left then waits for a timer.
#[cfg(target_os = "linux")]
pub fn all_others_sleep() -> bool {
    use std::fs::{self, File};
    use std::io::Read;

    let sleeps_of = |who| {
        // SAFETY: zeros are a valid `rusage`, and the call only writes to it.
        unsafe {
            let mut usage = std::mem::zeroed::<libc::rusage>();
            libc::getrusage(who, &mut usage);
            usage.ru_nvcsw
        }
    };
    // A thread can wake one that was seen already, and fall asleep before it is seen itself. This count shows that.
    let sleeps_of_others = || sleeps_of(libc::RUSAGE_SELF) - sleeps_of(libc::RUSAGE_THREAD);
    let before = sleeps_of_others();
    let mut awake = fs::read_dir("/proc/self/task")
        .unwrap()
        .flatten()
        .filter(|thread| {
            let mut text = [0; 32];
            let _ =
                File::open(thread.path().join("stat")).and_then(|mut file| file.read(&mut text));
            !text.windows(3).any(|it| it == b") S")
        });
    // This thread is one of them.
    awake.nth(1).is_none() && before == sleeps_of_others()
}

#[cfg(not(target_os = "linux"))]
pub fn all_others_sleep() -> bool {
    unreachable!("other systems draw no threads")
}

/// A thread inherits the slack of its timers, and one nanosecond more than the default changes nothing.
#[cfg(target_os = "linux")]
const MARKED_SLACK_NS: u64 = 50_001;

/// Marks the threads that this one starts from now on, and all that they start.
pub fn mark_descendants() {
    #[cfg(target_os = "linux")]
    rustix::thread::set_current_timer_slack(MARKED_SLACK_NS.try_into().ok()).unwrap();
}

/// See [`mark_descendants`]. It allocates nothing.
pub fn is_marked() -> bool {
    thread_local! {
        static IS_MARKED: OnceCell<bool> = const { OnceCell::new() };
    }
    IS_MARKED.with(|it| *it.get_or_init(has_marked_slack))
}

fn has_marked_slack() -> bool {
    #[cfg(target_os = "linux")]
    return rustix::thread::current_timer_slack() == Ok(MARKED_SLACK_NS);
    #[cfg(not(target_os = "linux"))]
    false
}
