//! The programs that `cargo xtask differential activemq-xml` runs with ActiveMQ and with Troika.
//!
//! Each prints `ok STEP`, or `ok STEP => OUTCOME` for what it has seen without judging it.

use crate::case::ProgramLanguage::{self, Go, Java, Python, Ruby};

/// The set of jars of the Java programs.
pub const JARS: &str = "openwire-5.18";

/// Programs that share one new broker, in this order.
pub struct ComparedGroup {
    /// The broker's file, relative to this crate. Its last connector is at `${openwire.port}`.
    pub xml: &'static str,
    pub programs: &'static [ComparedProgram],
}

/// The language, the name, and arguments.
pub type ComparedProgram = (ProgramLanguage, &'static str, &'static [&'static str]);

pub const GROUPS: &[ComparedGroup] = &[
    ComparedGroup {
        xml: "activemq/protocols.xml",
        programs: &[
            (Python, "stomp_python", &[]),
            (Go, "stomp_go", &[]),
            (Ruby, "stomp_ruby", &[]),
            (Java, "openwire.Xa", &[]),
            (Java, "openwire.XaDestinations", &[]),
            (Java, "openwire.Scheduler", &["cron=yes"]),
        ],
    },
    ComparedGroup {
        xml: "settings/policies.xml",
        programs: &[(Java, "openwire.Policies", &["failing=no"])],
    },
    ComparedGroup {
        xml: "settings/virtual_destinations.xml",
        programs: &[(Java, "openwire.VirtualDestinations", &[])],
    },
    ComparedGroup {
        xml: "settings/scheduled_routing.xml",
        programs: &[(Java, "openwire.ScheduledRouting", &[])],
    },
    ComparedGroup {
        xml: "activemq/secured.xml",
        programs: &[(Java, "openwire.Authorization", &["removal=unchecked"])],
    },
    ComparedGroup {
        xml: "activemq/limited.xml",
        programs: &[(Java, "openwire.SystemUsage", &["jolokia=no"])],
    },
    ComparedGroup {
        xml: "activemq/details.xml",
        programs: &[
            (Java, "observed.PolicyDetails", &[]),
            (Java, "observed.AdvisoryDetails", &[]),
            (Java, "observed.VirtualDetails", &[]),
            (Java, "observed.PluginDetails", &[]),
        ],
    },
    ComparedGroup {
        xml: "activemq/jaas/activemq.xml",
        programs: &[(Java, "observed.Connectors", &[])],
    },
];
