//! The two versions of Microsoft Entra ID's access tokens. An application gets version 1 unless its manifest asks for
//! 2, whichever endpoint issues them.
//!
//! | version | issuer | audience |
//! |---|---|---|
//! | 1 | `https://sts.windows.net/TENANT/` | `api://APPLICATION`, or the id alone |
//! | 2 | `https://login.microsoftonline.com/TENANT/v2.0` | the id of the application |
//!
//! All tenants share their signing keys, so only the issuer tells them apart.

/// A sign-on that asks for no scope of its own application gets a token for Microsoft Graph.
const GRAPH_AUDIENCES: [&str; 2] = [
    "00000003-0000-0000-c000-000000000000",
    "https://graph.microsoft.com",
];
const FIRST_ISSUERS: [&str; 2] = ["https://sts.windows.net/", "https://sts.chinacloudapi.cn/"];

fn tenant_of_first(issuer: &str) -> Option<&str> {
    let tenant = FIRST_ISSUERS
        .iter()
        .find_map(|it| issuer.strip_prefix(it))?;
    Some(tenant.trim_end_matches('/'))
}

/// Each cloud has another host.
fn tenant_of_second(issuer: &str) -> Option<&str> {
    let (_, path) = issuer.split_once("://")?.1.split_once('/')?;
    path.trim_end_matches('/').strip_suffix("/v2.0")
}

/// Whether these are the issuers of both versions for one tenant.
pub(super) fn is_same_tenant(one: &str, other: &str) -> bool {
    [(one, other), (other, one)]
        .into_iter()
        .any(|(first, second)| {
            tenant_of_first(first).is_some_and(|tenant| Some(tenant) == tenant_of_second(second))
        })
}

/// The id of the application that an audience in a token of version 1 stands for.
pub(super) fn application<'a>(audience: &'a str, issuer: Option<&str>) -> Option<&'a str> {
    tenant_of_first(issuer?)?;
    audience.strip_prefix("api://")
}

pub(super) fn is_graph(audience: &str) -> bool {
    GRAPH_AUDIENCES.contains(&audience.trim_end_matches('/'))
}
