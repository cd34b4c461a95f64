//! Finds the settings that RabbitMQ never reads, such as `loopback_users` in the application of a plugin. Erlang
//! accepts any name, so such a file has always started.

/// Applications, each with all of its settings that can be about access or encryption, in RabbitMQ 3.6 to 4.3. `*`
/// stands for any rest.
#[rustfmt::skip]
const SAFEGUARDS: [(&str, &str); 13] = [
    ("rabbit", "anonymous_login_pass anonymous_login_user auth_backends auth_mechanisms \
        cluster_formation cluster_nodes config_entry_decoder credential_validator \
        credentials_obfuscation_fallback_secret default_limits default_pass \
        default_permissions default_policies default_user default_user_tags \
        default_users definitions initial_SSL_options load_definitions loopback_users \
        num_ssl_acceptors password_hashing_module runtime_parameters \
        ssl_allow_poodle_attack ssl_apps ssl_cert_login_from ssl_cert_login_san_index \
        ssl_cert_login_san_type ssl_handshake_timeout ssl_listeners ssl_options \
        tcp_listen_options tcp_listeners test_auth_backends track_auth_attempt_source \
        user_provided_plugins_data_dir"),
    ("rabbitmq_management", "cors_allow_origins credential_encryption_secret disable_basic_auth enable_uaa \
        headers listener login_session_timeout oauth_* require_auth_for_api_reference \
        restrictions ssl_config tcp_config uaa_*"),
    ("rabbitmq_prometheus", "authentication ssl_config tcp_config"),
    ("rabbitmq_stomp", "default_user login_timeout num_ssl_acceptors ssl_cert_login ssl_listeners \
        tcp_listen_options tcp_listeners"),
    ("rabbitmq_web_stomp", "allow_origins cowboy_opts num_ssl_acceptors sockjs_opts ssl_config tcp_config \
        use_http_auth"),
    ("rabbitmq_mqtt", "default_pass default_user disconnect_on_unauthorized ignore_colons_in_username \
        login_timeout max_packet_size_authenticated max_packet_size_unauthenticated \
        num_ssl_acceptors ssl_cert_* ssl_listeners tcp_listen_options tcp_listeners"),
    ("rabbitmq_web_mqtt", "allow_origins cowboy_opts num_ssl_acceptors ssl_config tcp_config"),
    ("rabbitmq_stream", "advertised_tls_host advertised_tls_port num_ssl_acceptors ssl_cert_login \
        ssl_listen_options ssl_listeners tcp_listen_options tcp_listeners"),
    ("rabbitmq_web_dispatch", "auth_backends"),
    ("rabbitmq_management_agent", ""),
    ("rabbitmq_mochiweb", ""),
    ("rabbitmq_shovel", ""),
    ("amqp_client", "ssl_options"),
];

/// Whether RabbitMQ certainly has no safeguard of this name.
pub(super) fn is_no_safeguard(application: &str, name: &str) -> bool {
    let covers = |listed: &str| match listed.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => name == listed,
    };
    let found = SAFEGUARDS.iter().find(|(known, _)| *known == application);
    found.is_some_and(|(_, names)| !names.split_whitespace().any(covers))
}
