//! The commands of version 2 of `rabbitmqadmin`, as a table.

/// The spellings of a command between commas, its method and path, its options, and the columns of its answer.
///
/// An option is `NAME/ALIAS>FIELD`, where dots in the field lead into objects. Without a field, it is the name with
/// underscores, and without a name, a constant. It is mandatory, unless it has a default after `=` or ends with `?`.
/// `#` precedes one whose value is JSON, and `+` one without a value.
///
/// A field in braces is a part of the path, which ends before the first one that is missing. A column is `LABEL>FIELD`.
/// `PATCH` reads a policy, and writes it with another definition.
pub(super) type Command2 = (&'static str, &'static str, &'static str, &'static str);

const NAMED: &str = "name +idempotently";
const POLICY: &str = "name pattern apply-to/applies-to>apply-to #priority=0 #definition";
const POLICIES: &str = "name vhost pattern apply_to>apply-to priority definition";
const PARAMETERS: &str = "name vhost component value";
const QUEUES: &str = "name vhost queue_type>type durable auto_delete exclusive arguments node state leader members \
    online memory consumer_count>consumers consumer_utilisation policy operator_policy message_bytes \
    message_count>messages unacknowledged_message_count>messages_unacknowledged";
const SHOVELS: &str = "node name vhost type state source_uri>src_uri destination_uri>dest_uri source>src_queue \
    destination>dest_queue";
const FEATURES: &str = "name description>desc deprecation_phase doc_url provided_by state";
const UPSTREAM: &str = "name uri>value.uri #reconnect-delay>value.reconnect-delay=5 \
    #trust-user-id>value.trust-user-id=true #prefetch-count>value.prefetch-count=1000 \
    ack-mode>value.ack-mode=on-confirm queue-name>value.queue? consumer-tag>value.consumer-tag? \
    exchange-name>value.exchange? queue-type>value.queue-type? #max-hops>value.max-hops? \
    #bind-using-nowait>value.bind-nowait? resource-cleanup-mode>value.resource-cleanup-mode? \
    channel-use-mode>value.channel-use-mode? #ttl>value.expires? #message-ttl>value.message-ttl?";

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command2] = &[
    ("auth_attempts stats", "GET /auth/attempts/{node}", "node",
        "protocol all_attempt_count>auth_attempts failure_count>auth_attempts_failed \
         success_count>auth_attempts_succeeded"),
    ("bindings declare,exchanges bind,declare binding",
        "POST /bindings/{vhost}/e/{source}/{destination_type}/{destination}",
        "source destination-type destination routing-key #arguments={}", ""),
    ("bindings delete,exchanges unbind,delete binding",
        "DELETE /bindings/{vhost}/e/{source}/{destination_type}/{destination}",
        "source destination-type destination routing-key #arguments={} +idempotently", ""),
    ("bindings list,list bindings", "GET /bindings", "",
        "vhost source destination destination_type routing_key arguments properties_key"),
    ("channels list,list channels", "GET /channels", "",
        "id>number name vhost state consumer_count has_publisher_confirms_enabled>confirm prefetch_count \
         messages_unacknowledged messages_unconfirmed"),
    ("connections close,close connection", "DELETE /connections/{name}", NAMED, ""),
    ("connections close_of_user,close user_connections", "DELETE /connections/username/{username}",
        "username/u +idempotently", ""),
    ("connections list,list connections", "GET /connections", "",
        "name node state protocol username>user connected_at server_hostname>host server_port>port \
         client_hostname>peer_host client_port>peer_port channel_max channel_count>channels"),
    ("connections list_of_user,users connections,list user_connections", "GET /connections/username/{username}",
        "username/u", "name node username>user vhost"),
    ("definitions export,export definitions", "GET /definitions", "file=- +stdout", ""),
    ("definitions export_from_vhost", "GET /definitions/{vhost}", "file=- +stdout", ""),
    ("definitions import,import definitions", "POST /definitions", "file? +stdin", ""),
    ("definitions import_into_vhost", "POST /definitions/{vhost}", "file? +stdin", ""),
    ("deprecated_features list,list deprecated_features", "GET /deprecated-features", "", FEATURES),
    ("deprecated_features list_used,list deprecated_features_in_use", "GET /deprecated-features/used", "", FEATURES),
    ("exchanges declare,declare exchange", "PUT /exchanges/{vhost}/{name}",
        "name type=direct #durable=true #auto-delete=false #arguments={}", ""),
    ("exchanges delete,delete exchange", "DELETE /exchanges/{vhost}/{name}", NAMED, ""),
    ("exchanges list,list exchanges", "GET /exchanges/{vhost}", "",
        "name vhost exchange_type>type durable auto_delete arguments"),
    ("feature_flags enable", "PUT /feature-flags/{name}/enable", "name", ""),
    // All flags are always enabled.
    ("feature_flags enable_all", "GET /feature-flags", "", ""),
    ("feature_flags list,list feature_flags", "GET /feature-flags", "",
        "name state description>desc doc_url stability provided_by"),
    ("federation declare_upstream,federation declare_upstream_for_queues,federation declare_upstream_for_exchanges",
        "PUT /parameters/federation-upstream/{vhost}/{name}", UPSTREAM, ""),
    ("federation delete_upstream", "DELETE /parameters/federation-upstream/{vhost}/{name}", NAMED, ""),
    ("federation list_all_links", "GET /federation-links", "", "node vhost id uri status type upstream consumer_tag"),
    ("federation list_all_upstreams", "GET /parameters/federation-upstream", "", "name vhost uri>value.uri value"),
    ("get messages", "POST /queues/{vhost}/{queue}/get",
        "queue/q #count/c=1 ack-mode/a>ackmode=ack_requeue_false >encoding=auto",
        "payload_bytes redelivered exchange routing_key message_count properties payload payload_encoding"),
    ("global_parameters clear,global_parameters delete", "DELETE /global-parameters/{name}", NAMED, ""),
    ("global_parameters list", "GET /global-parameters", "", "name value"),
    ("global_parameters set,global_parameters declare", "PUT /global-parameters/{name}", "name #value", ""),
    ("health_check cluster_wide_alarms", "GET /health/checks/alarms", "", ""),
    ("health_check local_alarms", "GET /health/checks/local-alarms", "", ""),
    ("health_check node_is_quorum_critical", "GET /health/checks/node-is-quorum-critical", "", ""),
    ("health_check port_listener", "GET /health/checks/port-listener/{port}", "port", ""),
    ("health_check protocol_listener", "GET /health/checks/protocol-listener/{protocol}", "protocol", ""),
    ("nodes list,list nodes", "GET /nodes", "",
        "name uptime processors os_pid fd_total memory_high_watermark>mem_limit has_memory_alarm_in_effect>mem_alarm \
         free_disk_space_low_watermark>disk_free_limit has_free_disk_space_alarm_in_effect>disk_free_alarm \
         enabled_plugins being_drained"),
    ("operator_policies declare,operator_policies set,operator_policies update,declare operator_policy",
        "PUT /operator-policies/{vhost}/{name}", POLICY, ""),
    ("operator_policies delete,delete operator_policy", "DELETE /operator-policies/{vhost}/{name}", NAMED, ""),
    ("operator_policies delete_definition_keys", "PATCH /operator-policies/{vhost}/{name}", "name definition-keys", ""),
    ("operator_policies list,list operator_policies", "GET /operator-policies", "", POLICIES),
    ("operator_policies list_in", "GET /operator-policies/{vhost}", "", POLICIES),
    ("operator_policies patch", "PATCH /operator-policies/{vhost}/{name}", "name #definition", ""),
    ("operator_policies update_definition", "PATCH /operator-policies/{vhost}/{name}",
        "name definition-key #new-value", ""),
    ("parameters clear,parameters delete,delete parameter", "DELETE /parameters/{component}/{vhost}/{name}",
        "name component +idempotently", ""),
    ("parameters list,parameters list_in,list parameters", "GET /parameters/{component}/{vhost}", "component?",
        PARAMETERS),
    ("parameters list_all", "GET /parameters", "", PARAMETERS),
    ("parameters set,parameters declare,declare parameter", "PUT /parameters/{component}/{vhost}/{name}",
        "name component #value", ""),
    ("permissions declare,declare permissions", "PUT /permissions/{vhost}/{username}",
        "username/user configure read write", ""),
    ("permissions delete,delete permissions", "DELETE /permissions/{vhost}/{username}",
        "username/user +idempotently", ""),
    ("permissions list,users permissions,list permissions", "GET /permissions", "", "user vhost configure read write"),
    ("policies declare,policies set,policies update,declare policy", "PUT /policies/{vhost}/{name}", POLICY, ""),
    ("policies delete,delete policy", "DELETE /policies/{vhost}/{name}", NAMED, ""),
    ("policies delete_definition_keys", "PATCH /policies/{vhost}/{name}", "name definition-keys", ""),
    ("policies list,list policies", "GET /policies", "", POLICIES),
    ("policies list_in", "GET /policies/{vhost}", "", POLICIES),
    ("policies patch", "PATCH /policies/{vhost}/{name}", "name #definition", ""),
    ("policies update_definition", "PATCH /policies/{vhost}/{name}", "name definition-key #new-value", ""),
    ("publish message", "POST /exchanges/{vhost}/{exchange}/publish",
        "exchange/e= routing-key/k= payload/m=test payload-file/f? #properties/p={} >payload_encoding=string", ""),
    ("queues declare,declare queue", "PUT /queues/{vhost}/{name}",
        "name #durable=true #auto-delete=false #arguments={} type>arguments.x-queue-type=classic", ""),
    ("queues delete,streams delete,delete queue,delete stream", "DELETE /queues/{vhost}/{name}", NAMED, ""),
    ("queues list,streams list,list queues", "GET /queues/{vhost}", "columns?", QUEUES),
    ("queues purge,purge queue", "DELETE /queues/{vhost}/{name}/contents", "name", ""),
    ("queues rebalance,rebalance queues", "POST /rebalance/queues", "", ""),
    ("queues show,streams show", "GET /queues/{vhost}/{name}", "name columns?", QUEUES),
    ("show churn", "GET /overview", "",
        "connection_created>churn_rates.connection_created connection_closed>churn_rates.connection_closed \
         channel_created>churn_rates.channel_created channel_closed>churn_rates.channel_closed \
         queue_created>churn_rates.queue_created queue_deleted>churn_rates.queue_deleted"),
    ("shovels declare_amqp091", "PUT /parameters/shovel/{vhost}/{name}",
        "name/n source-uri>value.src-uri destination-uri>value.dest-uri ack-mode>value.ack-mode=on-confirm \
         source-queue>value.src-queue? source-exchange>value.src-exchange? \
         source-exchange-routing-key>value.src-exchange-key? destination-queue>value.dest-queue? \
         destination-exchange>value.dest-exchange? destination-exchange-routing-key>value.dest-exchange-key? \
         +predeclared-source>value.src-predeclared +predeclared-destination>value.dest-predeclared \
         #reconnect-delay>value.reconnect-delay=5 #publish-properties>value.dest-publish-properties? \
         >value.src-protocol=amqp091 >value.dest-protocol=amqp091", ""),
    ("shovels declare_amqp10", "PUT /parameters/shovel/{vhost}/{name}",
        "name/n source-uri>value.src-uri destination-uri>value.dest-uri ack-mode>value.ack-mode=on-confirm \
         source-address>value.src-address destination-address>value.dest-address \
         #reconnect-delay>value.reconnect-delay=5 >value.src-protocol=amqp10 >value.dest-protocol=amqp10", ""),
    ("shovels delete,delete shovel", "DELETE /parameters/shovel/{vhost}/{name}", NAMED, ""),
    ("shovels list", "GET /shovels/{vhost}", "", SHOVELS),
    ("shovels list_all", "GET /shovels", "", SHOVELS),
    ("streams declare,declare stream", "PUT /queues/{vhost}/{name}",
        "name #arguments={} expiration>arguments.x-max-age #max-length-bytes>arguments.x-max-length-bytes? \
         #stream-max-segment-size-bytes>arguments.x-stream-max-segment-size-bytes? >arguments.x-queue-type=stream \
         #>durable=true", ""),
    ("user_limits declare,declare user_limit", "PUT /user-limits/{username}/{name}", "username/user name #value", ""),
    ("user_limits delete,delete user_limit", "DELETE /user-limits/{username}/{name}", "username/user name", ""),
    ("user_limits list,users limits,list user_limits", "GET /user-limits/{username}", "username/user?",
        "username>user limits>value"),
    ("users declare,declare user", "PUT /users/{name}", "name password? password-hash? hashing-algorithm? tags=", ""),
    ("users delete,delete user", "DELETE /users/{name}", NAMED, ""),
    ("users list,list users", "GET /users", "", "name tags password_hash"),
    ("vhost_limits declare,declare vhost_limit", "PUT /vhost-limits/{vhost}/{name}", "name #value", ""),
    ("vhost_limits delete,delete vhost_limit", "DELETE /vhost-limits/{vhost}/{name}", "name", ""),
    ("vhost_limits list,list vhost_limits", "GET /vhost-limits/{vhost}", "", "vhost limits>value"),
    ("vhosts declare,declare vhost", "PUT /vhosts/{name}", "name default-queue-type? description? +tracing", ""),
    ("vhosts delete,delete vhost", "DELETE /vhosts/{name}", NAMED, ""),
    ("vhosts disable_deletion_protection", "DELETE /vhosts/{name}/deletion/protection", "name", ""),
    ("vhosts enable_deletion_protection", "POST /vhosts/{name}/deletion/protection", "name", ""),
    ("vhosts list,list vhosts", "GET /vhosts", "", "name tags description default_queue_type protected_from_deletion"),
];

pub(super) fn find(words: &[String]) -> Option<&'static Command2> {
    let name = words.get(..2)?.join(" ");
    COMMANDS
        .iter()
        .find(|it| it.0.split(',').any(|known| known == name))
}

/// An option of a command.
pub(super) struct CommandOption {
    names: &'static str,
    pub field: String,
    pub default: Option<&'static str>,
    pub is_mandatory: bool,
    pub is_json: bool,
    pub is_switch: bool,
}

impl CommandOption {
    pub fn all_of(command: &Command2) -> impl Iterator<Item = CommandOption> + use<> {
        command.2.split_whitespace().map(|word| {
            let bare = word.trim_start_matches(['#', '+']).trim_end_matches('?');
            let (bare, default) = bare
                .split_once('=')
                .map_or((bare, None), |it| (it.0, Some(it.1)));
            let (names, field) = match bare.split_once('>') {
                Some((names, field)) => (names, field.to_owned()),
                None => (
                    bare,
                    bare.split('/').next().unwrap_or(bare).replace('-', "_"),
                ),
            };
            CommandOption {
                names,
                field,
                default,
                is_mandatory: !word.contains(['=', '?', '+']),
                is_json: word.starts_with(['#', '+']),
                is_switch: word.starts_with('+'),
            }
        })
    }

    /// Empty for a constant.
    pub fn name(&self) -> &'static str {
        self.names.split('/').next().unwrap_or_default()
    }

    pub fn is_written(&self, written: &str) -> bool {
        let name = written.trim_start_matches('-');
        !name.is_empty() && self.names.split('/').any(|it| it == name)
    }
}

pub(super) fn usage() -> String {
    let line = |command: &Command2| {
        let options = CommandOption::all_of(command).filter(|it| !it.name().is_empty());
        let options = options.map(|it| match (it.is_mandatory, it.is_switch) {
            (true, _) => format!(" --{} ...", it.name()),
            (false, true) => format!(" [--{}]", it.name()),
            (false, false) => format!(" [--{} ...]", it.name()),
        });
        format!(
            "\n  {}{}",
            command.0.replace(',', " | "),
            String::from_iter(options)
        )
    };
    COMMANDS.iter().map(line).collect()
}
