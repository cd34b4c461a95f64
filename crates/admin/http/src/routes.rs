//! All routes. The server, the OPTIONS method and the OpenAPI description use this table.

use super::login::Permitted::{
    self, Administrator, Anyone, Management, Monitoring, Vhost, VhostPolicymaker, VisibleVhost,
};
use super::operation::{RunOperation, TypedOperation};
use super::{
    administration, bindings, bridges, brokers, connections, definitions, destinations, events,
    exchanges, features, federation, flow_graph, health, limits, members, messages, mqtt, openapi,
    overview, parameters, pauses, policies, queues, quorum, replays, rights, sessions, shovels,
    streams, timelines, topics, troika, users, vhosts,
};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ApiMethod {
    Get,
    Put,
    Post,
    Delete,
}

/// The node of a cluster that answers a request which arrives at a follower.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum AnsweredBy {
    Leader,
    /// The follower only if the leader does not answer.
    LeaderElseNode,
    /// The follower, after the leader has checked the user.
    Node,
    /// The same. Without a leader, the node checks the user itself, and admits an administrator.
    NodeForAdministrator,
    /// Like `NodeForAdministrator`, and for any session of the console.
    NodeAlone,
}

pub(super) struct ApiOperation {
    pub method: ApiMethod,
    pub permitted: Permitted,
    /// Whether the audit log has it if it is refused.
    pub is_change: bool,
    pub answered_by: AnsweredBy,
    pub run: RunOperation,
    pub summary: &'static str,
}

pub(super) struct ApiRoute {
    /// Below `/api`.
    pub path: &'static str,
    pub operations: &'static [ApiOperation],
}

const fn get(permitted: Permitted, run: RunOperation, summary: &'static str) -> ApiOperation {
    operation(ApiMethod::Get, permitted, run, summary)
}

const fn put(permitted: Permitted, run: RunOperation, summary: &'static str) -> ApiOperation {
    operation(ApiMethod::Put, permitted, run, summary)
}

const fn post(permitted: Permitted, run: RunOperation, summary: &'static str) -> ApiOperation {
    operation(ApiMethod::Post, permitted, run, summary)
}

/// A POST that changes nothing, or only messages.
const fn ask(permitted: Permitted, run: RunOperation, summary: &'static str) -> ApiOperation {
    ApiOperation {
        is_change: false,
        ..post(permitted, run, summary)
    }
}

const fn delete(permitted: Permitted, run: RunOperation, summary: &'static str) -> ApiOperation {
    operation(ApiMethod::Delete, permitted, run, summary)
}

const fn operation(
    method: ApiMethod,
    permitted: Permitted,
    run: RunOperation,
    summary: &'static str,
) -> ApiOperation {
    ApiOperation {
        method,
        permitted,
        is_change: !matches!(method, ApiMethod::Get),
        answered_by: AnsweredBy::Leader,
        run,
        summary,
    }
}

impl ApiOperation {
    const fn by(self, answered_by: AnsweredBy) -> ApiOperation {
        ApiOperation {
            answered_by,
            ..self
        }
    }
}

macro_rules! routes {
    ($($path:literal: $($method:ident($permitted:expr, $run:path, $summary:literal) $(by $node:ident)?),+;)*) => {
        &[$(ApiRoute {
            path: $path,
            operations: &[$($method(
                $permitted,
                RunOperation::of(&$run, |request| TypedOperation::run($run, request)),
                $summary,
            )$(.by(AnsweredBy::$node))?),+],
        }),*]
    };
}

#[rustfmt::skip]
pub(super) static ROUTES: &[ApiRoute] = routes! {
    "/overview": get(Management, overview::overview, "Totals, rates, versions and listeners");
    "/cluster-name":
        get(Management, parameters::cluster_name, "The name of the cluster"),
        put(Administrator, parameters::put_cluster_name, "Names the cluster");
    "/version": get(Anyone, overview::version, "The version of RabbitMQ whose API this is") by Node;
    "/whoami": get(Management, users::whoami, "The user of the request");
    "/login": ask(Anyone, users::log_in, "Checks the name and password of a form");
    "/config/effective":
        get(Administrator, overview::settings, "The settings in use, as text") by NodeForAdministrator;
    "/extensions": get(Management, overview::extensions, "Extensions of the console: none");
    "/openapi.json": get(Anyone, openapi::document, "This description") by Node;
    "/nodes": get(Monitoring, members::nodes, "All nodes");
    "/nodes/{node}": get(Monitoring, members::node, "A node with its memory, disk and alarms");
    "/nodes/{node}/memory": get(Monitoring, members::memory, "The memory of a node, in bytes");
    "/nodes/{node}/memory/relative":
        get(Monitoring, members::relative_memory, "The memory of a node, in percent");
    "/auth/attempts/{node}":
        get(Monitoring, members::login_attempts, "Logins at the API"),
        delete(Administrator, members::reset_login_attempts, "Sets the count of logins to 0");
    "/auth/attempts/{node}/source":
        get(Monitoring, members::login_attempts_by_source, "Logins by source: none are counted"),
        delete(Administrator, members::reset_login_attempts, "Sets the count of logins to 0");
    "/auth/hash_password":
        ask(Administrator, users::hash_posted_password, "A salted hash of the password in the body");
    "/auth/hash_password/{password}":
        get(Administrator, users::hash_password, "A salted hash of a password");
    "/reset": delete(Administrator, overview::reset_statistics, "Forgets all statistics");
    "/reset/{node}":
        delete(Administrator, overview::reset_node_statistics, "Forgets the statistics of a node");

    "/definitions":
        get(Administrator, definitions::export, "Everything that is declared"),
        post(Administrator, definitions::import, "Creates what is missing");
    "/all-configuration":
        get(Administrator, definitions::export, "The old name of /definitions"),
        post(Administrator, definitions::import, "The old name of /definitions");
    "/definitions/{vhost}":
        get(Administrator, definitions::export, "Everything that is declared in a virtual host"),
        post(Administrator, definitions::import, "Creates what is missing in a virtual host");

    "/connections": get(Management, connections::list, "Connections of all protocols");
    "/connections/{connection}":
        get(Management, connections::show, "A connection"),
        delete(Management, connections::close, "Closes a connection; the header X-Reason says why");
    "/connections/{connection}/channels":
        get(Management, connections::channels_of, "The channels of a connection");
    "/connections/{connection}/sessions":
        get(Management, connections::sessions_of, "The sessions and links of an AMQP 1.0 connection");
    "/connections/username/{username}":
        get(Management, connections::list_of_user, "The connections of a user"),
        delete(Management, connections::close_of_user, "Closes the connections of a user");
    "/vhosts/{vhost}/connections":
        get(Vhost, connections::list, "The connections in a virtual host");
    "/channels": get(Management, connections::channels, "All channels");
    "/channels/{channel}": get(Management, connections::channel, "A channel with its consumers");
    "/vhosts/{vhost}/channels":
        get(Vhost, connections::channels, "The channels in a virtual host");
    "/consumers": get(Management, connections::consumers, "All consumers of queues");
    "/consumers/{vhost}": get(Vhost, connections::consumers, "The consumers in a virtual host");

    "/stream/connections": get(Management, streams::list_connections, "Connections of the stream protocol");
    "/stream/connections/{vhost}": get(VisibleVhost, streams::list_connections, "The same of a virtual host");
    "/stream/connections/{vhost}/{connection}":
        get(Management, streams::connection, "A connection of the stream protocol"),
        delete(Management, streams::close, "Closes it; the header X-Reason says why");
    "/stream/connections/{vhost}/{connection}/publishers": get(Management, streams::publishers, "Its publishers");
    "/stream/connections/{vhost}/{connection}/consumers": get(Management, streams::consumers, "Its consumers");
    "/stream/publishers": get(Management, streams::publishers, "Publishers of the stream protocol");
    "/stream/publishers/{vhost}": get(VisibleVhost, streams::publishers, "The same of a virtual host");
    "/stream/publishers/{vhost}/{queue}": get(VisibleVhost, streams::publishers, "The same of a stream");
    "/stream/consumers": get(Management, streams::consumers, "Consumers of the stream protocol");
    "/stream/consumers/{vhost}": get(VisibleVhost, streams::consumers, "The same of a virtual host");
    "/stream/{vhost}/{queue}/tracking":
        get(Vhost, streams::tracking, "Stored offsets and sequences; type is offset or writer");
    "/stream/super-streams/{vhost}/{name}":
        put(Vhost, streams::put_super_stream, "Creates a super stream with partitions or binding-keys");

    "/exchanges": get(Vhost, exchanges::list, "All exchanges");
    "/exchanges/{vhost}": get(Vhost, exchanges::list, "The exchanges of a virtual host");
    "/exchanges/{vhost}/{exchange}":
        get(Vhost, exchanges::show, "An exchange"),
        put(Vhost, exchanges::put, "Declares an exchange"),
        delete(Vhost, exchanges::delete, "Deletes an exchange; with if-unused=true only if it has no bindings");
    "/exchanges/{vhost}/{exchange}/publish":
        ask(Vhost, messages::publish, "Publishes a message and tells whether it was routed");
    "/exchanges/{vhost}/{exchange}/bindings/source":
        get(Vhost, bindings::from_exchange, "Bindings from an exchange");
    "/exchanges/{vhost}/{exchange}/bindings/destination":
        get(Vhost, bindings::to_exchange, "Bindings to an exchange");

    "/queues": get(Vhost, queues::list, "All queues");
    "/queues/detailed": get(Vhost, queues::list, "All queues");
    "/queues/{vhost}": get(Vhost, queues::list, "The queues of a virtual host");
    "/queues/{vhost}/{queue}":
        get(Vhost, queues::show, "A queue with its consumers"),
        put(Vhost, queues::put, "Declares a queue"),
        delete(Vhost, queues::delete, "Deletes a queue; with if-empty=true or if-unused=true only if it is so");
    "/queues/{vhost}/{queue}/bindings": get(Vhost, bindings::to_queue, "Bindings to a queue");
    "/queues/{vhost}/{queue}/contents": delete(Vhost, queues::purge, "Deletes all ready messages");
    "/queues/{vhost}/{queue}/get":
        ask(Vhost, messages::get, "Takes messages from a queue, or looks at them");
    "/queues/{vhost}/{queue}/actions":
        post(Administrator, queues::act, "RabbitMQ 3 had actions for mirrored queues");
    "/queues/quorum/{vhost}/{queue}/status":
        get(Vhost, quorum::status, "The replicas of a quorum queue");
    "/queues/quorum/{vhost}/{queue}/replicas/add":
        post(Administrator, quorum::add, "Adds a replica to a quorum queue");
    "/queues/quorum/{vhost}/{queue}/replicas/delete":
        delete(Administrator, quorum::remove, "Removes a replica of a quorum queue");
    "/queues/quorum/replicas/on/{node}/grow":
        post(Administrator, quorum::grow, "Adds replicas on a node");
    "/queues/quorum/replicas/on/{node}/shrink":
        delete(Administrator, quorum::shrink, "Removes the replicas on a node");
    "/rebalance/queues":
        post(Administrator, overview::rebalance, "Spreads the leaders of queues over the nodes");

    "/bindings": get(Vhost, bindings::list, "All bindings");
    "/bindings/{vhost}": get(Vhost, bindings::list, "The bindings of a virtual host");
    "/bindings/{vhost}/e/{source}/{kind}/{destination}":
        get(Vhost, bindings::between, "Bindings of an exchange to a queue (q) or an exchange (e)"),
        post(Vhost, bindings::bind, "Binds a queue (q) or an exchange (e) to an exchange");
    "/bindings/{vhost}/e/{source}/{kind}/{destination}/{properties}":
        get(Vhost, bindings::show, "A binding, named by its properties_key"),
        delete(Vhost, bindings::unbind, "Removes a binding");

    "/vhosts": get(Management, vhosts::list, "All virtual hosts that the user may see");
    "/vhosts/{vhost}":
        get(Administrator, vhosts::show, "A virtual host"),
        put(Administrator, vhosts::put, "Creates or changes a virtual host"),
        delete(Administrator, vhosts::delete, "Deletes a virtual host with everything in it");
    "/vhosts/{vhost}/deletion/protection":
        post(Administrator, vhosts::protect, "Protects a virtual host from deletion"),
        delete(Administrator, vhosts::unprotect, "Ends the protection from deletion");
    "/vhosts/{vhost}/start/{node}":
        post(Administrator, vhosts::start, "Starts a virtual host; it always runs");
    "/vhosts/{vhost}/permissions":
        get(Administrator, users::permissions_in_vhost, "Who may do what in a virtual host");
    "/vhosts/{vhost}/topic-permissions":
        get(Administrator, users::topic_permissions, "Topic permissions in a virtual host");

    "/users": get(Administrator, users::list, "All users");
    "/users/without-permissions":
        get(Administrator, users::without_permissions, "Users without access to any virtual host");
    "/users/bulk-delete": post(Administrator, users::delete_many, "Deletes several users");
    "/users/{user}":
        get(Administrator, users::show, "A user"),
        put(Administrator, users::put, "Creates or changes a user"),
        delete(Administrator, users::delete, "Deletes a user and closes its connections");
    "/users/{user}/permissions":
        get(Administrator, users::permissions_of_user, "What a user may do in each virtual host");
    "/users/{user}/queues":
        get(Vhost, queues::list_of_user, "The queues that clients of a user have created");
    "/users/{user}/topic-permissions":
        get(Administrator, users::topic_permissions, "The topic permissions of a user");
    "/permissions": get(Administrator, users::all_permissions, "All permissions");
    "/permissions/{vhost}/{user}":
        get(Administrator, users::permission, "What a user may do in a virtual host"),
        put(Administrator, users::put_permission, "Gives a user access to a virtual host"),
        delete(Administrator, users::delete_permission, "Revokes a user's access to a virtual host");
    "/topic-permissions": get(Administrator, users::topic_permissions, "All topic permissions");
    "/topic-permissions/{vhost}/{user}":
        get(Administrator, users::topic_permission, "The topic permissions of a user"),
        put(Administrator, users::put_topic_permission, "Restricts the routing keys of a user"),
        delete(Administrator, users::delete_topic_permission, "Removes topic permissions");
    "/topic-permissions/{vhost}/{user}/{exchange}":
        get(Administrator, users::topic_permission, "The topic permission for an exchange"),
        delete(Administrator, users::delete_topic_permission, "Removes a topic permission");

    "/policies": get(Vhost, policies::list, "All policies");
    "/policies/{vhost}": get(Vhost, policies::list, "The policies of a virtual host");
    "/policies/{vhost}/{name}":
        get(VhostPolicymaker, policies::show, "A policy"),
        put(VhostPolicymaker, policies::put, "Creates or replaces a policy"),
        delete(VhostPolicymaker, policies::delete, "Deletes a policy");
    "/operator-policies": get(Vhost, policies::list_of_operator, "All operator policies");
    "/operator-policies/{vhost}":
        get(Vhost, policies::list_of_operator, "The operator policies of a virtual host");
    "/operator-policies/{vhost}/{name}":
        get(Administrator, policies::show_of_operator, "An operator policy"),
        put(Administrator, policies::put_of_operator, "Creates or replaces an operator policy"),
        delete(Administrator, policies::delete_of_operator, "Deletes an operator policy");
    "/parameters": get(VhostPolicymaker, limits::parameters, "All parameters of virtual hosts");
    "/parameters/{component}":
        get(VhostPolicymaker, limits::parameters, "The parameters of a component");
    "/parameters/{component}/{vhost}":
        get(VhostPolicymaker, limits::parameters, "The parameters of a component in a virtual host");
    "/parameters/{component}/{vhost}/{name}":
        get(VhostPolicymaker, limits::parameter, "A parameter"),
        put(VhostPolicymaker, limits::put_parameter,
            "Sets a parameter; limits and operator policies need an administrator"),
        delete(VhostPolicymaker, limits::delete_parameter,
            "Removes a parameter; limits and operator policies need an administrator");
    "/global-parameters": get(Administrator, parameters::list, "Parameters for all virtual hosts");
    "/global-parameters/{name}":
        get(Administrator, parameters::show, "A global parameter"),
        put(Administrator, parameters::put, "Sets a global parameter"),
        delete(Administrator, parameters::delete, "Removes a global parameter");
    "/vhost-limits": get(VisibleVhost, limits::list, "Limits of virtual hosts");
    "/vhost-limits/{vhost}": get(VisibleVhost, limits::list, "Limits of a virtual host");
    "/vhost-limits/{vhost}/{name}":
        put(Administrator, limits::put, "Sets a limit of a virtual host"),
        delete(Administrator, limits::delete, "Removes a limit of a virtual host");
    "/user-limits": get(Administrator, limits::list_of_users, "Limits of users");
    "/user-limits/{user}": get(Administrator, limits::list_of_users, "Limits of a user");
    "/user-limits/{user}/{name}":
        put(Administrator, limits::put_of_user, "Sets a limit of a user"),
        delete(Administrator, limits::delete_of_user, "Removes a limit of a user");

    "/shovels": get(Monitoring, shovels::list, "The status of all shovels");
    "/shovels/{vhost}": get(Monitoring, shovels::list, "The status of the shovels of a virtual host");
    "/shovels/vhost/{vhost}/{name}":
        get(VhostPolicymaker, shovels::show, "The definition of a shovel"),
        delete(VhostPolicymaker, shovels::delete, "Deletes a shovel, unless it is internal");
    "/shovels/vhost/{vhost}/{name}/restart":
        delete(VhostPolicymaker, shovels::restart, "Restarts a shovel");
    "/federation-links": get(Monitoring, federation::list, "The status of all federation links");
    "/federation-links/{vhost}":
        get(Monitoring, federation::list, "The status of the federation links of a virtual host");
    "/federation-links/state/down":
        get(Monitoring, federation::list_down, "The federation links that have failed or are paused");
    "/federation-links/{vhost}/state/down":
        get(Monitoring, federation::list_down, "The same of a virtual host");
    "/federation-links/vhost/{vhost}/{id}/{node}/restart":
        delete(VhostPolicymaker, federation::restart, "Restarts a federation link");

    "/feature-flags": get(Management, features::flags, "Features, all enabled");
    "/feature-flags/{name}/enable":
        put(Administrator, features::enable_flag, "Enables a feature");
    "/deprecated-features": get(Management, features::deprecated, "Features that RabbitMQ is going to remove");
    "/deprecated-features/used":
        get(Management, features::deprecated_in_use, "Those of them that are in use");

    "/aliveness-test/{vhost}": get(Vhost, health::aliveness, "Whether a virtual host works") by Node;
    "/healthchecks/node": get(Management, health::of_member, "Whether the node works") by Node;
    "/healthchecks/node/{node}": get(Management, health::of_named, "Whether a node works");
    "/health/checks/alarms": get(Management, health::alarms, "No alarm blocks publishers");
    "/health/checks/local-alarms": get(Management, health::local_alarms, "This node has no alarm") by Node;
    "/health/checks/port-listener/{port}":
        get(Management, health::port_listener, "A port is open") by Node;
    "/health/checks/protocol-listener/{protocols}":
        get(Management, health::protocol_listener, "Protocols, separated by commas, are served") by Node;
    "/health/checks/virtual-hosts": get(Management, health::of_member, "Virtual hosts run") by Node;
    "/health/checks/node-is-quorum-critical":
        get(Management, health::quorum, "Queues survive a stop of this node") by Node;
    "/health/checks/node-is-mirror-sync-critical":
        get(Management, health::mirrors, "Another member has all messages of this node") by Node;
    "/health/checks/certificate-expiration/{within}/{unit}":
        get(Management, health::certificates, "No certificate expires soon") by Node;
    "/health/checks/is-in-service": get(Anyone, health::of_serving, "The node serves clients") by Node;
    "/health/checks/ready-to-serve-clients":
        get(Anyone, health::of_serving, "The node serves clients") by Node;
    "/health/checks/below-node-connection-limit":
        get(Anyone, health::connection_limit, "The node accepts connections");
    "/health/checks/reached-target-cluster-size":
        get(Anyone, health::cluster_size, "All nodes are there") by Node;
    "/health/checks/metadata-store/initialized":
        get(Management, health::of_running, "The log was read");
    "/health/checks/metadata-store/initialized/with-data":
        get(Management, health::of_running, "The log was read and has data");
    "/health/checks/quorum-queues-without-elected-leaders/all-vhosts":
        get(Management, health::of_running, "All queues have a leader");
    "/health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/{pattern}":
        get(Management, health::of_running, "These queues have a leader");
    "/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}":
        get(VisibleVhost, health::of_vhost, "All queues of a virtual host have a leader");
    "/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}/pattern/{pattern}":
        get(VisibleVhost, health::of_vhost, "These queues of a virtual host have a leader");

    "/troika/session":
        get(Anyone, sessions::show, "Who is logged in at the console") by LeaderElseNode,
        ask(Management, sessions::open, "Logs in: returns a cookie, and a token for changes") by NodeForAdministrator,
        delete(Management, sessions::close, "Logs out") by NodeAlone;
    "/troika/events": get(Management, events::stream, "An event whenever there is something new") by NodeAlone;
    "/troika/destinations":
        get(Vhost, destinations::list, "Queues, exchanges, topics and groups in one list");
    "/troika/destinations/{vhost}":
        get(Vhost, destinations::list, "The same of a virtual host");
    "/troika/topology/{vhost}":
        get(Vhost, flow_graph::show, "The ways of messages with their rates; name, focus and limit choose the objects");
    "/troika/connections/{connection}/members":
        get(Management, connections::members_of, "A RocketMQ connection as a member of groups");
    "/troika/policies/{vhost}/preview":
        ask(VhostPolicymaker, policies::preview, "What a policy would apply to, and the messages above its limits");
    "/troika/topics": get(Vhost, topics::topics, "Topics of RocketMQ and JMS");
    "/troika/topics/{vhost}": get(Vhost, topics::topics, "The topics of a virtual host");
    "/troika/topics/{vhost}/{name}":
        get(Vhost, topics::topic, "A topic with its queues and groups, or its subscribers and rates"),
        put(Vhost, topics::put_topic, "Creates a RocketMQ topic or sets its queues; fewer may need hide_messages"),
        delete(Vhost, topics::delete_topic, "Deletes a topic of RocketMQ with its messages");
    "/troika/groups": get(Vhost, topics::groups, "Consumer groups of RocketMQ");
    "/troika/groups/{vhost}": get(Vhost, topics::groups, "The consumer groups of a virtual host");
    "/troika/groups/{vhost}/{name}":
        get(Vhost, topics::group, "A consumer group with its members, offsets and rates"),
        put(Vhost, topics::put_group, "Creates a consumer group, or changes its number of retries"),
        delete(Vhost, topics::delete_group, "Deletes a consumer group with its offsets");
    "/troika/groups/{vhost}/{name}/reset":
        post(Vhost, topics::reset_group, "Resets a group's offsets in a topic");
    "/troika/groups/{vhost}/{name}/pause":
        post(Vhost, pauses::group::<true>, "Holds back the deliveries to a consumer group");
    "/troika/groups/{vhost}/{name}/resume":
        post(Vhost, pauses::group::<false>, "Lets the deliveries to a paused group go on");
    "/troika/queues/{vhost}/{queue}/pause":
        post(Vhost, pauses::queue::<true>, "Holds back the deliveries of a queue, a stream or a subscription");
    "/troika/queues/{vhost}/{queue}/resume":
        post(Vhost, pauses::queue::<false>, "Lets the deliveries of a paused queue go on");
    "/troika/brokers": get(Monitoring, brokers::list, "The brokers that RocketMQ's name servers list, with backlogs");
    "/troika/bridges": get(VhostPolicymaker, bridges::list, "Bridges to other brokers, with their links");
    "/troika/bridges/{vhost}": get(VhostPolicymaker, bridges::list, "The bridges of a virtual host");
    "/troika/bridges/{vhost}/{kind}/{name}":
        get(VhostPolicymaker, bridges::show, "A bridge with its links"),
        delete(VhostPolicymaker, bridges::delete, "Deletes a bridge; an internal shovel only with force=true");
    "/troika/bridges/{vhost}/{kind}/{name}/test":
        post(VhostPolicymaker, bridges::test, "Logs in at the peers of the definition in value, and sets nothing");
    "/troika/bridges/{vhost}/{kind}/{name}/{action}":
        post(VhostPolicymaker, bridges::act, "The action is pause, resume, restart or skip");
    "/troika/streams/{vhost}/{queue}": get(Vhost, streams::show, "The bounds, clients and stored offsets of a stream");
    "/troika/mqtt/sessions": get(Vhost, mqtt::list_sessions, "MQTT sessions with an expiry or a subscription");
    "/troika/mqtt/sessions/{vhost}": get(Vhost, mqtt::list_sessions, "The MQTT sessions of a virtual host");
    "/troika/mqtt/sessions/{vhost}/{client}":
        get(Vhost, mqtt::session, "An MQTT session with its subscriptions"),
        delete(Vhost, mqtt::delete_session, "Deletes an MQTT session with its messages, and disconnects its client");
    "/troika/mqtt/publishers":
        get(Management, connections::mqtt_publishers, "The connections of MQTT clients that have no stored session");
    "/troika/mqtt/subscriptions": get(Vhost, mqtt::list_subscriptions, "MQTT subscriptions; name selects by filter");
    "/troika/mqtt/subscriptions/{vhost}":
        get(Vhost, mqtt::list_subscriptions, "The MQTT subscriptions of a virtual host");
    "/troika/mqtt/subscriptions/{vhost}/{client}/{filter}":
        delete(Vhost, mqtt::delete_subscription, "Deletes an MQTT subscription, and disconnects its client");
    "/troika/mqtt/retained": get(Vhost, mqtt::list_retained, "The retained messages that the user may read");
    "/troika/mqtt/retained/{vhost}": get(Vhost, mqtt::list_retained, "The same of a virtual host");
    "/troika/mqtt/retained/{vhost}/{topic}":
        get(Vhost, mqtt::retained_message, "The retained message of a topic"),
        delete(Vhost, mqtt::delete_retained, "Deletes the retained messages of a topic, or of a filter");
    "/troika/users/{user}/secret-key":
        get(Administrator, users::secret_key, "Whether a user has a key for the requests of RocketMQ clients"),
        put(Administrator, users::put_secret_key, "Sets this key"),
        delete(Administrator, users::delete_secret_key, "Accepts no more signed requests of the user");
    "/troika/users/{user}/rights/{vhost}":
        get(Administrator, rights::list, "What a user may do with each queue, exchange and topic");
    "/troika/permissions": get(Management, users::own_permissions, "The stored permissions of the user who asks");
    "/troika/rights/{vhost}/{name}":
        get(Vhost, rights::own, "What the user who asks may do with a queue, or with an object of another kind");
    "/troika/definitions/preview":
        ask(Administrator, definitions::preview, "What the import of definitions would do");
    "/troika/definitions/{vhost}/preview":
        ask(Administrator, definitions::preview, "The same for a virtual host");
    "/troika/definitions/plan":
        ask(Management, definitions::plan, "What differs from definitions, with old and new values");
    "/troika/definitions/{vhost}/plan":
        ask(Vhost, definitions::plan, "The same for the definitions of one virtual host");
    "/troika/definitions/apply":
        post(Management, definitions::apply, "Makes the server match definitions, as far as the user may");
    "/troika/definitions/{vhost}/apply":
        post(Vhost, definitions::apply, "The same for the definitions of one virtual host");
    "/troika/settings":
        get(Administrator, administration::settings, "The settings in use, and where each is set")
            by NodeForAdministrator;
    "/troika/certificates":
        get(Administrator, administration::certificates, "Certificates, and when they expire") by NodeForAdministrator;
    "/troika/log": get(Administrator, administration::log, "The last lines of the log") by NodeForAdministrator;
    "/troika/changes":
        get(Vhost, administration::changes, "Who changed what, and when, in the virtual hosts of the user");
    "/troika/changes/{vhost}": get(Vhost, administration::changes, "The changes in a virtual host");
    "/troika/report":
        get(Administrator, administration::report, "The state of the server in one file, for a report")
            by NodeForAdministrator;
    "/troika/backup": get(Monitoring, troika::backup, "When the last backup was completed; nothing if none was");
    "/troika/cluster":
        get(Monitoring, troika::cluster, "Who leads, and who lags; nothing on a single node") by NodeAlone;
    "/troika/damage":
        get(Monitoring, troika::damage, "What damage has cost this node") by NodeForAdministrator,
        delete(Administrator, troika::acknowledge_damage, "Ends the alarm about that damage, and returns it") by Node;
    "/troika/diagnosis": get(Monitoring, troika::diagnosis, "What is wrong") by NodeForAdministrator;
    "/troika/disk":
        get(Monitoring, troika::disk, "What the disks hold, and the largest owners") by NodeForAdministrator;
    "/troika/explain/{vhost}": ask(Vhost, troika::explain, "How a message would be routed");
    "/troika/memory": get(Monitoring, troika::memory, "Who holds the memory of each node") by NodeForAdministrator;
    "/troika/messages": get(Administrator, troika::find, "Messages that match, with their queues and topics");
    "/troika/messages/{vhost}/{name}":
        get(Vhost, troika::peek, "Matching messages, left in place; a topic takes partition, offset, newest_first");
    "/troika/messages/{vhost}/{name}/count":
        ask(Vhost, troika::count, "Counts what the body selects; as_of in a selection then leaves later messages out");
    "/troika/messages/{vhost}/{name}/resend/{row}":
        post(Vhost, troika::send_again, "Sends a copy of a message to its exchange, with its key");
    "/troika/messages/{vhost}/{name}/delete":
        post(Vhost, troika::delete, "Deletes the messages of a queue that the body selects; all only with all: true");
    "/troika/messages/{vhost}/{name}/move":
        post(Vhost, troika::move_messages, "Moves messages to another queue; 409 if some stay, as it is full");
    "/troika/tail/{vhost}/{name}":
        get(Vhost, troika::tail, "Copies of the messages that have arrived since the answer with this number in tail");
    "/troika/timelines":
        get(Vhost, timelines::find, "What has happened to the messages with an id, or to a row of a queue");
    "/troika/history/{vhost}/{name}":
        get(Vhost, replays::history, "The size of a queue's history, and its replays");
    "/troika/history/{vhost}/{name}/messages":
        get(Vhost, replays::peek, "The first settled messages that match; times are those of the settlement");
    "/troika/history/{vhost}/{name}/preview": ask(Vhost, replays::preview, "Counts what a replay would store");
    "/troika/history/{vhost}/{name}/replay": post(Vhost, replays::start, "Starts to store settled messages again");
    "/troika/replays": get(Vhost, replays::list, "The replays that run, and the last ones that have ended");
    "/troika/replays/{vhost}": get(Vhost, replays::list, "The replays of a virtual host");
    "/troika/replays/{vhost}/{number}":
        get(Vhost, replays::show, "A replay with its progress"),
        delete(Vhost, replays::cancel, "Cancels a replay; its copies stay");
    "/troika/scheduled":
        get(Administrator, troika::scheduled, "Scheduled and delayed messages, the earliest first");
    "/troika/scheduled/cancel":
        post(Administrator, troika::cancel_scheduled, "Cancels those that the body selects; all only with all: true");
    "/troika/dead-letters": get(Vhost, troika::dead_letters, "Dead letters by queue, origin and reason");
    "/troika/dead-letters/{vhost}":
        get(Vhost, troika::dead_letters, "The dead letters of a virtual host");
    "/troika/dead-letters/{vhost}/{name}/retry":
        post(Vhost, troika::retry, "Sends dead letters back to their queues, or to another one; 409 if some stay");
    "/troika/control":
        post(Administrator, troika::control, "Executes a request of a troika command") by NodeForAdministrator;
};

impl ApiMethod {
    pub fn name(self) -> &'static str {
        match self {
            ApiMethod::Get => "GET",
            ApiMethod::Put => "PUT",
            ApiMethod::Post => "POST",
            ApiMethod::Delete => "DELETE",
        }
    }
}

impl ApiRoute {
    /// `HEAD` is answered like `GET`, without the body.
    pub fn find(&self, method: &str) -> Option<&ApiOperation> {
        let method = if method == "HEAD" { "GET" } else { method };
        let mut operations = self.operations.iter();
        operations.find(|operation| operation.method.name() == method)
    }

    /// For the header `Allow`.
    pub fn allowed(&self) -> String {
        let has_get = self.find("GET").is_some();
        let head = has_get.then_some("HEAD");
        let own = self
            .operations
            .iter()
            .map(|operation| operation.method.name());
        let names: Vec<_> = head.into_iter().chain(own).chain(["OPTIONS"]).collect();
        names.join(", ")
    }
}
