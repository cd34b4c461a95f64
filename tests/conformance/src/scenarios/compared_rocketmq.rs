//! The programs that `cargo xtask differential rocketmq` runs with Apache RocketMQ and with Troika.
//!
//! Each prints `ok STEP`, or `ok STEP => OUTCOME` for what it has seen without judging it.

use super::access::OPERATOR;
use crate::case::ProgramLanguage::{self, Go, Java, Python};

/// Programs that share one new broker, in this order.
pub struct RocketmqGroup {
    pub name: &'static str,
    /// Apache's version: a profile of `rocketmq/pom.xml`.
    pub apache: &'static str,
    /// Apache's broker runs inside its proxy, which serves gRPC.
    pub has_proxy: bool,
    /// Apache's proxy is a process of its own. Only then does it serve lite topics.
    pub has_separate_proxy: bool,
    /// The last lines of its `broker.conf`.
    pub apache_settings: &'static str,
    /// More members of the object in its `rmq-proxy.json`, each followed by a comma.
    pub proxy_settings: &'static str,
    /// Paths below its home directory, with their texts.
    pub apache_files: &'static [(&'static str, &'static str)],
    /// Troika's `troika.toml`.
    pub troika_settings: &'static str,
    pub programs: &'static [RocketmqProgram],
}

/// The language, the name, the set of jars or the module of Go (else empty), and arguments. Each also gets
/// `apache=JARS`, to start a further broker.
pub type RocketmqProgram = (
    ProgramLanguage,
    &'static str,
    &'static str,
    &'static [&'static str],
);

impl RocketmqGroup {
    pub const PLAIN: RocketmqGroup = RocketmqGroup {
        name: "",
        apache: "5.5.0",
        has_proxy: false,
        has_separate_proxy: false,
        apache_settings: "",
        proxy_settings: "",
        apache_files: &[],
        troika_settings: "",
        programs: &[],
    };
}

/// The program's name in the report and in `rocketmq/differences.txt`.
pub fn label((_, name, set, _): &RocketmqProgram) -> String {
    format!("{name} {set}").trim_end().into()
}

const ACL_2: &str = r#"authenticationEnabled=true
authorizationEnabled=true
authenticationMetadataProvider=org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider
authorizationMetadataProvider=org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider
initAuthenticationUser={"username":"operator","password":"operator-secret"}"#;

const UNJUDGED: &[&str] = &["judge=false"];

pub const GROUPS: &[RocketmqGroup] = &[
    // One group for each subject, because a program may change the broker's settings.
    RocketmqGroup {
        name: "pop",
        programs: &[(Java, "rocketmq5.Pop", "rocketmq-5.5", &[])],
        ..RocketmqGroup::PLAIN
    },
    RocketmqGroup {
        name: "recall",
        apache: "5.3.3",
        apache_settings: "recallMessageEnable=true",
        programs: &[
            (Java, "rocketmq5.Recall", "rocketmq-grpc", &[]),
            (Java, "rocketmq.KeptOffsets", "rocketmq-5.3", &[]),
        ],
        ..RocketmqGroup::PLAIN
    },
    RocketmqGroup {
        name: "remoting",
        programs: &[(Java, "rocketmq.TagFilter", "rocketmq-5.3", &[])],
        ..RocketmqGroup::PLAIN
    },
    RocketmqGroup {
        name: "mqadmin 5",
        programs: &[(Java, "rocketmq.Mqadmin", "rocketmq-5.5", UNJUDGED)],
        ..RocketmqGroup::PLAIN
    },
    // Several commands of version 4 fail with Apache's broker 5.
    RocketmqGroup {
        name: "mqadmin 4.9",
        apache: "4.9.7",
        programs: &[(Java, "rocketmq.Mqadmin", "rocketmq-4.9", UNJUDGED)],
        ..RocketmqGroup::PLAIN
    },
    RocketmqGroup {
        name: "mqadmin 4.4",
        apache: "4.9.7",
        programs: &[(Java, "rocketmq.Mqadmin", "rocketmq-4.4", UNJUDGED)],
        ..RocketmqGroup::PLAIN
    },
    RocketmqGroup {
        name: "acl 1.0",
        apache: "4.9.7",
        apache_settings: "aclEnable=true",
        apache_files: &[(
            "conf/plain_acl.yml",
            "accounts:\n- accessKey: operator\n  secretKey: operator-secret\n  admin: true\n",
        )],
        troika_settings: OPERATOR,
        programs: &[(Java, "rocketmq.PlainAcl", "rocketmq-4.9", &[])],
        ..RocketmqGroup::PLAIN
    },
    RocketmqGroup {
        name: "acl 2.0",
        apache: "5.3.3",
        apache_settings: ACL_2,
        troika_settings: OPERATOR,
        programs: &[
            (Java, "rocketmq.Acl", "rocketmq-5.3", &[]),
            (Java, "rocketmq.CopiedUsers", "rocketmq-5.3", &[]),
        ],
        ..RocketmqGroup::PLAIN
    },
    // The proxy 5.5 refuses a consumer whose group does not exist.
    RocketmqGroup {
        name: "grpc",
        apache: "5.3.3",
        has_proxy: true,
        apache_settings: "transactionTimeOut=3000\ntransactionCheckInterval=2000",
        troika_settings: super::rocketmq_clients::QUICK_CHECKS,
        programs: &[(Java, "rocketmq5.GrpcClient", "rocketmq-grpc", &[])],
        ..RocketmqGroup::PLAIN
    },
    RocketmqGroup {
        name: "lite topics",
        has_separate_proxy: true,
        apache_settings: "enableLmq=true\nenableMultiDispatch=true\nminLiteTTl=1000\nliteTtlCheckInterval=5000",
        troika_settings: "rocketmq.lite_topic_min_idle_ms = 1000",
        programs: &[
            (
                Java,
                "rocketmq5.GrpcLite",
                "rocketmq-grpc",
                &["expiry=true", "simple=false"],
            ),
            (Go, "rocketmq_lite_go", crate::toolchain::GO_ROCKETMQ5, &[]),
        ],
        ..RocketmqGroup::PLAIN
    },
    RocketmqGroup {
        name: "leases",
        apache: "5.3.3",
        has_proxy: true,
        programs: &[(Python, "rocketmq_leases", "", UNJUDGED)],
        ..RocketmqGroup::PLAIN
    },
    RocketmqGroup {
        name: "grpc signatures",
        apache: "5.3.3",
        has_proxy: true,
        apache_settings: r#"authenticationEnabled=true
authenticationMetadataProvider=org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider
initAuthenticationUser={"username":"ann","password":"signing secret"}
innerClientAuthenticationCredentials={"accessKey":"ann","secretKey":"signing secret"}"#,
        proxy_settings: r#""authenticationEnabled": true,
"authenticationMetadataProvider": "org.apache.rocketmq.proxy.auth.ProxyAuthenticationMetadataProvider","#,
        troika_settings: super::rocketmq_clients::KEYS_NEEDED,
        programs: &[(Java, "rocketmq5.GrpcAccess", "rocketmq-grpc", &[])],
        ..RocketmqGroup::PLAIN
    },
];
