use std::path::Path;

use crate::ServerConfig;
use crate::foreign::TranslatedSettings;
use crate::logins::OauthConfig;

/// Through the text that `troika import` prints.
fn translated(lines: &str) -> Result<OauthConfig, String> {
    let text = format!("auth_backends.1 = oauth2\n{lines}");
    let settings = TranslatedSettings::of_text(Path::new("rabbitmq.conf"), &text, |_| None);
    let toml = settings.and_then(|it| it.check().map(|()| it.to_toml()));
    let config = toml.and_then(|it| ServerConfig::parse(Path::new("troika.toml"), &it, [], []));
    (config.map(|it| it.logins.oauth)).map_err(|error| error.to_string())
}

#[test]
fn resource_servers_get_their_provider_and_what_they_inherit() {
    let found = translated(
        "auth_oauth2.resource_server_id = rabbitmq
        auth_oauth2.issuer = https://id.example/realms/shop
        auth_oauth2.https.peer_verification = verify_none
        auth_oauth2.discovery_endpoint_params.appid = a b
        auth_oauth2.scope_prefix = ''
        auth_oauth2.additional_scopes_key = roles realm_access.roles
        auth_oauth2.preferred_username_claims.10 = email
        auth_oauth2.preferred_username_claims.2 = user_name
        auth_oauth2.scope_aliases.admin = tag:administrator read:*/*
        auth_oauth2.scope_aliases.1.alias = api://dev.all
        auth_oauth2.scope_aliases.1.scope = write:*/*
        auth_oauth2.resource_servers.1.id = billing
        auth_oauth2.resource_servers.1.oauth_provider_id = uaa
        auth_oauth2.resource_servers.1.scope_aliases.audit = read:*/*
        auth_oauth2.resource_servers.1.verify_aud = false
        auth_oauth2.oauth_providers.uaa.signing_keys.k1 = /keys/k1.pem
        auth_oauth2.oauth_providers.uaa.algorithms.1 = RS256
        management.oauth_enabled = true
        management.oauth_client_id = console
        management.oauth_authorization_endpoint_params.audience = rabbitmq
        management.oauth_resource_servers.x.id = billing
        management.oauth_resource_servers.x.disabled = true",
    );
    let expected = r#"
        audience = "rabbitmq"
        issuer = "https://id.example/realms/shop"
        tls.verify = false
        discovery_path = ".well-known/openid-configuration?appid=a+b"
        scope_prefix = ""
        scope_claims = ["roles", "realm_access.roles"]
        user_claims = ["user_name", "email"]
        aliases = { admin = "tag:administrator read:*/*", "api://dev.all" = "write:*/*" }
        console = { client_id = "console", passwords = false, authorization_params.audience = "rabbitmq" }
        [[more]]
        audience = "billing"
        verify_audience = false
        keys.k1 = "/keys/k1.pem"
        algorithms = ["RS256"]
        scope_prefix = ""
        scope_claims = ["roles", "realm_access.roles"]
        user_claims = ["user_name", "email"]
        aliases.audit = "read:*/*""#;
    assert_eq!(found, Ok(toml::from_str(expected).unwrap()));
}

#[test]
fn what_cannot_be_done_is_refused() {
    for (line, expected) in [
        ("auth_oauth2.algorithms.1 = none", "it must be one of RS256"),
        ("auth_oauth2.https.crl_check = true", "no revocation list"),
        (
            "auth_oauth2.default_oauth_provider = x",
            "no key begins with",
        ),
        ("auth_oauth2.verify_audience = true", "is refused"),
        ("management.oauth_response_type = token", "it must be code"),
    ] {
        let error = translated(&format!(
            "auth_oauth2.resource_server_id = a\nauth_oauth2.issuer = https://id.example\n\
             management.oauth_enabled = true\n{line}"
        ));
        assert!(error.clone().unwrap_err().contains(expected), "{error:?}");
    }
}

/// A `rabbitmq.conf` with an `advanced.config` beside it.
fn with_advanced(lines: &str, advanced: &str) -> Result<ServerConfig, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("rabbitmq.conf");
    std::fs::write(&file, lines).unwrap();
    std::fs::write(folder.path().join("advanced.config"), advanced).unwrap();
    let settings = TranslatedSettings::of_file(&file);
    let toml = settings.and_then(|it| it.check().map(|()| it.to_toml()));
    let config = toml.and_then(|it| ServerConfig::parse(Path::new("troika.toml"), &it, [], []));
    config.map_err(|error| error.to_string())
}

#[test]
fn erlang_maps_are_read_and_replace_what_rabbitmq_conf_has() {
    let lines = "auth_backends.1 = oauth2
        auth_oauth2.resource_server_id = shop
        auth_oauth2.scope_aliases.old = shop.tag:administrator
        auth_oauth2.signing_keys.old = /keys/old.pem
        auth_oauth2.https.verify = verify_none
        management.oauth_enabled = true";
    let advanced = r#"[
      {rabbitmq_auth_backend_oauth2, [
        {extra_scopes_source, <<"rights">>},
        {preferred_username_claims, [<<"mail">>, <<"upn">>]},
        {scope_aliases, #{<<"urn:shop.clerk">> => [<<"shop.read:*/*">>, "shop.tag:management"],
                          <<"till">> => <<"shop.write:*/*">>}},
        {key_config, [
          {default_key, <<"2031.a">>},
          {algorithms, [<<"HS256">>, <<"ES256">>]},
          {cacertfile, "/keys/ca.pem"},
          {signing_keys, #{
            <<"2031.a">> => {map, #{<<"kty">> => <<"MAC">>, <<"value">> => <<"sesame">>}},
            <<"b">> => {pem, <<"-----BEGIN PUBLIC KEY-----\nAA==">>},
            <<"c">> => {json, <<"{\"kty\":\"oct\"}">>},
            <<"d">> => {pem_file, "/keys/d.pem"}}}]},
        {oauth_providers, #{<<"id.example">> => [
          {issuer, "https://id.example"},
          {discovery_endpoint_params, [{<<"app.id">>, <<"7">>}]},
          {https, [{depth, 3}]}]}},
        {resource_servers, #{<<"api://bank.example">> => [
          {oauth_provider_id, <<"id.example">>},
          {extra_scopes_source, <<"grants">>},
          {preferred_username_claims, []},
          {scope_aliases, #{}}]}}]},
      {rabbitmq_management, [
        {oauth_resource_servers, #{<<"api://bank.example">> => [
          {oauth_client_id, <<"console">>},
          {oauth_token_endpoint_params, [{<<"resource">>, <<"bank">>}]}]}}]}]."#;
    let expected = r#"
        audience = "shop"
        scope_claims = ["rights"]
        user_claims = ["mail", "upn"]
        aliases = { "urn:shop.clerk" = "shop.read:*/* shop.tag:management", till = "shop.write:*/*" }
        default_key = "2031.a"
        algorithms = ["HS256", "ES256"]
        tls.ca = "/keys/ca.pem"
        keys."2031.a" = '{"kty":"MAC","value":"sesame"}'
        keys.b = "-----BEGIN PUBLIC KEY-----\nAA=="
        keys.c = '{"kty":"oct"}'
        keys.d = "/keys/d.pem"
        [[more]]
        audience = "api://bank.example"
        issuer = "https://id.example"
        discovery_path = ".well-known/openid-configuration?app.id=7"
        tls.chain_depth = 3
        scope_claims = ["grants"]
        console = { client_id = "console", passwords = false, token_params.resource = "bank" }"#;
    let found = with_advanced(lines, advanced).unwrap();
    assert_eq!(found.logins.oauth, toml::from_str(expected).unwrap());
    let shown = format!("{:?} {:?}", found.logins, found.effective_settings());
    assert!(shown.contains("/keys/d.pem") && !shown.contains("sesame"));
}

#[test]
fn an_erlang_term_that_cannot_be_read_is_refused_and_not_shown() {
    let lines = "auth_backends.1 = oauth2
        auth_oauth2.resource_server_id = a
        auth_oauth2.issuer = https://id.example";
    let long = "x".repeat(300);
    for setting in [
        r#"{key_config, [{signing_keys, #{<<"k">> => {pem, <<"sesame">>}}}]}"#,
        r#"{key_config, [{signing_keys, #{<<"k">> => <<"sesame">>}}]}"#,
        "{key_config, [{algorithms, []}]}",
        "{key_config, [{pinned, true}]}",
        "{key_config, [verify_none]}",
        "{scope_prefix, []}",
        r#"{scope_aliases, #{<<"a">> => [<<"a.read:*/x a.tag:administrator">>]}}"#,
        r#"{resource_servers, #{<<"b">> => true}}"#,
        &format!("{{resource_servers, #{{{long} => []}}}}"),
    ] {
        let advanced = format!("[{{rabbitmq_auth_backend_oauth2, [{setting}]}}].");
        let error = with_advanced(lines, &advanced).expect_err(setting);
        assert!(error.contains("is refused"), "{setting}: {error}");
        assert!(!error.contains("sesame"), "{error}");
    }
}

#[test]
fn an_api_without_passwords_keeps_the_steps_of_its_chain() {
    let api_chain = |chain: &str| {
        let lines = format!(
            "auth_oauth2.resource_server_id = a\nauth_oauth2.issuer = https://id.example\n\
             management.disable_basic_auth = true\n{chain}"
        );
        let steps = with_advanced(&lines, "[].").unwrap().logins.api_chain();
        Vec::from_iter(steps.iter().map(ToString::to_string)).join(" ")
    };
    for (chain, expected) in [
        (
            "auth_backends.1 = internal\nauth_backends.2 = oauth2",
            "oauth",
        ),
        (
            "auth_backends.1.authn = oauth2\nauth_backends.1.authz = internal",
            "oauth+internal",
        ),
        (
            "auth_backends.1 = oauth2\nhttp_dispatch.auth_backends.1 = internal",
            "internal",
        ),
    ] {
        assert_eq!(api_chain(chain), expected, "{chain}");
    }
}

#[test]
fn a_sign_on_without_a_provider_is_left_out_and_tokens_are_checked() {
    let lines = "auth_oauth2.resource_server_id = shop\nauth_oauth2.jwks_url = https://id.example/keys\n\
                 management.oauth_enabled = true\nmanagement.oauth_client_id = shop\n";
    for (more, has_sign_on) in [
        ("", false),
        ("management.oauth_provider_url = https://id.example", true),
    ] {
        let found = translated(&format!("{lines}{more}")).unwrap();
        assert!(found.jwks_uri.is_some());
        assert_eq!(found.console.client_id.is_some(), has_sign_on);
    }
}

#[test]
fn the_checks_of_a_discovery_document_are_taken() {
    let found = translated(
        "auth_oauth2.resource_server_id = rabbitmq
        auth_oauth2.issuer = https://id.example
        auth_oauth2.discovery.verify_issuer = false
        auth_oauth2.discovery.verify_https_endpoints = false",
    );
    assert!(found.is_ok_and(|it| !it.verify_discovered_issuer && !it.verify_discovered_https));
}
