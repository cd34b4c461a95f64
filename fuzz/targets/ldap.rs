//! The answers of a directory, the DNs in them, and the filters and queries of the settings: no input makes them panic.

use config::logins::ldap::{LdapQuery, SearchFilter, TagQueries};

pub fn run(data: &[u8]) {
    logins::is_ldap_message(data);
    let text = String::from_utf8_lossy(data);
    drop(text.parse::<SearchFilter>());
    drop(text.parse::<LdapQuery>());
    drop(text.parse::<TagQueries>());
}
