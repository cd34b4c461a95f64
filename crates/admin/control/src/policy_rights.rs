//! Who may set a policy that sends messages elsewhere.
//!
//! The tag `policymaker` permits limits and times for all objects of a virtual host, as in RabbitMQ. A target for
//! their messages needs the permissions that a declaration with this target would need, for every name that the
//! policy can match. It must not get messages whose topics the user may not read.

use broker::topology::{Action, PolicySpec};
use declarations::resource::Resource;
use gateway::guard::StoredRights;

use crate::error::ControlError;

pub(crate) fn check(policy: &PolicySpec, rights: &StoredRights<'_>) -> Result<(), ControlError> {
    let options = &policy.options;
    let targets = [&options.dead_letter_address, &options.alternate];
    let redirects = targets.iter().any(|target| target.is_some())
        || options.dead_letter_key.is_some()
        || options.subqueues.is_some();
    if redirects && !rights.permits_all(Action::Read, &policy.pattern) {
        return Err(ControlError::Forbidden(format!(
            "this policy sends messages elsewhere, so user \"{}\" needs the read permission for every name that \
             \"{}\" can match",
            rights.user().name(),
            policy.pattern
        )));
    }
    let redirects_queues = options.dead_letter_address.is_some()
        || options.dead_letter_key.is_some()
        || options.subqueues.is_some();
    let hidden = if redirects_queues && rights.can_match_hidden_queue(&policy.pattern) {
        Some("the queue of a subscription; begin it with ^ and the start of the names")
    } else if options.alternate.is_some() && rights.can_match_hidden_keys(&policy.pattern) {
        Some("an exchange with other topics")
    } else {
        None
    };
    if let Some(hidden) = hidden {
        return Err(ControlError::Forbidden(format!(
            "this policy sends messages elsewhere, user \"{}\" may read only some topics, and \"{}\" can match \
             {hidden}",
            rights.user().name(),
            policy.pattern
        )));
    }
    for target in targets.into_iter().flatten() {
        rights.check(Action::Write, Resource::Address(target))?;
    }
    match (&options.dead_letter_address, &options.dead_letter_key) {
        (Some(address), Some(key)) => rights.check_key(Action::Write, address, key)?,
        (Some(address), None) => rights.check_every_key(address)?,
        (None, _) => {}
    }
    if let Some(alternate) = &options.alternate {
        rights.check_every_key(alternate)?;
    }
    Ok(())
}
