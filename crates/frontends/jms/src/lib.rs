//! What the JMS clients of all protocols share, as ActiveMQ defines it: client ids, subscriptions, temporary
//! destinations, destination policies and advisories.
//!
//! A front end names a client by its session, a consumer by a [`ConsumerKey`], and a message by its stored record.
//! Each call *decides*: it returns the changes of the topology, the verdict or the [`Advisory`], and the front end
//! asks the broker or writes to its clients. Nothing here calls a front end or reads a frame.
//!
//! # Ownership
//!
//! A lead has one [`JmsState`] for each virtual host that JMS clients use. Each front end that serves them gets a
//! [`SharedJms`]. The event loop calls one front end at a time, so a front end borrows a state for a whole call. A
//! panic ends the lead and drops the states, which are therefore never seen half changed.
//!
//! One front end is the *host*, that of [`HOUSEKEEPING_SESSION`]. It alone calls the methods in `housekeeping`: it
//! passes on the time, the changes of the topology and that session's events. It also drops the state of a deleted
//! virtual host.
//!
//! # Invariants
//!
//! - Nothing here is durable. Durable subscriptions and the options of queues are in the topology.
//! - Every table that clients can grow has a limit, most of them a share for each user.
//!
//! # Caveats
//!
//! Only the host sends advisories. Other front ends leave it a [`ClientNotice`], also for a [`ForeignWatcher`].

mod advisory;
mod client_ids;
mod client_notice;
mod composite_routes;
mod consumer_shares;
mod flow_control;
mod housekeeping;
mod job_request;
mod jobs;
mod limits;
pub mod map_forms;
pub mod policy;
mod recovery_buffers;
mod redelivery;
mod rehearsal;
mod retained_messages;
mod rights;
mod scheduled_job;
mod selection;
mod settings;
mod shared;
mod state;
pub mod statistics;
mod stomp_queues;
mod subscription;
mod temporaries;
mod time_stamping;
mod topics;
mod usage_counts;
mod virtual_destinations;

pub use advisory::messages::{MessageEvent, RoutedJmsMessage, destination_in};
pub use advisory::{
    Advisory, AdvisorySubject, AdvisoryValue, TEMP_QUEUE, TEMP_TOPIC, consumer_topic, is_followed,
};
pub use client_notice::{ClientNotice, ForeignDelivery, ForeignWatcher};
pub use composite_routes::{CompositeRecord, CompositeRoutes, RoutedPart};
pub use flow_control::system_usage::{SystemLimits, SystemStore};
pub use flow_control::{SpaceRequest, SpaceVerdict};
pub use housekeeping::{HOUSEKEEPING_SESSION, namespace_of_answer};
pub use job_request::{JobRequest, is_management};
pub use limits::{
    ATTACHMENTS_MAX, CONSUMED_ADVISORY_BYTES_MAX, TRANSACTION_BYTES_MAX, TRANSACTION_STEPS_MAX,
    TRANSACTIONS_MAX,
};
pub use redelivery::{
    RedeliveryPlugin, RedeliveryPolicy, delayed_redeliveries, redelivery_counter,
};
pub use rehearsal::{
    rehearse_consumer, rehearse_send, rehearse_subscription, too_many_undecided, undecided,
};
pub use retained_messages::{RETAIN, add_retained_property, is_marked, take_retain_change};
pub use rights::JmsRights;
pub use scheduled_job::{JobSender, JobTimes, ScheduledJob, set_first_time};
pub use selection::{
    ConsumerSources, apply_options, consumer_filter, queues_matching, single_active,
};
pub use settings::{ActivemqPlugins, ActivemqSettings, SchedulerSettings};
pub use shared::SharedJms;
pub use state::JmsState;
pub use stomp_queues::{STOMP_SUBSCRIPTION, stomp_subscription_queue};
pub use subscription::{ConsumerKey, SubscriptionStep, TopicSubscription};
pub use temporaries::{check_own_temporary, temporary_owner};
pub use time_stamping::TimeStampingPlugin;
pub use usage_counts::UsageCounts;
pub use virtual_destinations::{forwarding_topic, missing_target};
