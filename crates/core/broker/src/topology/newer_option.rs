//! Refuses to start with objects that need a newer version: they have options which this version must
//! not ignore.

use std::fmt;

use super::Topology;
use super::options::UnknownOption;
use super::spec::{BindingSpec, BindingTarget};

/// An object that this version must not use, because it would ignore one of its options.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewerOption {
    /// Kind and name.
    pub object: String,
    pub tag: u64,
}

impl fmt::Display for NewerOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NewerOption { object, tag } = self;
        write!(f, "{object} has option {tag}, written by a newer version")
    }
}

impl std::error::Error for NewerOption {}

impl Topology {
    /// Checks that this version understands all objects. Call it after the recovery: replay does
    /// not depend on options, and the newer version may have deleted the object later.
    pub fn check_options(&self) -> Result<(), NewerOption> {
        for address in self.addresses.values() {
            let name = &address.spec.name;
            check(&address.spec.unknown_options, || {
                format!("address {name:?}")
            })?;
        }
        for queue in self.queues.values() {
            let name = &queue.spec.name;
            let object = || format!("queue {name:?}");
            check(&queue.spec.unknown_options, object)?;
            if let Some(policies) = &queue.spec.policies {
                check(&policies.unknown_options, object)?;
            }
        }
        for binding in self.bindings() {
            check(&binding.spec.unknown_options, || {
                self.describe(&binding.spec)
            })?;
        }
        for group in self.groups.values() {
            let name = &group.spec.name;
            check(&group.spec.unknown_options, || {
                format!("consumer group {name:?}")
            })?;
        }
        for namespace in self.namespaces.values() {
            let name = &namespace.spec.name;
            check(&namespace.spec.unknown_options, || {
                format!("virtual host {name:?}")
            })?;
        }
        for policy in self.policies() {
            let name = &policy.spec.name;
            check(&policy.spec.unknown_options, || format!("policy {name:?}"))?;
        }
        for id in self.namespaces.keys() {
            let scope = self.scope(*id);
            for permission in scope.permissions() {
                let user = &permission.spec.user;
                let object = || format!("permission of user {user:?}");
                check(&permission.spec.unknown_options, object)?;
            }
            for permission in scope.topic_permissions() {
                let user = &permission.spec.user;
                let object = || format!("topic permission of user {user:?}");
                check(&permission.spec.unknown_options, object)?;
            }
        }
        for user in self.users.values() {
            let name = &user.name;
            check(&user.unknown_options, || format!("user {name:?}"))?;
        }
        Ok(())
    }

    fn describe(&self, binding: &BindingSpec) -> String {
        let address = |id| self.address_by_id(id).map(|address| &*address.spec.name);
        let source = address(binding.source).unwrap_or_default();
        let target = match binding.target {
            BindingTarget::Queue(id) => self.queue_by_id(id).map(|queue| &*queue.spec.name),
            BindingTarget::Address(id) => address(id),
        };
        let target = target.unwrap_or_default();
        format!("binding {:?} from {source:?} to {target:?}", binding.key)
    }
}

fn check(options: &[UnknownOption], object: impl Fn() -> String) -> Result<(), NewerOption> {
    match options.iter().find(|option| option.is_required()) {
        Some(option) => Err(NewerOption {
            object: object(),
            tag: option.tag,
        }),
        None => Ok(()),
    }
}
