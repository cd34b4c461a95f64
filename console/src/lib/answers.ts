// Generated from the types of crates/base/api: `TROIKA_RENEW=1 cargo test -p api schema`. Do not edit.

/** The resource that an alarm is about. */
export type AlarmResource = "memory" | "disk";

/** The time during which a node had an alarm. */
export interface AlarmRow {
  began_ms: number;
  /** Null while it lasts. */
  ended_ms: number | null;
  /** The member of a cluster; null on a single node. */
  node: string | null;
  resource: AlarmResource;
}

/** With `drift`, which only a check has, and with `refused`, nothing was changed. With `incomplete`, an object is held or the execution has stopped. */
export type ApplyOutcome = "unchanged" | "drift" | "applied" | "refused" | "incomplete";

/** An import with the notes about its objects. */
export interface ApproximatedImport {
  /** The number of objects that exist as defined, by category. */
  kept: Record<string, number>;
  notes: DefinitionNote[];
}

/** A line of the audit log: who changed what, and when. */
export interface AuditRow {
  action: string;
  address?: string;
  /** The outside backend that has checked the login: `oauth`, `ldap` or `http`. */
  backend?: string;
  /** Lines before this one that are missing in the file. */
  lost?: number;
  /** Messages that were deleted or moved. */
  messages?: number;
  /** The object. */
  name: string;
  /** In a cluster, the node that has written the line. */
  node?: string;
  /** Why the change was refused. */
  refused?: string;
  /** The object exists only as long as a client uses it. */
  temporary?: boolean;
  /** The term of that node. */
  term?: number;
  /** In the format of RFC 3339. */
  time: string;
  user?: string;
  /** What was set. */
  value?: unknown;
  vhost?: string;
  /** The protocol, `HTTP`, `operator` or `broker`. */
  way: string;
}

/** Why a message does not take a binding. */
export type BindingMismatch = "other_key" | "headers" | "not_chosen" | "not_reached";

export interface BindingRow {
  durable: boolean;
  /** It has headers or a selector. */
  filtered: boolean;
  key: string;
  /** Only in an explanation: why the message does not take this binding. */
  reason?: BindingMismatch;
  source: string;
  target: string;
  target_type: BindingTargetKind;
}

export type BindingTargetKind = "queue" | "exchange";

export type BridgeEnd = "source" | "target";

/** Why a bridge does not forward, for programs and translations. */
export interface BridgeFault {
  code: BridgeFaultCode;
  /** `null` if it is not that of one end. */
  end: BridgeEnd | null;
}

export type BridgeFaultCode = "unresolved" | "connection_refused" | "unreachable" | "timed_out" | "tls" | "wrong_protocol" | "login_refused" | "closed" | "message_refused" | "password_missing" | "not_allowed" | "forbidden" | "not_found" | "full" | "other";

export type BridgeKind = "shovel" | "federation-upstream" | "federation-upstream-set" | "network";

/** A shovel, an upstream, a set of upstreams or a network connector. */
export interface BridgeRow {
  /** `null`: an operator on the machine, an import, or the settings. */
  creator: string | null;
  /** With `****` for each password. `null` for a network. */
  definition: unknown;
  /** The same as a code. */
  fault?: BridgeFault;
  /** The sum of its links. */
  forwarded: number;
  /** Only for a shovel with which `troika migrate` fills a queue. */
  intake?: IntakeCounts;
  kind: BridgeKind;
  links: LinkRow[];
  name: string;
  /** Forwarded messages per second. Only in the HTTP API. */
  rate?: number;
  reason: string | null;
  /** The worst state of its links. */
  state: BridgeState;
  unconfirmed: number;
  vhost: string;
}

/** From the best to the worst. */
export type BridgeState = "paused" | "running" | "starting" | "blocked" | "retrying" | "idle" | "stopped";

export interface BrokerList {
  /** Sorted by cluster, name and id. */
  brokers: BrokerRow[];
  /** Empty for a server that registers with none. */
  name_servers: NameServerRow[];
  /** The number of listed brokers that were not asked, because there are too many. */
  omitted: number;
}

/** Whether clients can find a broker through its name servers. */
export type BrokerListing = "listed" | "unlisted" | "refused";

/** A master or a slave. Figures are unknown if it has not told them. */
export interface BrokerRow {
  address: string;
  /** The sum of the lags of all consumer groups. */
  backlog: number | null;
  cluster: string;
  /** The used part of its disk, from 0 to 1. */
  disk_used: number | null;
  /** Why figures are unknown. */
  fault: string | null;
  /** 0 for a master. */
  id: number;
  /** Messages per second that producers send. */
  in_rate: number | null;
  /** The groups with the highest lags, in descending order. */
  lagging_groups: GroupLag[];
  name: string;
  /** Messages per second that consumers receive. */
  out_rate: number | null;
  /** The release of RocketMQ that it reports, such as `5.3.3`. */
  version: string | null;
}

/** The times are unknown if the file cannot be read. */
export interface CertificateExpiry {
  expires: string | null;
  /** In seconds since 1970. */
  expires_s: number | null;
  file: string;
}

/** A certificate, or a file that cannot be read. */
export interface CertificateRow {
  /** Why the file cannot be read. */
  error?: string;
  expires?: string;
  expires_ms?: number;
  file: string;
  issuer?: string;
  /** The setting that names the file. */
  key: "tls.certificate" | "tls.client_ca";
  subject?: string;
  valid_from_ms?: number;
}

/** The result of a change of an object. Most changes have none of these fields. */
export interface ChangeOutcome {
  /** Messages in the queues that were removed from a topic. */
  hidden_messages?: number;
  /** Messages that were deleted. */
  messages?: number;
  /** Queues of a topic in which a group has a new offset. */
  queues?: number;
  /** Those of a deleted queue that no consumer had. */
  ready?: number;
  /** The parts of the change that have no effect or lose messages, in English. */
  warnings?: string[];
}

export interface ChannelConnection {
  name: string;
  peer_host: string;
  peer_port: number;
}

/** How often clients have opened, closed, declared and deleted objects. */
export interface ChurnRates {
  channel_closed: number;
  channel_closed_details?: RateDetails;
  channel_created: number;
  channel_created_details?: RateDetails;
  connection_closed: number;
  connection_closed_details?: RateDetails;
  connection_created: number;
  connection_created_details?: RateDetails;
  queue_created: number;
  queue_created_details?: RateDetails;
  queue_declared: number;
  queue_declared_details?: RateDetails;
  queue_deleted: number;
  queue_deleted_details?: RateDetails;
}

/** What some clients see when another member becomes the leader. */
export type ClientEffect = "amqp_stays" | "remoting_stays" | "others_reconnect" | "amqp_closes_at_some" | "other";

export type ClusterCondition = "removed" | "no_majority" | "pair_waits" | "electing" | "forming" | "one_copy" | "no_spare" | "attention" | "pair_behind" | "pair_attention" | "pair" | "healthy" | "waiting" | "awaits" | "confirms_nothing" | "blocked" | "unanswered" | "alone" | "pair_indirect" | "unknown";

/** Since this node was started. */
export interface ClusterCounters {
  /** The sum of their times from the proposal on, in microseconds. */
  commit_us: number;
  /** Measured commits of this node's leads. */
  commits: number;
  copy_received_bytes: number;
  /** Of files that were copied for new members. */
  copy_sent_bytes: number;
  /** How often it has learned that a member's log is damaged, its own included. */
  damage_reports: number;
  /** Those at which the members were not all equal. */
  digest_mismatches: number;
  /** Digests that it has compared with another member's. */
  digests: number;
  /** In which this node was a candidate. */
  elections: number;
  leader_changes: number;
  /** Of the event loop, in microseconds. It must stay well below the election timeout. */
  longest_turn_us: number;
  /** In both directions, before encryption. */
  relayed_bytes: number;
  /** The clients that this node passes to the leader at present. */
  relayed_connections: number;
}

export interface ClusterOutlook {
  condition: ClusterCondition;
  /** What clients see if another member is made the leader. */
  lead_change: ClientEffect[];
  next_steps: NextStep[];
  votes: VoteCount;
}

/** What a node does in its cluster. A single node is a leader. A standby has no role: it answers no requests. */
export type ClusterRole = "follower" | "leader" | "candidate" | "waiting" | "removed";

export interface ClusterStatus {
  /** What an operator must see to, as sentences. Those of a member are in its row. */
  alarms: string[];
  applied_index: number;
  /** No leader is elected, because the witness or a damaged log knows of entries that the connected members lack. */
  awaits_newer_log: boolean;
  /** In hexadecimal. `null` until this node is a member. */
  cluster_id: string | null;
  commit_index: number;
  /** The files that members send to new nodes at this moment. */
  copies: CopyRow[];
  counters: ClusterCounters;
  election_timeout_ms: number;
  /** This node is a witness: `last_index` is the last entry that it was told of, and it applies none. */
  is_witness: boolean;
  /** The most bytes of log that this node keeps for members that lag. One that lags more needs a new copy. */
  kept_log_bytes: number;
  /** Of the last entry in this node's log. */
  last_index: number;
  leader: string | null;
  /** The last ones that this node has seen, the oldest first. */
  leader_changes: LeaderChangeRow[];
  /** On a follower: those that only the leader has. */
  leaders_alarms: string[];
  /** The one in effect. Programs without it cannot run a member. 0 until this node is a member. */
  machine_version: number;
  /** With this node. */
  members: MemberRow[];
  /** The leader's name, if a follower has `members`, `leader_changes` and `next_failure` from it. Links and clocks are then as the leader sees them. */
  members_seen_by?: string;
  /** Of the node that answers. */
  name: string;
  /** What would happen if one more node failed: [`ClusterStatus::assess_next_failure`]. */
  next_failure: string;
  /** The nodes in `cluster.nodes` that are no members and get no copy: they have never joined, or were forgotten. */
  not_joined: string[];
  outlook: ClusterOutlook;
  /** `null` unless the voters are this node and one other with data. */
  pair: PairRow | null;
  /** What this node waits for, or how far its copy is. `null` while it simply leads or follows. */
  progress: string | null;
  /** The leader has an alarm, or the voters without one are no majority. `alarms` says so, too. */
  publishers_blocked: boolean;
  /** The witness stands in for a member with data, so confirms have one copy less. `alarms` says so, too. */
  relies_on_witness: boolean;
  role: ClusterRole;
  /** This node confirms without the other one of its pair, or as the only voter without its learners or slaves. `alarms` says so, too. */
  serves_alone: boolean;
  term: number;
  /** Why the newest machine version of the members' programs is not in effect, as sentences. */
  upgrade_waits_for: string[];
}

export type ComponentValue = Record<string, number> | PolicyRule | unknown;

export interface ConnectionRow {
  acknowledged: number;
  address: string;
  /** The outside backend that has checked the login: `oauth`, `ldap` or `http`. */
  backend: string | null;
  channels: number;
  client: string;
  confirmed: number;
  consumers: number;
  /** Of AMQP 1.0, like `sessions` and `links`. */
  container_id: string | null;
  delivered: number;
  dropped: number;
  /** How requests name the connection. */
  id: string;
  links: number;
  local_address: string;
  /** Only of MQTT. */
  mqtt?: MqttConnectionFields;
  /** The member of the cluster that the client has dialled. */
  node: string | null;
  /** That member serves the connection itself, so it stays open when another one fails. */
  outlasts_elections: boolean;
  protocol: string;
  published: number;
  published_bytes: number;
  received_bytes: number;
  redelivered: number;
  returned: number;
  /** Since it was opened. */
  seconds: number;
  sent_bytes: number;
  sessions: number;
  /** `opening`, `running`, `blocked` or `closing`. */
  state: string;
  /** The version of TLS. */
  tls: string | null;
  user: string;
  vhost: string | null;
}

/** Who is logged in at the console. */
export interface ConsoleLogin {
  /** Changes need it in the header `X-Troika-Token`. */
  token?: string;
  /** `null` if nobody is. */
  user: ConsoleUser | null;
}

/** The end of a single sign-on. */
export interface ConsoleLogout {
  /** The provider's page that ends the session there. */
  url: string;
}

/** The page sends the browser to `url`, and keeps the rest until it returns. */
export interface ConsoleSignOnStart {
  nonce: string;
  state: string;
  url: string;
  verifier: string;
}

/** How one can log in at the console. */
export interface ConsoleSignOns {
  passwords: boolean;
  /** The label of each single sign-on. */
  providers: string[];
}

export interface ConsoleUser {
  name: string;
  tags: string[];
}

export interface ConsumedQueue {
  name: string;
  vhost: string;
}

export interface ConsumerChannel {
  connection_name: string;
  name: string;
  node: string;
  number: number;
  peer_host: string;
  peer_port: number;
  user: string;
}

/** A consumer of queues, or a member of a group. A member acknowledges nothing: its group has a lag instead. */
export interface ConsumerRow {
  acknowledged: number | null;
  acknowledges: boolean | null;
  channel: number | null;
  client: string;
  /** The id of the connection. */
  connection: string;
  delivered: number | null;
  group: string | null;
  /** Only of a member of a RocketMQ group. */
  member?: GroupMemberFields;
  name: string;
  prefetch: number | null;
  protocol: string;
  /** For a member, the topics of its group. */
  queues: string[];
  redelivered: number | null;
  /** Of a JMS consumer. */
  selector?: string;
  unacknowledged: number | null;
}

/** A copy of a member's files for a node that joins. */
export interface CopyRow {
  from: string;
  /** With those that the node had from an earlier attempt. */
  sent_bytes: number;
  to: string;
  total_bytes: number;
}

/** The messages that a move, a retry or a deletion would meet. */
export interface CountedMessages {
  /** In a selection, it leaves out all messages that have arrived since this count. */
  as_of: string;
  /** If not, the time was up, and more may match. */
  complete: boolean;
  /** With those that a consumer holds. */
  messages: number;
}

/** The losses of one node that no operator has acknowledged. */
export interface DamageSummary {
  /** The paths of the first files with damaged bytes. */
  files: string[];
  /** The sum of all queues. */
  messages: number;
  /** The causes, and losses other than messages. In English. */
  notes: string[];
  queues: DamagedQueueRow[];
}

export interface DamagedQueueRow {
  messages: number;
  /** Of a queue, stream or topic. Empty if it is not known. */
  name: string;
  /** Empty for messages that are in no queue, such as delayed ones. */
  vhost: string;
}

/** With RabbitMQ's names. */
export type DeadLetterReason = "expired" | "rejected" | "maxlen" | "delivery_limit";

/** The dead letters in a queue or topic with the same origin and reason. */
export interface DeadLetterRow {
  /** A queue, or a group of RocketMQ. */
  dead_lettered_in: string;
  /** The queue has messages that were not examined. */
  has_more: boolean;
  /** `queue` or `topic`. */
  kind: "queue" | "topic";
  messages: number;
  newest_ms: number | null;
  oldest_ms: number | null;
  queue: string;
  reason: DeadLetterReason;
  vhost: string;
}

/** How often a message was dead-lettered in one queue for one reason. */
export interface DeathRow {
  /** What the consumer said. */
  cause: string | null;
  count: number;
  /** Where the message had been sent before the first time. */
  exchange: string;
  first_ms: number;
  queue: string;
  reason: DeadLetterReason;
  routing_keys: string[];
}

/** What an import does with an object, unless it exists as defined already. */
export interface DefinitionNote {
  /** The field of the definitions that has the object, such as `queues`; `definitions` for the document itself. */
  category: string;
  /** A queue, exchange or topic of this name exists with other values, and stays as it is. */
  differs?: boolean;
  /** The old and new values of a changed object. */
  fields?: FieldChange[];
  /** RabbitMQ's import would use what is left out, and an application could tell. */
  is_noticed?: boolean;
  name: string;
  outcome: DefinitionOutcome;
  /** Why it is approximated or refused. */
  reason?: string;
  vhost: string | null;
}

/** Only a preview names the objects that are created or changed. */
export type DefinitionOutcome = "created" | "changed" | "refused" | "approximated";

/** What differs between definitions and the server. */
export interface DefinitionsPlan {
  /** Why the execution has stopped. */
  failure?: string;
  outcome: ApplyOutcome;
  /** The changes are in the order of their execution. */
  steps: PlanStep[];
}

/** Anything that messages are sent to or read from. It has only the fields of its kind. */
export interface DestinationRow {
  consumers?: number;
  /** Messages per second. */
  in_rate?: number;
  /** `queue`, `stream`, `subscription`, `exchange`, `topic` or `group`. */
  kind: "queue" | "stream" | "subscription" | "exchange" | "topic" | "group";
  lag?: number;
  messages?: number;
  messages_ready?: number;
  messages_unacknowledged?: number;
  name: string;
  /** How long the oldest waiting message of a queue, subscription or group has waited. */
  oldest_age_seconds?: number;
  out_rate?: number;
  partitions?: number;
  /** Only for queues, streams, subscriptions and groups. */
  paused?: boolean;
  policy?: string | null;
  protocol?: string;
  topics?: string[];
  type?: string;
  vhost: string;
}

export interface Diagnosis {
  /** Users who have their default password. They do not change the status. */
  default_passwords: string[];
  /** The most harmful is the first. */
  findings: Finding[];
  /** The last memory and disk alarms of the nodes that answer, the latest first. A restart forgets those of a node. */
  last_alarms: AlarmRow[];
  /** The limits that clients have met in the last hour, the latest first. They do not change the status. */
  limits_met: MetLimitRow[];
  /** The members whose limits are missing from `limits_met`. */
  limits_unknown?: SilentMember[];
  /** Whether one of `rocketmq.name_servers` lists this broker. Absent without them, and without a leader. */
  listing?: BrokerListing;
  /** Queues and groups that are left out. */
  more_findings: number;
  status: DiagnosisStatus;
  /** What `access.trust` admits, in English. Absent if nothing is trusted. */
  trust?: string;
}

export type DiagnosisStatus = "ok" | "warning" | "critical";

/** How the state of a member compares with that of the others. */
export type DigestState = "equal" | "unknown" | "differs" | "disputed";

export interface DiskOwner {
  /** An estimate. A message that several owners share is stored once, but counts for each. */
  bytes: number;
  kind: DiskOwnerKind;
  name: string | null;
  /** Null, like the name, for the kinds that are totals of the server. */
  vhost: string | null;
}

export type DiskOwnerKind = "queue" | "subscription" | "stream" | "topic" | "history" | "scheduled" | "retained" | "transactions" | "other";

/** What frees a large part of a disk. */
export type DiskRemedy = "consume" | "limit_streams" | "limit_topics" | "await_forced_cleaning" | "limit_histories" | "cancel_scheduled" | "delete_retained" | "end_transactions" | "await_member" | "await_compaction" | "add_space";

export interface DiskReport {
  /** The node that was asked is the first. */
  nodes: NodeDisk[];
  /** The ten largest, as the node that was asked has stored them. */
  owners: DiskOwner[];
  /** The ten largest, and those that have reached their limit. */
  vhosts: VhostDisk[];
}

export type DiskState = "ok" | "nearly_full" | "alarm";

/** The file system with a node's data directory. */
export interface DiskStatus {
  /** The disk alarm is raised with less free space. */
  alarm_free_bytes: number;
  /** The garbage that is due for compaction. */
  debt_bytes: number;
  /** Publishers are slowed while the debt is near this limit, or above it. */
  debt_bytes_max: number;
  free_bytes: number;
  /** Removed messages whose space is not yet freed. */
  garbage_bytes: number;
  /** Index pages, the key index and checkpoints. */
  index_bytes: number;
  /** Log that a lagging member, a copy or a backup still needs. */
  kept_bytes: number;
  /** Within the last seconds, a consumer has waited for reads from the disk. */
  limits_consumers: boolean;
  /** Within the last seconds, the log has waited for the disk nearly all the time. */
  limits_publishers: boolean;
  /** Messages that wait or are retained. */
  live_bytes: number;
  /** Everything else: files of other programs, and spilled messages of non-durable queues. */
  other_bytes: number;
  /** Allocated in advance, so that consumers and compaction can work on a full disk. */
  reserve_bytes: number;
  slows_publishers: boolean;
  state: DiskState;
  total_bytes: number;
  /** The state is `nearly_full` with less free space. */
  warning_free_bytes: number;
}

export interface DisplacedPolicies {
  exchanges: DisplacedPolicy[];
  queues: DisplacedPolicy[];
}

/** Another policy, and the objects for which nothing of it would stay in effect. */
export interface DisplacedPolicy {
  objects: PreviewedNames;
  policy: string;
}

/** What queues have above new limits. */
export interface ExcessMessages {
  /** Those that become dead letters. */
  dead_lettered: number;
  /** They are dropped at once. */
  messages: number;
  /** The number of streams that would delete old messages earlier. */
  shortened_streams: number;
  /** Dead letters that wait for their targets, and would not be kept any longer. */
  waiting_dead_letters: number;
}

export type ExchangeArrival = "publish" | "binding" | "alternate";

export interface ExchangeStats {
  publish_in: number;
  publish_in_details?: RateDetails;
}

/** The queue where the request expects the message. */
export interface ExpectedQueue {
  /** Those to the queue, if the message takes none of them. */
  bindings: BindingRow[];
  is_reached: boolean;
  queue: string;
}

/** A listener whose certificate expires soon. */
export interface ExpiringListener {
  certfile: string;
  /** `null` if the file cannot be read. */
  certfile_expires_on: string | null;
  interface: string;
  node: string;
  port: number;
  protocol: string;
}

/** Unused queues that would be deleted with their messages, because they get a shorter idle limit. */
export interface ExpiringQueues {
  /** When the first of them would be deleted, if it stays unused. */
  after_ms: number | null;
  messages: number;
  queues: PreviewedNames;
}

/** A message that was not sent yet. */
export interface ExplainRequest {
  /** The size of the body. */
  body_bytes?: number;
  /** An exchange or a RocketMQ topic. `queue://NAME` and `topic://NAME` are those of JMS; the first is also the default exchange with this key. `mqtt://TOPIC` is a topic of MQTT. */
  destination: string;
  /** The queue where the message is expected. */
  expected?: string | null;
  headers?: Record<string, unknown>;
  /** The routing key, or RocketMQ's tag. */
  key?: string;
  /** A JMS selector of a consumer, to test whether it matches. */
  selector?: string | null;
  /** The sender, to check its permissions. */
  user?: string | null;
  vhost?: string;
}

/** An exchange that the message reaches. */
export interface ExplainedExchange {
  /** The exchange that gets the message because no binding matches. */
  alternate: string | null;
  bindings: number;
  /** The exchange before this one. */
  from: string | null;
  /** It holds the message for this time first. */
  hold_ms: number | null;
  /** It had the same message before, and drops it. */
  is_duplicate: boolean;
  /** The first bindings that match, and the first ones that do not. */
  matching: BindingRow[];
  matching_count: number;
  name: string;
  others: BindingRow[];
  reached_by: ExchangeArrival;
  type: string;
}

export interface ExplainedGroup {
  /** What it subscribes to. */
  expression: string;
  members: number;
  name: string;
  receives: boolean;
}

/** A queue that the message reaches. */
export interface ExplainedQueue {
  consumers: number;
  /** The message waits in the queue, or a consumer gets it. */
  is_accepted: boolean;
  name: string;
  /** The worst is the first. */
  notes: ExplanationNote[];
  ready: number;
}

/** A RocketMQ topic that the message reaches. */
export interface ExplainedTopic {
  /** The connected groups that read it. */
  groups: ExplainedGroup[];
  name: string;
}

export interface Explanation {
  exchanges: ExplainedExchange[];
  expected: ExpectedQueue | null;
  queue_count: number;
  /** The first ones of `queue_count`. */
  queues: ExplainedQueue[];
  /** What would refuse the message before it is routed. */
  refused: ExplanationNote[];
  /** Whether the selector of the request matches the message. */
  selector_matches: boolean | null;
  topics: ExplainedTopic[];
}

export interface ExplanationNote {
  /** For programs and translations. */
  code: string;
  /** In English. */
  text: string;
}

export interface ExportedBinding {
  arguments: Record<string, unknown>;
  destination: string;
  destination_type: BindingTargetKind;
  routing_key: string;
  source: string;
  vhost?: string;
}

export interface ExportedConsumeMode {
  group: string;
  /** RocketMQ's `popShareQueueNum`. */
  pop_shares: number;
  topic: string;
  vhost?: string;
}

export interface ExportedExchange {
  arguments: Record<string, unknown>;
  auto_delete: boolean;
  durable: boolean;
  internal: boolean;
  name: string;
  type: string;
  vhost?: string;
}

export interface ExportedForbiddenTopic {
  group: string;
  topic: string;
  vhost?: string;
}

export interface ExportedGroup {
  /** RocketMQ's settings. */
  config: Record<string, unknown>;
  name: string;
  vhost?: string;
}

export interface ExportedKeyValue {
  key: string;
  namespace: string;
  value: string;
}

/** A policy without its names. */
export interface ExportedPolicy {
  "apply-to": string;
  definition: Record<string, unknown>;
  name: string;
  pattern: string;
  priority: number;
  vhost?: string;
}

export interface ExportedQueue {
  arguments: Record<string, unknown>;
  auto_delete: boolean;
  durable: boolean;
  name: string;
  type: string;
  vhost?: string;
}

export interface ExportedTopic {
  /** RocketMQ's settings in each of `broker.groups`; null where a group lacks the topic. */
  broker_groups: (Record<string, unknown> | null)[];
  name: string;
  vhost?: string;
}

export interface ExportedVhost {
  limits: Record<string, number>;
  metadata: VhostMetadata;
  name: string;
}

export type FailureEffect = "stops" | "election" | "one_copy" | "nothing" | "blocks" | "take_over" | "reconnect" | "other";

/** A value that is not set is null, and a secret is `****`. */
export interface FieldChange {
  /** Such as `arguments.x-message-ttl`. */
  field: string;
  new: unknown;
  old: unknown;
}

/** It has only the fields that its code needs. */
export interface Finding {
  /** How its body begins, if that is text. Only for a user who may read from the queue. */
  body?: string;
  /** Of the bridge that `target` names, like `fault`. */
  bridge_kind?: BridgeKind;
  code: FindingCode;
  /** The command that frees it. */
  command?: string;
  /** The exchange that drops messages. The default exchange has an empty name. */
  exchange?: string;
  fault?: BridgeFault;
  free_bytes?: number | null;
  group?: string;
  limit_bytes?: number | null;
  /** The id that the sender gave that message, or else its place in the queue. Only for a user who may read from the queue. A long one is cut. */
  message_id?: string;
  messages?: number;
  /** What an operator can do in the present state. */
  next_steps?: NextStep[];
  /** When the oldest waiting message arrived. */
  oldest_ms?: number | null;
  /** Whose messages take the most space on a disk, or in memory. */
  owners?: DiskOwner[];
  path?: string;
  queue?: string;
  /** How many queues send their dead letters to `target`. */
  queues?: number;
  reason?: string;
  /** What frees that disk, the best first. */
  remedies?: DiskRemedy[];
  /** Of one of the latest dropped messages. Only for a user who may read from the exchange. */
  routing_key?: string;
  /** The first selectors of the queue's consumers. Long ones are cut. */
  selectors?: string[];
  /** When the condition began. */
  since_ms?: number | null;
  /** A table that all users share. */
  table?: string;
  target?: string;
  /** In English. */
  text: string;
  /** How often a message has returned to its queue. */
  times?: number;
  used_bytes?: number | null;
  /** Who holds most of it. */
  user?: string;
  vhost?: string;
}

export type FindingCode = "memory_alarm" | "disk_alarm" | "disk_nearly_full" | "disk_stalled" | "publishers_slowed" | "vhost_full" | "backlog_blocks" | "suspended" | "port_taken" | "frontend_panic" | "certificate_broken" | "certificate_expires" | "group_without_members" | "group_falls_behind" | "full_drops" | "full_refuses" | "dead_letters" | "dead_letters_lost" | "dead_letters_wait" | "never_acknowledged" | "nothing_acknowledged" | "slow_consumers" | "no_consumer" | "no_selector_matches" | "no_dead_letter_target" | "no_dead_letter_binding" | "dead_letters_not_durable" | "no_leader" | "cluster_at_risk" | "member_absent" | "member_lags" | "member_alarm" | "name_server_fault" | "bridge_fails" | "login_backend_down" | "login_backend_slow" | "table_nearly_full" | "jobs_paused" | "restore_unfinished" | "short_cookie" | "held" | "data_on_no_volume" | "data_unused" | "log_damaged" | "unroutable_dropped" | "redelivery_loop" | "dead_letter_loop" | "paused" | "delivery_rate_reached" | "damage_reported" | "unread_removed" | "other";

export interface FlowEdge {
  from: string;
  /** The way to an alternate exchange, for the messages that match no binding. */
  is_alternate: boolean;
  /** The way of dead letters. */
  is_dead_letter: boolean;
  /** The first keys of its bindings. */
  keys: string[];
  /** `null` if it is not counted. */
  rate: number | null;
  to: string;
}

/** It has the busiest objects, and one node for each family of the others. */
export interface FlowGraph {
  edges: FlowEdge[];
  /** The rates of publishers come from a sample of their messages. */
  is_estimate: boolean;
  /** Publishers are found only while somebody asks. The next answer has them. */
  is_measuring: boolean;
  /** The quietest edges, which are left out. */
  more_edges: number;
  nodes: FlowNode[];
}

export interface FlowNode {
  /** The messages of a queue, or the lag of a group. */
  backlog: number | null;
  /** Of a bridge, like `state`. */
  bridge_kind: BridgeKind | null;
  /** 0: where messages come from. 1: exchanges and topics. 2: queues and groups. 3: where they go. */
  column: number;
  /** Of a node of clients. */
  connections: number | null;
  /** The type of an exchange or queue, the protocol of a client or topic, or the peer of a bridge. */
  detail: string | null;
  /** The number of objects that it stands for, if it is folded. */
  folded: number | null;
  /** For edges, and for the parameter `focus`. */
  id: string;
  kind: FlowNodeKind;
  /** Ends with `*` for clients with numbered names. Empty for the clients that the user may not see, or that have left. For a folded node, how its names begin; empty for the rest of a column. */
  name: string;
  /** Published or forwarded messages; for a consumer, delivered ones. */
  rate: number;
  state: BridgeState | null;
}

export type FlowNodeKind = "publisher" | "exchange" | "topic" | "queue" | "stream" | "subscription" | "group" | "consumer" | "bridge";

/** Sums over the groups of a RocketMQ topic, or over the topics of a group. */
export interface FlowRates {
  delivered_details: RateDetails;
  lag_details: RateDetails;
  published_details: RateDetails;
}

/** The answer to a search, for the HTTP API. */
export interface FoundMessages {
  /** `false` if more may match. */
  complete: boolean;
  examined: number;
  messages: MessageRow[];
}

/** Who has a message that was found. */
export type FoundState = "ready" | "settled" | "delivered" | "returning" | "waiting_dead_letter" | "delayed";

export interface FoundTimelines {
  /** `false` if more may match. */
  complete: boolean;
  /** Why the timeline of a message may be missing. */
  gaps: TimelineGap[];
  /** The newest ones, the oldest of them first. */
  timelines: TimelineRow[];
}

export interface GroupConsumption {
  consumed: boolean;
  group: string;
  topic: string;
}

export interface GroupFields {
  retries?: number | null;
}

export interface GroupLag {
  lag: number;
  name: string;
}

export interface GroupMemberFields {
  /** Each member of its group reads all messages. */
  broadcasting: boolean;
  /** As the HTTP API names its connection. */
  connection_name: string;
  language: string;
  /** Those of its group: the newest that a member has announced for each topic. */
  subscriptions: MemberSubscription[];
  version: string | null;
}

/** How far a group has read one queue of a topic. */
export interface GroupQueueRow {
  broker: string;
  /** The offset that the next message gets. */
  broker_offset: number;
  /** Unknown until the group commits one. */
  consumer_offset: number | null;
  /** The part of the lag that POP consumers have taken and not acknowledged. */
  in_flight: number;
  /** Without an offset, all messages of the queue, once the group has an offset in the topic. */
  lag: number | null;
  /** The client id of the connected member that has last pulled the queue. */
  member: string | null;
  queue: number;
  topic: string;
}

export interface GroupReset {
  /** In the HTTP API, the path names it and the virtual host. */
  group?: string;
  start: GroupStart;
  topic: string;
  vhost?: string;
}

/** A consumer group of RocketMQ. */
export interface GroupRow {
  /** Messages that it has not consumed. Unknown if it has never consumed. */
  lag: number | null;
  /** Those that are connected. */
  members: number;
  name: string;
  /** How long the oldest message has waited that it has neither consumed nor taken by POP. `null` if there is none. */
  oldest_age_seconds: number | null;
  /** An operator holds its deliveries back. */
  paused: boolean;
  retries: number | null;
  topics: string[];
  /** Only in the lists of the HTTP API. */
  vhost?: string;
}

/** The message with which a group goes on. */
export type GroupStart = "first" | "next" | {
  time: number;
};

/** The result of a health check. Each check has only its own details. */
export interface HealthCheck {
  alarms?: RabbitAlarm[];
  connections?: number;
  expired?: ExpiringListener[];
  /** Of connections. */
  limit?: number;
  missing?: MissingListeners;
  /** The wanted port, which is open. */
  port?: number;
  /** Those that are open. */
  ports?: number[];
  /** Those that are served. */
  protocols?: string[];
  reason?: string;
  status: HealthStatus;
}

export type HealthStatus = "ok" | "failed";

export interface HeldMemory {
  bytes: number;
  name: string;
}

/** Why a queue keeps no history. */
export type HistoryAbsence = "not_configured" | "not_durable" | "stream";

/** Bridges, registrations, timers and expiry wait for `troika hold release`. */
export interface HoldStatus {
  /** The time of the restore. */
  since_ms: number;
}

export interface HoldingConnection {
  /** Empty if a follower has the connection, and the leader has not told its address. */
  address: string;
  bytes: number;
  /** As in the list of connections. */
  id: string;
  protocol: string;
  user: string;
  vhost: string | null;
}

/** An exchange that holds a message before it routes it. */
export interface HoldingExchange {
  exchange: string;
  ms: number;
}

/** A listener of the management API. */
export interface HttpContext {
  description: string;
  ip: string;
  node: string;
  path: string;
  port: string;
}

/** What an import would do. */
export interface ImportPreview {
  /** The number of objects by outcome, with those that are not listed. */
  counts: Record<string, number>;
  /** The number of objects that would exist as defined, by category. */
  kept: Record<string, number>;
  /** Those that need attention come first. */
  objects: DefinitionNote[];
}

/** The messages of a queue since its migration began. They are counted in the log, so they survive a restart. */
export interface IntakeCounts {
  consumed: number;
  /** In the queue when it was deleted. */
  deleted: number;
  /** Removed one by one, or damaged. */
  discarded: number;
  /** Also those that a length limit has dropped. */
  expired: number;
  /** At any time since the migration began. */
  had_consumers_at_source: boolean;
  has_consumers_at_source: boolean;
  /** Only for a queue whose messages cross in both directions, like the next two. */
  has_consumers_here: boolean;
  /** Whether the queue survives a restart. `null` if it does not exist. */
  is_logged: boolean | null;
  /** As the shovel has counted them. */
  moved: number;
  /** Moved by an earlier release, which kept no other count. */
  moved_before: number;
  purged: number;
  rejected: number;
  /** Sent to consumers at the source. They also count as consumed. */
  returned: number;
  /** Sent elsewhere by a consumer or an operator. */
  transferred: number;
  /** Ready or unacknowledged. */
  waiting: number;
  /** In the queue when the counts began. */
  waiting_before: number;
}

export interface JmsField {
  name: string;
  /** Java's name, such as `long`; or `time`, for milliseconds since 1970. */
  type: string;
  /** As text, so that numbers stay exact. Bytes are hexadecimal. */
  value: string;
}

/** A message as a JMS client sees it. */
export interface JmsView {
  /** Such as `TextMessage`. */
  class: string;
  /** The first entries of a map or a stream. Those of a stream are named by their number, from 1 on. */
  entries: JmsField[];
  /** Of the whole body. Unknown for other classes. */
  entry_count: number | null;
  /** Those that are set, such as `JMSCorrelationID`. */
  headers: JmsField[];
  properties: JmsField[];
}

/** Why a member lags. */
export type LagCode = "disconnected" | "disk_full" | "below_floor" | "disk_stalled" | "link_stalled" | "too_slow" | "catching_up" | "applying" | "other";

/** The last backup that was completed and verified. In a cluster, that of any member. */
export interface LastBackup {
  age_seconds: number;
  /** In milliseconds since 1970. */
  completed_ms: number;
}

export interface LeaderChangeRow {
  /** `null`: from then on there was none. */
  leader: string | null;
  reason: string;
  /** The same as a word, such as `leader_silent` or `requested`. */
  reason_code: string;
  seconds_ago: number;
  term: number;
}

export interface LinkEndReport {
  /** Of an AMQP 1.0 end. */
  address: string | null;
  consumer_tag: string | null;
  exchange: string | null;
  protocol: string;
  queue: string | null;
  routing_key: string | null;
  topic: string | null;
  /** Without user and password. `null`: this broker. */
  uri: string | null;
}

/** Counters begin when the link is defined, or with the lead. */
export interface LinkRow {
  /** Messages that wait at the source, if it is known. */
  backlog: number | null;
  duplicates: number;
  /** The same as a code. */
  fault?: BridgeFault;
  /** Messages that the target has confirmed. */
  forwarded: number;
  forwarded_bytes: number;
  /** Stays the same across reconnects and restarts. */
  id: string;
  /** `shovel`, `federated-exchange`, `federated-queue` or `network`. */
  kind: string;
  /** The federated exchange or queue, or the peer of a network. Empty for a shovel. */
  name: string;
  next_attempt_ms: number | null;
  /** When the oldest of them was taken. */
  oldest_unconfirmed_ms: number | null;
  /** Forwarded messages per second. Only in the HTTP API. */
  rate?: number;
  reason: string | null;
  reconnects: number;
  /** The message that the target refuses, and that a skip would reject. */
  refused_message: string | null;
  /** Messages until a shovel deletes itself. */
  remaining: number | null;
  since_ms: number;
  source: LinkEndReport;
  state: BridgeState;
  target: LinkEndReport;
  /** Messages that are taken, but not confirmed. */
  unconfirmed: number;
  unroutable: number;
}

export interface ListenerStatus {
  address: string;
  is_open: boolean;
  /** Its key in the section `[listeners]`. */
  name: string;
  port: number;
  /** `activemq` or `rabbitmq`, if it serves STOMP. */
  stomp_dialect?: string;
}

/** Lines of the log, for the HTTP API. */
export interface LogExcerpt {
  lines: string[];
  /** The number of the next line. */
  next: number;
}

/** The two parts of the header `Authorization`. */
export interface LoginToken {
  type: string;
  value: string;
}

export interface LongestQueues {
  longest: QueueRow[];
  vhost: string;
}

export type MemberAction = "lead" | "replace" | "forget" | "other";

export interface MemberOutlook {
  /** Those that can work now. */
  actions: MemberAction[];
  /** It lags, and will not catch up by itself. */
  falls_behind: boolean;
  has_wrong_clock: boolean;
  /** `null` if it has failed, or the cluster has. */
  if_it_fails: FailureEffect | null;
  needs_attention: boolean;
}

export interface MemberRow {
  /** `memory`, `disk`, `suspended`, `stopped`, `damage` or `damaged_end`. */
  alarms: string[];
  /** Its `[amqp]` or `[interceptors]` differ, so its AMQP clients end with this leader. Only the leader knows. */
  amqp_settings_differ: boolean;
  /** How far its clock is ahead of that of the node that answers. */
  clock_offset_ms: number | null;
  digest: DigestState;
  /** Whether the shared settings in its file are not those in effect. */
  file_differs: boolean | null;
  /** Whether it is a learner at another site than the voters. */
  is_at_other_site: boolean;
  /** Whether the node that answers has a link to it, or is this member. */
  is_connected: boolean;
  is_leader: boolean;
  /** A new member gets its vote when it has caught up, unless it is a learner. */
  is_voter: boolean;
  kind: MemberRowKind;
  /** About their size. */
  lag_bytes: number | null;
  lag_code: LagCode | null;
  /** Entries of the leader's log that it has not synced. */
  lag_entries: number | null;
  /** For how long the first of them has been committed, counted at most from the start of the node that answers. */
  lag_ms: number | null;
  /** Why it lags, or why it is not connected. */
  lag_reason: string | null;
  /** The newest one that its program has. */
  machine_version: number | null;
  name: string;
  /** The index of the entry that added it. A member that replaces another has the same name and a new number. */
  number: number;
  outlook: MemberOutlook;
  /** The clients that it passes to the leader. Only the leader counts them. */
  relayed_connections: number;
  /** For how long it has not been heard, while it is not connected. `null` if it never was. */
  silent_ms: number | null;
  /** 1 for the site of the first voters, 2 for that of the first learners, and `null` for a witness. */
  site: number | null;
  /** Of its program, when it was last heard. */
  version: string | null;
}

export type MemberRowKind = "data" | "learner" | "witness";

export type MemberSilence = "no_answer" | "older_release" | "not_asked";

export interface MemberSubscription {
  /** Tags separated by `||`, or a condition. `*` is all messages. */
  filter: string;
  /** The filter is a condition in SQL92. */
  sql: boolean;
  topic: string;
}

/** The parts that RabbitMQ tells apart. All memory of this process is in `other_system`. */
export interface MemoryBreakdown {
  allocated_unused: number;
  atom: number;
  binary: number;
  code: number;
  connection_channels: number;
  connection_other: number;
  connection_readers: number;
  connection_writers: number;
  metadata_store: number;
  metadata_store_ets: number;
  metrics: number;
  mgmt_db: number;
  mnesia: number;
  msg_index: number;
  other_ets: number;
  other_proc: number;
  other_system: number;
  plugins: number;
  queue_procs: number;
  quorum_ets: number;
  quorum_queue_dlx_procs: number;
  quorum_queue_procs: number;
  reserved_unallocated: number;
  strategy: string;
  stream_queue_coordinator_procs: number;
  stream_queue_procs: number;
  stream_queue_replica_reader_procs: number;
  total: MemoryTotal;
}

/** In a cluster, the holders at the top are those of the leader. Without its answer, they are those of the node that was asked. */
export interface MemoryOfNodes {
  /** The memory alarm of this node, while it is raised. */
  alarm?: Finding;
  connections: HoldingConnection[];
  /** Named `connections`, `uploads`, `output`, `consumers`, `stored` and `messages`. Messages have no holder. */
  kinds: HeldMemory[];
  limit_bytes: number | null;
  /** The members that have answered, beginning with the one whose holders are at the top. Empty on a single node. */
  nodes: NodeMemory[];
  /** The measured size of the process. */
  process_bytes: number | null;
  /** The non-durable queues. Their sizes include the messages that are spilled to disk. */
  queues: DiskOwner[];
  /** The other members. */
  silent_nodes: SilentMember[];
  /** The empty name has what belongs to no known user. */
  users: HeldMemory[];
  vhosts: HeldMemory[];
}

export type MemoryTotal = number | {
  allocated: number;
  erlang: number;
  rss: number;
};

/** Messages per second of all protocols, between the last two samples. */
export interface MessageRates {
  delivered: number;
  published: number;
  redelivered: number;
  /** Those that reached no queue, and were dropped or returned. */
  unroutable: number;
}

/** A message of any protocol as an AMQP client sees it. */
export interface MessageRow {
  at_ms?: number;
  /** Failed attempts to process it. */
  attempts?: number;
  client?: string;
  /** The id of the connection to which it was delivered. */
  connection?: string;
  connection_name?: string;
  /** The last time is the first. */
  dead_lettered: DeathRow[];
  delayed_until_ms?: number;
  /** What has happened to a passing message. */
  event?: PassageEvent;
  exchange: string;
  held_until_ms?: number | null;
  /** Its place in its queue or topic. A passing message has none. */
  id: string | null;
  /** Only of a message that a JMS or STOMP client has sent. */
  jms?: JmsView;
  /** Only of a message that an MQTT client has sent. */
  mqtt?: MqttMessageFields;
  /** The beginning of the body. */
  payload: string;
  /** The size of the whole body. */
  payload_bytes: number;
  payload_encoding: PayloadEncoding;
  /** Those that it has, with the `headers`. */
  properties: RabbitProperties;
  protocol: string | null;
  /** Where it was found. */
  queue?: string;
  /** Where a passing message was stored, or from where it was delivered. */
  queues?: string[];
  received_ms: number;
  redelivered?: boolean;
  /** Only of a message that a RocketMQ client has sent, or that is in a RocketMQ topic. */
  rocketmq?: RocketmqFields;
  routing_key: string;
  /** Of a message that ActiveMQ's scheduler holds. */
  schedule?: ScheduleRow;
  /** Of a message in the history of its queue. */
  settlement?: MessageSettlement;
  state?: FoundState;
  topic?: string;
  topics?: string[];
  /** Of a message that was found or is passing. */
  vhost?: string | null;
}

/** Messages that match all given fields. Without any, all messages. */
export interface MessageSelection {
  /** Only messages behind the one with this id in its row. */
  after?: string | null;
  /** A text in the body, or the id or a key of the message. */
  anywhere?: string | null;
  /** Only messages that the queue or topic had at the count that has returned this text. */
  as_of?: string | null;
  /** The queue in which the message was dead-lettered last. */
  dead_lettered_in?: string | null;
  /** Only messages that were dead-lettered. RocketMQ's dead letters are all messages of a topic, and do not match. */
  dead_letters?: boolean;
  /** The exchange or topic to which the message was sent. */
  exchange?: string | null;
  /** The id that the sender gave the message, or the one in its row. */
  id?: string | null;
  /** A routing key, one of RocketMQ's keys, or a correlation id. */
  key?: string | null;
  /** Why the message was dead-lettered last. */
  reason?: DeadLetterReason | null;
  /** Only the messages with these ids in their rows. */
  rows?: string[] | null;
  /** A JMS selector. It can be used for messages of all protocols. */
  selector?: string | null;
  /** Only messages that arrived at this time or later, in milliseconds since 1970. */
  since_ms?: number | null;
  /** A text in the body. */
  text?: string | null;
  /** Only messages that arrived before this time. */
  until_ms?: number | null;
}

/** How a message in a history has left its queue. */
export interface MessageSettlement {
  at_ms: number;
  /** Otherwise it was acknowledged. */
  rejected: boolean;
}

/** Messages since the start of the server. Queues have no counters of confirmed and unroutable ones. */
export interface MessageStats {
  ack: number;
  ack_details?: RateDetails;
  confirm?: number;
  confirm_details?: RateDetails;
  deliver: number;
  deliver_details?: RateDetails;
  deliver_get: number;
  deliver_get_details?: RateDetails;
  deliver_no_ack: number;
  deliver_no_ack_details?: RateDetails;
  drop_unroutable?: number;
  drop_unroutable_details?: RateDetails;
  get: number;
  get_details?: RateDetails;
  get_empty: number;
  get_empty_details?: RateDetails;
  get_no_ack: number;
  get_no_ack_details?: RateDetails;
  publish: number;
  publish_details?: RateDetails;
  redeliver: number;
  redeliver_details?: RateDetails;
  return_unroutable?: number;
  return_unroutable_details?: RateDetails;
}

/** A limit, and who has met it last. */
export interface MetLimitRow {
  last_ms: number;
  /** In English, as in the log and the metric. */
  limit: string;
  /** The members at which it was met, the latest first. Absent on a single node. */
  nodes?: string[];
  /** The key that raises it; null if it is fixed. */
  raised_by: string | null;
  /** The name of a queue, or the address of a client that has not logged in. */
  subject: string | null;
  /** By all clients, since the start of the server. In a cluster, it is the sum of `nodes`. */
  times: number;
  user: string | null;
  vhost: string | null;
}

/** The wanted port or protocols that have no listener. */
export type MissingListeners = number | string[];

/** What only a connection of MQTT has. */
export interface MqttConnectionFields {
  /** The session began with the connection, and ends with it. */
  clean_session: boolean;
  client_id: string;
  keep_alive_s: number;
  unacknowledged: number;
  /** `3.1`, `3.1.1` or `5.0`. */
  version: string;
  will_topic: string | null;
  /** How many deliveries may be unacknowledged. */
  window: number;
}

/** A message as an MQTT client has published it. */
export interface MqttMessageFields {
  /** Empty for an operator. */
  client_id: string;
  qos: number;
  retain: boolean;
  topic: string;
}

/** A session that has an expiry or a subscription. */
export interface MqttSessionRow {
  client_id: string;
  connected: boolean;
  /** Messages that its length limit has removed. */
  dropped: number;
  /** How long it outlasts its connection; `null` for ever. */
  expiry_s: number | null;
  /** An operator holds its deliveries back. */
  paused: boolean;
  /** The queue that stores it. */
  queue: string;
  ready: number;
  subscriptions: number;
  unacknowledged: number;
  /** The user who has created it. */
  user: string | null;
  /** Of a connected client: `3.1`, `3.1.1` or `5.0`. */
  version: string | null;
  vhost: string;
}

export interface MqttSubscriptionRow {
  client_id: string;
  filter: string;
  /** The subscription identifier. */
  id: number | null;
  no_local: boolean;
  qos: number;
  retain_as_published: boolean;
  vhost: string;
}

export interface NameServerRow {
  address: string;
  /** Why it has told no brokers. */
  fault: string | null;
}

/** The messages of a topic that a group has not consumed. The name is that of the other one. */
export interface NamedLag {
  lag: number;
  name: string;
}

/** Something that works in the present state. In a list, the safest is the first. */
export type NextStep = "await_election" | "start_members" | "take_over_on_learner" | "force_recover" | "consume_queues" | "raise_memory_limit" | "replace_member" | "take_over" | "repair_members" | "free_members" | "await_alarm_end" | "clear_alarm" | "other";

/** An object that clients require, and that is always empty. */
export type NoFields = Record<string, unknown>;

export interface NodeDisk {
  /** Null if the member does not answer, or runs an older program. */
  disk: DiskStatus | null;
  /** The member's name; null on a single node. */
  name: string | null;
}

/** The sizes are estimates. Each list of holders has the ten largest. */
export interface NodeMemory {
  /** The memory alarm of this node, while it is raised. */
  alarm?: Finding;
  connections: HoldingConnection[];
  is_leader: boolean;
  /** Named `connections`, `uploads`, `output`, `consumers`, `stored` and `messages`. Messages have no holder. */
  kinds: HeldMemory[];
  limit_bytes: number | null;
  name: string;
  /** The measured size of the process. */
  process_bytes: number | null;
  /** The non-durable queues. Their sizes include the messages that are spilled to disk. */
  queues: DiskOwner[];
  /** The empty name has what belongs to no known user. */
  users: HeldMemory[];
  vhosts: HeldMemory[];
}

export interface ObjectTotals {
  channels: number;
  connections: number;
  consumers: number;
  exchanges: number;
  /** The members of RocketMQ's groups, if there are any. `consumers` does not count them. */
  group_members?: number;
  queues: number;
}

export interface OmittedSecretKey {
  user: string;
}

export type PairCondition = "in-step" | "alone" | "catching-up" | "electing" | "waiting";

export interface PairRow {
  /** While this node waits. `null` if it has not heard its partner since its start. */
  contact_ended_seconds_ago: number | null;
  /** No TCP proxy is between the follower and the leader. With one, the follower cannot prove that the leader's process has ended. */
  is_direct: boolean;
  /** The other node. */
  partner: string;
  state: PairCondition;
  /** Whether this node then had every confirmed message. `null` in the same cases. */
  was_in_step: boolean | null;
}

/** A queue of a RocketMQ topic. */
export interface PartitionRow {
  /** The broker group, and the number within it. */
  broker: string;
  first_offset: number;
  messages: number;
  next_offset: number;
  /** Unique among all broker groups. */
  number: number;
  published: number;
  published_bytes: number;
  queue: number;
}

export type PassageEvent = "stored" | "delivered";

export type PayloadEncoding = "string" | "base64";

/** The result of logging in at one URI of a definition. */
export interface PeerTestRow {
  end: BridgeEnd;
  fault: BridgeFault | null;
  /** `null` if it has succeeded, like `fault`. */
  reason: string | null;
  /** Without user and password. */
  uri: string;
}

/** Regular expressions for the routing keys that a user may use with an exchange. */
export interface PermittedKeys {
  read: string;
  write: string;
}

/** `hold` is a removal that would lose messages. `keep` is one that pruning never makes, and no drift. `ignore` is a part of the definitions without effect. */
export type PlanAction = "create" | "change" | "remove" | "hold" | "keep" | "ignore" | "refuse";

/** What a plan does with one object. */
export interface PlanStep {
  action: PlanAction;
  /** The field of the definitions that has the object, such as `queues`; `definitions` for the document itself. */
  category: string;
  fields: FieldChange[];
  /** The server has confirmed the change. */
  is_done: boolean;
  name: string;
  /** Why the object is not as defined, or what the change means for clients. In English. */
  reason?: string;
  vhost: string | null;
}

export interface PolicyPreview {
  dead_ends: PreviewedDeadEnd[];
  displaced: DisplacedPolicies;
  excess: ExcessMessages;
  exchanges: PreviewedNames;
  expiring: ExpiringQueues;
  no_longer: ReleasedObjects;
  /** Those to which the policy would apply. */
  queues: PreviewedNames;
  /** The keys of the policy that have no effect, in English. */
  warnings: string[];
}

/** A policy without its names. */
export interface PolicyRule {
  "apply-to": string;
  definition: Record<string, unknown>;
  pattern: string;
  priority: number;
}

/** A target from which dead letters would reach no queue. */
export interface PreviewedDeadEnd {
  /** Those that send their dead letters there. */
  queues: PreviewedNames;
  target: string;
  text: string;
}

export interface PreviewedNames {
  count: number;
  /** The first ones. */
  names: string[];
}

/** What the clients of a protocol have done. */
export interface ProtocolRow {
  acknowledged: number;
  confirmed: number;
  delivered: number;
  dropped: number;
  name: string;
  published: number;
  published_bytes: number;
  redelivered: number;
  returned: number;
}

/** When the broker deletes a queue by itself. */
export type QueueEnd = "connection" | "last_consumer" | "restart" | "unused";

export interface QueueRow {
  acknowledged: number;
  auto_delete: boolean;
  body_bytes_max: number | null;
  consumer_timeout_ms: number | null;
  consumers: number;
  dead_letter_exchange: string | null;
  dead_letter_key: string | null;
  dead_lettered: number;
  dead_letters_lost: number;
  deduplication_property: string | null;
  delayed: number;
  delivered: number;
  delivery_limit: number | null;
  dropped: number;
  durable: boolean;
  exclusive: boolean;
  expired: number;
  /** The queue is deleted if it is not used for this time. */
  expires_ms: number | null;
  /** Only if a policy asks for a history that the queue cannot keep. */
  history_absent?: HistoryAbsence;
  history_bytes: number | null;
  history_bytes_max: number | null;
  /** `null` if the queue keeps no history. */
  history_messages: number | null;
  /** How long settled messages are kept, and how many bytes of them. */
  history_ms: number | null;
  /** Dead letters stay until their target accepts them. */
  keeps_dead_letters: boolean;
  /** The deliveries per second that its policies allow. */
  max_delivery_rate: number | null;
  /** `routing-key` or `header:NAME`, if messages with the same key are delivered one at a time. */
  message_group_by: string | null;
  message_ttl_ms: number | null;
  messages_max: number | null;
  /** A nack counts towards the delivery limit, as before RabbitMQ 4.3. */
  nack_counts: boolean;
  name: string;
  /** How long the oldest ready message has waited. `null` if none waits, and in a stream. */
  oldest_age_seconds: number | null;
  operator_policy: string | null;
  /** `drop-head`, `reject-publish` or `reject-publish-dlx`. */
  overflow: string;
  /** An operator holds its deliveries back. */
  paused: boolean;
  pending_max: number | null;
  policy: string | null;
  priority_max: number | null;
  published: number;
  published_bytes: number;
  ready: number;
  redelivered: number;
  rejected: number;
  retry_delay_ms: number | null;
  single_active_consumer: boolean;
  /** `classic`, `quorum` or `stream`. */
  type: string;
  unacknowledged: number;
  waiting_dead_letters: number;
  /** Delayed messages that are due and wait for room in the queue. */
  waiting_for_room: number;
}

/** The messages in several queues. */
export interface QueueTotals {
  messages: number;
  messages_details?: RateDetails;
  messages_ready: number;
  messages_ready_details?: RateDetails;
  messages_unacknowledged: number;
  messages_unacknowledged_details?: RateDetails;
}

export interface RabbitAlarm {
  node: string;
  resource: AlarmResource;
}

export interface RabbitApplication {
  description: string;
  name: string;
  version: string;
}

export interface RabbitBinding {
  arguments: Record<string, unknown>;
  destination: string;
  destination_type: BindingTargetKind;
  /** Names the routing key and the arguments in a path. */
  properties_key: string;
  routing_key: string;
  source: string;
  /** Only for `rabbitmqctl`. */
  typed_arguments?: unknown[];
  vhost: string;
}

/** A type of exchanges, or a mechanism of logins. */
export interface RabbitCapability {
  description: string;
  enabled: boolean;
  name: string;
}

export interface RabbitChannel {
  acks_uncommitted: number;
  confirm: boolean;
  /** Only for `rabbitmqctl`: the process id of the connection. */
  connection?: string;
  connection_details: ChannelConnection;
  consumer_count: number;
  idle_since?: string;
  message_stats: MessageStats;
  messages_unacknowledged: number;
  messages_uncommitted: number;
  messages_unconfirmed: number;
  /** That of the connection, and the number. */
  name: string;
  node: string;
  number: number;
  /** Only for `rabbitmqctl`. */
  pid?: string;
  prefetch_count: number;
  state: string;
  transactional: boolean;
  user: string;
  /** The same user. */
  user_who_performed_action: string;
  vhost: string | null;
}

/** A channel with its consumers. */
export interface RabbitChannelDetails {
  acks_uncommitted: number;
  confirm: boolean;
  /** Only for `rabbitmqctl`: the process id of the connection. */
  connection?: string;
  connection_details: ChannelConnection;
  consumer_count: number;
  consumer_details: RabbitConsumer[];
  deliveries: [];
  idle_since?: string;
  message_stats: MessageStats;
  messages_unacknowledged: number;
  messages_uncommitted: number;
  messages_unconfirmed: number;
  /** That of the connection, and the number. */
  name: string;
  node: string;
  number: number;
  /** Only for `rabbitmqctl`. */
  pid?: string;
  prefetch_count: number;
  publishes: [];
  state: string;
  transactional: boolean;
  user: string;
  /** The same user. */
  user_who_performed_action: string;
  vhost: string | null;
}

export interface RabbitClusterName {
  name: string;
}

/** A connection of any protocol. Without TLS, the fields `ssl_*` and `peer_cert_*` are `null`. */
export interface RabbitConnection {
  /** Of AMQP connections, like all further fields. */
  auth_mechanism?: string;
  /** The outside backend that has checked the login: `oauth`, `ldap` or `http`. */
  backend?: string;
  channel_max?: number;
  /** With AMQP 1.0, the sessions. */
  channels: number;
  client_properties: Record<string, unknown>;
  /** Milliseconds since 1970. */
  connected_at: number;
  /** Only of AMQP 1.0. */
  container_id?: string;
  frame_max?: number;
  host: string;
  /** Only of MQTT. */
  mqtt?: MqttConnectionFields;
  /** Both addresses. */
  name: string;
  node: string;
  peer_cert_issuer: string | null;
  peer_cert_serial_number: string | null;
  peer_cert_subject: string | null;
  peer_cert_validity: string | null;
  peer_host: string;
  peer_port: number;
  /** Only for `rabbitmqctl`; of all protocols. */
  pid?: string;
  port: number;
  protocol: string;
  recv_oct: number;
  recv_oct_details?: RateDetails;
  send_oct: number;
  send_oct_details?: RateDetails;
  ssl: boolean;
  ssl_cipher: string | null;
  ssl_hash: string | null;
  ssl_key_exchange: string | null;
  ssl_protocol: string | null;
  /** `opening`, `running`, `blocked` or `closing`. */
  state: string;
  /** Only of the stream protocol: its consumers. */
  subscriptions?: number;
  /** Of heartbeats, in seconds. */
  timeout?: number;
  type: string;
  /** Only for `rabbitmqctl`. */
  typed_client_properties?: unknown[];
  user: string;
  /** The client's property `connection_name`. */
  user_provided_name?: unknown;
  /** The same user. */
  user_who_performed_action: string;
  /** `null` until the client has chosen one. */
  vhost: string | null;
}

/** A consumer of several queues has a row for each. */
export interface RabbitConsumer {
  ack_required: boolean;
  /** `null` if its connection has several consumers of the queue, of which one is the single active one. */
  active: boolean | null;
  activity_status: string | null;
  arguments: Record<string, unknown>;
  channel_details: ConsumerChannel;
  /** Not in the lists of the HTTP API, like `typed_arguments`. */
  channel_pid?: string;
  /** The client's name for itself. */
  client: string;
  consumer_tag: string;
  /** In milliseconds. */
  consumer_timeout: number;
  exclusive: boolean;
  prefetch_count: number;
  queue: ConsumedQueue;
  /** Of a JMS consumer. */
  selector?: string;
  typed_arguments?: unknown[];
}

/** Everything that is declared, in the cluster or in one virtual host. */
export interface RabbitDefinitions {
  /** The rights that `activemq.authorization` gives, if it is set. They narrow those of the users, and are settings, so an import needs a server that has the same. */
  activemq_authorization?: string[];
  bindings: ExportedBinding[];
  /** The groups that pop a topic. */
  consume_modes?: ExportedConsumeMode[];
  description?: string;
  exchanges: ExportedExchange[];
  explanation: string;
  /** The topics that a group may not read. */
  forbidden_topics?: ExportedForbiddenTopic[];
  global_parameters?: RabbitParameter[];
  groups?: ExportedGroup[];
  /** The entries of RocketMQ's name server. They belong to the cluster. */
  key_values?: ExportedKeyValue[];
  limits?: Record<string, number>;
  metadata?: VhostMetadata;
  /** The users who have a secret key from a command. The key has no hash, so no export has it. */
  omitted_secret_keys?: OmittedSecretKey[];
  /** Of the cluster, like the next five fields. */
  original_cluster_name?: string;
  /** Of a single virtual host, like the next three fields. */
  original_vhost_name?: string;
  parameters: RabbitVhostParameter[];
  permissions?: RabbitPermission[];
  policies: ExportedPolicy[];
  product_name: string;
  product_version: string;
  queues: ExportedQueue[];
  rabbit_version: string;
  /** `cluster` or `single_virtual_host`. */
  rabbitmq_definition_format: string;
  rabbitmq_version: string;
  /** The bindings whose source is a topic. In `bindings`, RabbitMQ would refuse them. */
  topic_bindings?: ExportedBinding[];
  topic_permissions?: RabbitTopicPermission[];
  /** RocketMQ's topics, if there are any. RabbitMQ ignores them, like the groups. */
  topics?: ExportedTopic[];
  users?: RabbitUser[];
  vhosts?: ExportedVhost[];
}

export interface RabbitDeprecatedFeature {
  deprecation_phase: string;
  desc: string;
  doc_url: string;
  name: string;
  provided_by: string;
  /** `permitted` or `denied`. */
  state: string;
}

/** The settings that RabbitMQ has, too, with its names. */
export interface RabbitEnvironment {
  anonymous_login_user: string;
  auth_mechanisms: string[];
  channel_max: number;
  default_vhost: string;
  frame_max: number;
  /** In milliseconds. */
  handshake_timeout: number;
  /** In seconds. */
  heartbeat: number;
  max_message_size: number;
  proxy_protocol: boolean;
}

/** Why a request was refused. */
export interface RabbitError {
  /** The kind, such as `not_found`. */
  error: string;
  /** A text, or a list that begins with one and quotes the wrong value. */
  reason: unknown;
}

export interface RabbitExchange {
  arguments: Record<string, unknown>;
  auto_delete: boolean;
  durable: boolean;
  internal: boolean;
  message_stats: ExchangeStats;
  /** Of exchanges that hold messages until they are due. */
  messages_delayed?: number;
  name: string;
  policy: string | null;
  type: string;
  /** Only for `rabbitmqctl`. */
  typed_arguments?: unknown[];
  /** The user who has declared it, if that is known. */
  user_who_performed_action?: string;
  vhost: string;
}

export interface RabbitExchangeDetails {
  arguments: Record<string, unknown>;
  auto_delete: boolean;
  durable: boolean;
  incoming: [];
  internal: boolean;
  message_stats: ExchangeStats;
  /** Of exchanges that hold messages until they are due. */
  messages_delayed?: number;
  name: string;
  outgoing: [];
  policy: string | null;
  type: string;
  /** Only for `rabbitmqctl`. */
  typed_arguments?: unknown[];
  /** The user who has declared it, if that is known. */
  user_who_performed_action?: string;
  vhost: string;
}

export interface RabbitFeatureFlag {
  callbacks: [];
  desc: string;
  doc_url: string;
  experiment_level: string;
  name: string;
  provided_by: string;
  require_level: string;
  stability: string;
  state: string;
}

export interface RabbitFederationLink {
  consumer_tag?: string;
  error?: string;
  exchange?: string;
  id: string;
  node: string;
  queue?: string;
  /** `starting`, `running`, `error` or `shutdown`. */
  status: string;
  /** When the status began, in UTC. */
  timestamp: string;
  /** `exchange` or `queue`. */
  type: string;
  upstream: string;
  upstream_exchange?: string;
  upstream_queue?: string;
  uri: string;
  vhost: string;
}

/** The user of a request. */
export interface RabbitIdentity {
  /** The outside backend that has checked the login: `oauth`, `ldap` or `http`. */
  backend?: string;
  is_internal_user: boolean;
  name: string;
  tags: string[];
}

/** A link on which the client sends. */
export interface RabbitIncomingLink {
  credit: number;
  delivery_count: number;
  handle: number;
  link_name: string;
  max_message_size: number;
  /** `unsettled`, `settled` or `mixed`. */
  snd_settle_mode: string;
  /** `null` if each message has an address. */
  target_address: string | null;
  unconfirmed_messages: number;
}

/** A number, or the word `unlimited`. */
export type RabbitLimit = number | string;

export interface RabbitLinkFilter {
  descriptor: string;
  name: string;
  value: string;
}

export interface RabbitListener {
  ip_address: string;
  node: string;
  port: number;
  protocol: string;
  socket_opts: [];
  tls: boolean;
}

export interface RabbitLogin {
  token: LoginToken;
  user: RabbitIdentity;
}

export interface RabbitLoginAttempts {
  auth_attempts: number;
  auth_attempts_failed: number;
  auth_attempts_succeeded: number;
  protocol: string;
}

/** Only a node that runs has statistics. */
export type RabbitMember = RabbitNode | RabbitPeer;

export interface RabbitMemory {
  memory: MemoryBreakdown;
}

export interface RabbitMessage {
  exchange: string;
  /** Messages that are left in the queue. */
  message_count: number;
  payload: string;
  /** Of the whole body, even if `payload` is cut. */
  payload_bytes: number;
  /** `string` or `base64`. */
  payload_encoding: string;
  properties: RabbitProperties;
  redelivered: boolean;
  routing_key: string;
}

/** Memory and disk space are in bytes. */
export interface RabbitNode {
  applications: RabbitApplication[];
  auth_mechanisms: RabbitCapability[];
  /** Its listeners are suspended. */
  being_drained: boolean;
  channel_closed: number;
  channel_closed_details?: RateDetails;
  channel_created: number;
  channel_created_details?: RateDetails;
  cluster_links: [];
  config_files: [];
  connection_closed: number;
  connection_closed_details?: RateDetails;
  connection_created: number;
  connection_created_details?: RateDetails;
  contexts: HttpContext[];
  crypto_lib_version: string;
  db_dir: string;
  disk_free: number;
  disk_free_alarm: boolean;
  disk_free_details?: RateDetails;
  disk_free_limit: number;
  enabled_plugins: string[];
  erlang_full_version: string;
  erlang_version: string;
  exchange_types: RabbitCapability[];
  fd_total: number;
  fd_used: number;
  fd_used_details?: RateDetails;
  log_files: string[];
  mem_alarm: boolean;
  mem_calculation_strategy: string;
  mem_limit: number;
  mem_used: number;
  mem_used_details?: RateDetails;
  metrics_gc_queue_length: NoFields;
  name: string;
  net_ticktime: number;
  os_pid: string;
  partitions: [];
  proc_total: number;
  proc_used: number;
  proc_used_details?: RateDetails;
  processors: number;
  queue_created: number;
  queue_created_details?: RateDetails;
  queue_declared: number;
  queue_declared_details?: RateDetails;
  queue_deleted: number;
  queue_deleted_details?: RateDetails;
  ra_open_file_metrics: RaftOpenFiles;
  rabbitmq_version: string;
  rates_mode: string;
  run_queue: number;
  running: boolean;
  sockets_total: number;
  sockets_used: number;
  sockets_used_details?: RateDetails;
  type: string;
  /** In milliseconds. */
  uptime: number;
}

/** A link on which the client receives. */
export interface RabbitOutgoingLink {
  credit: number;
  delivery_count: number;
  filter: RabbitLinkFilter[];
  handle: number;
  link_name: string;
  /** A number, or `unlimited`. */
  max_message_size: unknown;
  /** Empty if the link reads no queue. */
  queue_name: string;
  send_settled: boolean;
  source_address: string;
}

/** The totals are those of the objects that the user may see. */
export interface RabbitOverview {
  churn_rates: ChurnRates;
  cluster_name: string;
  cluster_tags: NoFields;
  contexts: HttpContext[];
  crypto_lib_version: string;
  default_queue_type: string;
  disable_stats: boolean;
  enable_queue_totals: boolean;
  erlang_full_version: string;
  erlang_version: string;
  exchange_types: RabbitCapability[];
  is_op_policy_updating_enabled: boolean;
  listeners: RabbitListener[];
  management_version: string;
  message_stats: MessageStats;
  node: string;
  node_tags: NoFields;
  object_totals: ObjectTotals;
  product_name: string;
  product_version: string;
  queue_totals: QueueTotals;
  rabbitmq_version: string;
  rates_mode: string;
  require_definition_json_extension: boolean;
  sample_retention_policies: SampleRetention;
  statistics_db_event_queue: number;
}

/** A page of a list, without its rows. They are in the field `items`. */
export interface RabbitPage {
  filtered_count: number;
  /** On this page. */
  item_count: number;
  /** The first one is 1. */
  page: number;
  page_count: number;
  page_size: number;
  /** Objects on all pages, without the filter. */
  total_count: number;
}

/** A value that applications and tools store for all virtual hosts. */
export interface RabbitParameter {
  name: string;
  value: unknown;
}

export interface RabbitPasswordHash {
  /** The salt and the hash, in Base64. */
  ok: string;
}

/** A member that tells no statistics, with what it has reported to the leader. */
export interface RabbitPeer {
  being_drained: boolean;
  disk_free_alarm: boolean;
  mem_alarm: boolean;
  name: string;
  /** The leader hears it. */
  running: boolean;
  type: string;
}

/** Regular expressions for the names of resources. */
export interface RabbitPermission {
  configure: string;
  read: string;
  /** The entries that RocketMQ's tools have set, such as `Custom Topic:orders* Pub,Sub Allow`. */
  rocketmq_acl?: string[];
  user: string;
  vhost: string;
  write: string;
}

/** A policy or an operator policy. */
export interface RabbitPolicy {
  "apply-to": string;
  definition: Record<string, unknown>;
  name: string;
  pattern: string;
  priority: number;
  vhost: string;
}

/** The AMQP properties that a message has. */
export interface RabbitProperties {
  app_id?: string;
  cluster_id?: string;
  content_encoding?: string;
  content_type?: string;
  correlation_id?: string;
  delivery_mode?: number;
  expiration?: string;
  headers?: Record<string, unknown>;
  message_id?: string;
  priority?: number;
  reply_to?: string;
  /** Seconds since 1970. */
  timestamp?: number;
  type?: string;
  user_id?: string;
}

export interface RabbitPublished {
  /** Whether a queue has taken the message. */
  routed: boolean;
}

/** Streams have no capacity of consumers, and no numbers of bytes or of persistent messages. */
export interface RabbitQueue {
  arguments: Record<string, unknown>;
  auto_delete: boolean;
  /** From 0 to 1: how often a consumer can take another message. */
  consumer_capacity?: number;
  /** The former name of `consumer_capacity`. */
  consumer_utilisation?: number;
  consumers: number;
  /** Of quorum queues: `disabled`, or such as `failed (min: 1000ms, max: 5000ms)`. */
  delayed_retry?: string;
  /** Of quorum queues: the limit that is in force. NServiceBus takes a missing field for no limit. */
  delivery_limit?: RabbitLimit;
  durable: boolean;
  effective_policy_definition: Record<string, unknown>;
  exclusive: boolean;
  /** When the oldest message of a stream has arrived, in milliseconds since 1970. */
  first_timestamp?: number;
  /** The time that the sender has given to the first message, in seconds since 1970. */
  head_message_timestamp?: number | null;
  internal: boolean;
  internal_owner: boolean;
  /** Of quorum queues and streams, like `members` and `online`. */
  leader?: string;
  members?: string[];
  /** In bytes. */
  memory: number;
  message_bytes?: number;
  message_bytes_dlx?: number;
  message_bytes_persistent?: number;
  message_bytes_ready?: number;
  message_bytes_unacknowledged?: number;
  message_stats: MessageStats;
  messages: number;
  /** Of quorum queues, like `messages_dlx` and `message_bytes_dlx`. */
  messages_delayed?: number;
  messages_details?: RateDetails;
  messages_dlx?: number;
  messages_persistent?: number;
  messages_ready: number;
  messages_ready_details?: RateDetails;
  /** Of quorum queues: ready messages that consumers have returned. */
  messages_ready_returned?: number;
  messages_unacknowledged: number;
  messages_unacknowledged_details?: RateDetails;
  name: string;
  node: string;
  /** How long the oldest ready message has waited. RabbitMQ has no such field. */
  oldest_age_seconds?: number;
  online?: string[];
  operator_policy: string | null;
  owner_pid?: string | null;
  /** Only for `rabbitmqctl`, like the fields below. */
  pid?: string;
  policy: string | null;
  /** Of streams: their consumers by node. */
  readers?: Record<string, number>;
  /** Of classic queues of a cluster with an `ha-mode` policy: the other members that are connected. */
  slave_nodes?: string[];
  slave_pids?: string[];
  state: string;
  /** Those of them that do not lag. */
  synchronised_slave_nodes?: string[];
  synchronised_slave_pids?: string[];
  /** `classic`, `quorum` or `stream`. */
  type: string;
  typed_arguments?: unknown[];
  user_who_performed_action: string | null;
  vhost: string;
}

/** A queue with its consumers. */
export interface RabbitQueueDetails {
  arguments: Record<string, unknown>;
  auto_delete: boolean;
  /** From 0 to 1: how often a consumer can take another message. */
  consumer_capacity?: number;
  consumer_details: RabbitConsumer[];
  /** The former name of `consumer_capacity`. */
  consumer_utilisation?: number;
  consumers: number;
  /** Of quorum queues: `disabled`, or such as `failed (min: 1000ms, max: 5000ms)`. */
  delayed_retry?: string;
  deliveries: [];
  /** Of quorum queues: the limit that is in force. NServiceBus takes a missing field for no limit. */
  delivery_limit?: RabbitLimit;
  durable: boolean;
  effective_policy_definition: Record<string, unknown>;
  exclusive: boolean;
  exclusive_consumer_tag: string | null;
  /** When the oldest message of a stream has arrived, in milliseconds since 1970. */
  first_timestamp?: number;
  /** The time that the sender has given to the first message, in seconds since 1970. */
  head_message_timestamp?: number | null;
  idle_since?: string;
  incoming: [];
  internal: boolean;
  internal_owner: boolean;
  /** Of quorum queues and streams, like `members` and `online`. */
  leader?: string;
  members?: string[];
  /** In bytes. */
  memory: number;
  message_bytes?: number;
  message_bytes_dlx?: number;
  message_bytes_persistent?: number;
  message_bytes_ready?: number;
  message_bytes_unacknowledged?: number;
  message_stats: MessageStats;
  messages: number;
  /** Of quorum queues, like `messages_dlx` and `message_bytes_dlx`. */
  messages_delayed?: number;
  messages_details?: RateDetails;
  messages_dlx?: number;
  messages_persistent?: number;
  messages_ready: number;
  messages_ready_details?: RateDetails;
  /** Of quorum queues: ready messages that consumers have returned. */
  messages_ready_returned?: number;
  messages_unacknowledged: number;
  messages_unacknowledged_details?: RateDetails;
  name: string;
  node: string;
  /** How long the oldest ready message has waited. RabbitMQ has no such field. */
  oldest_age_seconds?: number;
  online?: string[];
  operator_policy: string | null;
  owner_pid?: string | null;
  /** The connection of an exclusive queue. */
  owner_pid_details?: ChannelConnection;
  /** Only for `rabbitmqctl`, like the fields below. */
  pid?: string;
  policy: string | null;
  /** Of streams: their consumers by node. */
  readers?: Record<string, number>;
  single_active_consumer_tag: string | null;
  /** Of classic queues of a cluster with an `ha-mode` policy: the other members that are connected. */
  slave_nodes?: string[];
  slave_pids?: string[];
  state: string;
  /** Those of them that do not lag. */
  synchronised_slave_nodes?: string[];
  synchronised_slave_pids?: string[];
  /** `classic`, `quorum` or `stream`. */
  type: string;
  typed_arguments?: unknown[];
  user_who_performed_action: string | null;
  vhost: string;
}

/** A replica of a quorum queue. */
export interface RabbitReplica {
  Membership: string;
  "Node Name": string;
  "Raft State": string;
}

/** The ids and windows count transfer frames. */
export interface RabbitSession {
  channel_number: number;
  handle_max: number;
  incoming_links: RabbitIncomingLink[];
  incoming_window: number;
  next_incoming_id: number;
  next_outgoing_id: number;
  outgoing_links: RabbitOutgoingLink[];
  outgoing_unsettled_deliveries: number;
  remote_incoming_window: number;
  remote_outgoing_window: number;
}

export interface RabbitShovel {
  /** `running` or `blocked`. */
  blocked_status?: string;
  dest_address?: string;
  dest_exchange?: string;
  dest_exchange_key?: string;
  dest_protocol?: string;
  dest_queue?: string;
  dest_topic?: string;
  dest_uri?: string;
  forwarded?: number;
  name: string;
  node: string;
  /** Messages that are taken, but not confirmed. */
  pending?: number;
  reason?: string;
  /** Messages that it has yet to take before it deletes itself. */
  remaining?: RemainingMessages;
  /** The same, with those that are not confirmed. */
  remaining_unacked?: RemainingMessages;
  src_address?: string;
  src_exchange?: string;
  src_exchange_key?: string;
  src_protocol?: string;
  src_queue?: string;
  src_topic?: string;
  src_uri?: string;
  /** `starting`, `running` or `terminated`. */
  state: string;
  /** When the state began, in UTC. */
  timestamp?: string;
  /** `dynamic`, or `static` for one that is a setting. */
  type: string;
  vhost: string;
}

/** The same by name. The parameter `type` chooses one of the two. */
export interface RabbitStreamTracking {
  offsets?: Record<string, number>;
  writers?: Record<string, number>;
}

/** Regular expressions for the routing keys of an exchange. */
export interface RabbitTopicPermission {
  exchange: string;
  read: string;
  user: string;
  vhost: string;
  write: string;
}

export interface RabbitUser {
  /** Only for a user that RocketMQ's tools have disabled. */
  disabled?: boolean;
  hashing_algorithm: string;
  /** The virtual host of the user's clients that name none. */
  home?: string;
  limits: Record<string, number>;
  name: string;
  /** Empty if the user has no password. */
  password_hash: string;
  tags: string[];
}

/** A connection in the list of a user. */
export interface RabbitUserConnection {
  name: string;
  node: string;
  user: string;
  vhost: string | null;
}

export interface RabbitUserLimits {
  user: string;
  value: Record<string, number>;
}

export interface RabbitVhostLimits {
  value: Record<string, number>;
  vhost: string;
}

/** The limits of a virtual host, or one of its operator policies, shovels or upstreams. */
export interface RabbitVhostParameter {
  /** `vhost-limits`, `operator_policy`, `shovel`, `federation-upstream` or `federation-upstream-set`. */
  component: string;
  name: string;
  /** Only for a bridge that was paused. RabbitMQ ignores it. */
  paused?: boolean;
  value: ComponentValue;
  /** Absent in the definitions of a single virtual host. */
  vhost?: string;
}

/** A virtual host with the messages of its queues, as of the last sample. */
export interface RabbitVhostTotals {
  /** By node. */
  cluster_state: Record<string, string>;
  default_queue_type: string;
  description: string;
  limits: Record<string, number>;
  message_stats: MessageStats;
  messages: number;
  messages_details?: RateDetails;
  messages_ready: number;
  messages_ready_details?: RateDetails;
  messages_unacknowledged: number;
  messages_unacknowledged_details?: RateDetails;
  metadata: VhostMetadata;
  name: string;
  protected_from_deletion: boolean;
  tags: string[];
  tracing: boolean;
}

export interface RaftOpenFiles {
  ra_log_segment_writer: number;
  ra_log_wal: number;
}

/** How a counter changes. The samples and their averages are there if the request asks for them. */
export interface RateDetails {
  avg?: number;
  avg_rate?: number;
  /** Per second, with one decimal place. */
  rate: number;
  /** Newest first. */
  samples?: RateSample[];
}

export interface RateSample {
  sample: number;
  /** Milliseconds since 1970. */
  timestamp: number;
}

/** A consumer group in the HTTP API. */
export interface RatedGroup {
  consumers: ConsumerRow[];
  flow?: FlowRates;
  group: GroupRow;
  offsets: GroupQueueRow[];
  topics: NamedLag[];
}

/** A topic in the HTTP API. One of RocketMQ has its rates in `flow`, one of JMS in the other fields. */
export interface RatedTopic {
  bindings: BindingRow[];
  flow?: FlowRates;
  groups: NamedLag[];
  message_stats?: MessageStats;
  partitions: PartitionRow[];
  published_details?: RateDetails;
  /** Sums over the queues of its subscribers. */
  queue_totals?: QueueTotals;
  /** The topic's own retention, from its attribute `reserve.time`. */
  retention_hours?: number;
  /** Of a JMS topic. */
  subscribers: SubscriberRow[];
  topic: TopicRow;
}

/** Those to which the policy applies now, and would not any more. */
export interface ReleasedObjects {
  exchanges: PreviewedNames;
  queues: PreviewedNames;
}

export type RemainingMessages = number | string;

/** What a replay would do. */
export interface ReplayPreview {
  /** `false` if the selector was not tried on all: `messages` counts those among the first `examined`. */
  complete: boolean;
  examined: number;
  /** Those that would be replayed. */
  messages: number;
  /** When the oldest message of the whole history was settled. */
  oldest_ms: number | null;
  to: string;
  /** The messages between the two times. */
  total: number;
  /** With this time, a later request selects no newer message. */
  until_ms: number;
}

/** Settled messages to store again. */
export interface ReplayRequest {
  queue?: string;
  /** Copies per second. Default: no limit. */
  rate?: number | null;
  /** A JMS selector. It can be used for messages of all protocols. */
  selector?: string | null;
  /** Only messages that were settled at this time or later, in milliseconds since 1970. 0 for all. */
  since_ms: number;
  /** The queue that gets the copies. Default: the same. */
  to?: string | null;
  /** Only those that were settled before this time. Default: now. */
  until_ms?: number | null;
  vhost?: string;
}

export interface ReplayRow {
  ended_ms: number | null;
  examined: number;
  /** Messages that had left the history before their turn, are damaged, or can never fit the target. */
  missed: number;
  /** The copies have it in the header `TROIKA_REPLAY`. */
  number: number;
  queue: string;
  rate: number | null;
  selector: string | null;
  /** The copies that are stored. */
  sent: number;
  since_ms: number;
  started_ms: number;
  state: ReplayState;
  to: string;
  /** The messages between the two times, and how many of them it has passed. */
  total: number;
  until_ms: number;
  /** `null` for a command at the control socket. */
  user: string | null;
  vhost: string;
}

export type ReplayState = "running" | "finished" | "cancelled" | "target_deleted" | "target_full" | "alarm" | "history_deleted";

export interface RetainedRow {
  expires_in_s: number | null;
  /** In milliseconds since 1970. */
  expires_ms: number | null;
  /** Of payload, topic and properties. */
  stored_bytes: number;
  /** With `mqtt.dots_separate`, its dots are shown as `/`. */
  topic: string;
  /** The user who has published it; empty for an operator. */
  user: string;
  vhost: string;
}

/** What a user may do with one object. */
export interface RightsRow {
  configure: boolean;
  keys: PermittedKeys | null;
  /** `queue`, `stream`, `subscription`, `exchange` or `topic`. */
  kind: "queue" | "stream" | "subscription" | "exchange" | "topic" | "group";
  name: string;
  read: boolean;
  write: boolean;
}

/** A message in the words of RocketMQ. One of another protocol has only its tag and its place. */
export interface RocketmqFields {
  /** When the producer created it. */
  born_ms: number | null;
  keys: string[];
  message_group: string | null;
  message_id: string | null;
  /** Those of the producer. */
  properties: Record<string, string>;
  /** Its place, if it is in a topic. */
  queue_id: number | null;
  queue_offset: number | null;
  reconsume_times: number;
  tag: string | null;
}

/** For how many seconds samples are kept. */
export interface SampleRetention {
  basic: number[];
  detailed: number[];
  global: number[];
}

/** When a job of the scheduler is due again. */
export interface ScheduleRow {
  cron?: string;
  /** Its `scheduledJobId`. */
  job: string;
  /** The job repeats, and its sender is deleted or may not write to the destination. It sends nothing until that changes. */
  paused?: boolean;
  period_ms: number;
  /** Deliveries after the next one; -1 if they never end. With `cron`, those after each of its times. */
  repeats: number;
  time_zone?: string;
}

/** Scheduled or delayed messages of any protocol that match all given fields. */
export interface ScheduledSelection {
  /** Needed to cancel messages without `to` or `id`. */
  all?: boolean;
  /** The id in the row of a message, or that of a job. */
  id?: string | null;
  /** Where they were sent: an exchange, a RocketMQ topic, `queue://NAME` or `topic://NAME`. */
  to?: string | null;
  /** Default: all. */
  vhost?: string | null;
}

/** Whether a user has a key for the requests of RocketMQ clients. The key is never shown. */
export interface SecretKeyState {
  is_set: boolean;
}

/** Where a message of an operator went. */
export interface SentMessage {
  held_by: HoldingExchange[];
  queue_count: number;
  /** The first ones of `queue_count`. */
  queues: ExplainedQueue[];
  /** With the retain flag: whether the topic has a retained message afterwards. */
  retained?: boolean;
  topics: string[];
}

export interface ServerReport {
  certificates: CertificateRow[];
  changes: AuditRow[];
  /** The first ones. */
  connections: ConnectionRow[];
  /** In the format of RFC 3339. */
  created: string;
  diagnosis: Diagnosis;
  log: string[];
  queues: LongestQueues[];
  settings: SettingRow[];
  status: ServerStatus;
}

export interface ServerStatus {
  bindings: number;
  /** That of all listeners. */
  certificate: CertificateExpiry | null;
  /** Absent on a single node. */
  cluster?: ClusterStatus;
  cluster_name: string;
  /** Like the other totals, those of the whole cluster. */
  connections: number;
  data_dir: string;
  /** Absent if the system does not report the size of the disk. */
  disk?: DiskStatus;
  disk_alarm: boolean;
  disk_free_bytes: number | null;
  disk_free_limit_bytes: number;
  /** The settings that RabbitMQ has, too, under its names. */
  environment: RabbitEnvironment;
  exchanges: number;
  groups: number;
  /** Absent unless the server is held since a restore. */
  hold?: HoldStatus;
  /** An operator has suspended the listeners. */
  is_suspended: boolean;
  /** No leader has answered, so the following totals and `protocols` are not those of the cluster. */
  lacks_totals?: boolean;
  /** The last memory and disk alarms of this node, the latest first. */
  last_alarms: AlarmRow[];
  /** Absent if none is known. */
  last_backup?: LastBackup;
  listeners: ListenerStatus[];
  memory_alarm: boolean;
  memory_bytes: number | null;
  memory_limit_bytes: number | null;
  /** The id of the data directory. */
  node: string;
  process: number;
  protocols: ProtocolRow[];
  queues: number;
  /** The version that AMQP clients see. */
  rabbitmq_version: string;
  /** Absent until the leader has measured them. */
  rates?: MessageRates;
  /** Since the start. */
  seconds: number;
  topics: number;
  usable_memory_bytes: number | null;
  users: number;
  version: string;
  vhosts: number;
}

/** A key of the configuration in use. */
export interface SettingRow {
  key: string;
  /** The file or the variable that sets it. */
  place: string | null;
  source: SettingSource;
  /** `null` if it is not set and has no default. */
  value: unknown;
}

export type SettingSource = "default" | "file" | "environment" | "flag" | "command";

export interface ShownHistory {
  /** `null` if the queue keeps a history. */
  absent: HistoryAbsence | null;
  bytes: number;
  /** Messages that were dropped early, because a disk was filling. */
  dropped: number;
  history_bytes_max: number | null;
  history_ms: number | null;
  messages: number;
  /** When the oldest message was settled. */
  oldest_ms: number | null;
  /** Those from this queue, by number. */
  replays: ReplayRow[];
}

export interface ShownMqttSession {
  session: MqttSessionRow;
  subscriptions: MqttSubscriptionRow[];
}

/** A stream with its clients of the stream protocol. */
export interface ShownStream {
  /** The members of a group are together, in the order in which they joined. */
  consumers: StreamConsumerRow[];
  /** Equal to `next_offset` if the stream is empty. */
  first_offset: number;
  has_more_tracking: boolean;
  last_chunk_offset: number;
  next_offset: number;
  publishers: StreamPublisherRow[];
  /** Consumers of all protocols. */
  readers: number;
  /** The first 500 stored offsets and sequences, if the user may read the stream. */
  tracking: StreamTrackingRow[];
}

/** A member whose part of an answer is missing. */
export interface SilentMember {
  name: string;
  reason: MemberSilence;
}

/** Why messages were not moved. */
export interface StayingMessages {
  /** For programs and translations. */
  code: string;
  /** Unknown if not all messages were examined. */
  messages: number | null;
  /** The queue that does not accept them. */
  queue: string | null;
  /** In English. */
  text: string;
}

export interface StreamConnectionDetails {
  name: string;
  node: string;
  peer_host: string;
  peer_port: number;
  user: string;
}

/** A subscription of the stream protocol. */
export interface StreamConsumerRow {
  active: boolean;
  /** `up`, or in a group `single_active` or `waiting`. */
  activity_status: string;
  /** The client's name for itself. */
  client: string;
  connection_details: StreamConnectionDetails;
  /** Not in the HTTP API. */
  connection_pid?: string;
  consumed: number;
  /** In chunks. */
  credits: number;
  /** Of a single active consumer. */
  group: string | null;
  /** Of the last message that it got; before the first, where it begins. 0 while it waits. */
  offset: number;
  /** The messages that it has yet to get. */
  offset_lag: number;
  properties: Record<string, unknown>;
  queue: ConsumedQueue;
  /** The name of `queue`. */
  stream: string;
  subscription_id: number;
}

/** The numbers count messages. */
export interface StreamPublisherRow {
  /** The client's name for itself. */
  client: string;
  confirmed: number;
  connection_details: StreamConnectionDetails;
  /** Not in the HTTP API. */
  connection_pid?: string;
  errored: number;
  published: number;
  publisher_id: number;
  queue: ConsumedQueue;
  /** The name under which its messages are de-duplicated, or empty. */
  reference: string;
  /** The name of `queue`. */
  stream: string;
}

export interface StreamTrackingRow {
  /** The messages after a stored offset. */
  lag: number | null;
  name: string;
  type: TrackingType;
  value: number;
}

/** A queue that gets the messages of a JMS topic. */
export interface SubscriberRow {
  /** Of a durable subscription, or of the only consumer. */
  client: string | null;
  /** Of the only consumer. */
  connection_name: string | null;
  consumers: number;
  /** It has a selector. */
  filtered: boolean;
  /** How long the oldest ready message has waited. */
  oldest_age_seconds: number | null;
  /** The topic, or a name with wildcards. */
  pattern: string;
  /** An operator holds its deliveries back. */
  paused: boolean;
  queue: string;
  ready: number;
  /** Of the only consumer. */
  selector: string | null;
  /** The name of a durable subscription. */
  subscription: string | null;
  unacknowledged: number;
}

export interface TailProgress {
  /** The tail has begun with this request. Earlier messages are unknown. */
  is_new: boolean;
  /** At most this many messages since the last request are left out. */
  skipped: number;
  /** For the next request, which must follow within 10 s. */
  tail: number;
}

/** The answer of the HTTP API. */
export interface TailedMessages {
  /** The oldest is the first. */
  messages: MessageRow[];
  progress: TailProgress;
}

/** What a running node answers. */
export interface TakeOverAnswer {
  /** When it last heard one of `leaders`. `null`: not since its start, or it is stopped. */
  contact_ended_ms: number | null;
  /** `false` after a dry run. */
  has_taken_over: boolean;
  /** The leader has moved the votes, so nothing was lost. */
  is_planned: boolean;
  is_running: boolean;
  /** The leader waits only for a voter. */
  is_voter: boolean;
  /** By this node's clock. */
  last_entry_age_ms: number;
  last_entry_ms: number;
  /** Of the last entry in its log. */
  last_index: number;
  /** The other voters, which must be stopped. */
  leaders: string[];
  /** A member with a later log, from which this node gets the rest first. */
  longer_log: string | null;
  name: string;
  /** If a whole site takes over: its members, which become the voters. All others become learners. */
  voters: string[];
  warnings: TakeOverWarning[];
  /** Whether it then had everything that was confirmed. `null`: it cannot tell. */
  was_in_step: boolean | null;
}

/** What an operator must know before a take-over. The names and times are those of the report. */
export type TakeOverWarning = "contact_ended" | "no_contact_since_start" | "no_contact_since_stop" | "log_end" | "longer_log" | "was_in_step" | "was_behind" | "step_unknown" | "has_no_vote" | "later_messages_missing" | "new_voters" | "stop_other" | "stop_old_voters" | "others_become_learners" | "nothing_lost";

/** A queue that has got messages and ends in a way in which their source does not. */
export interface TemporaryTarget {
  end: QueueEnd;
  messages: number;
  queue: string;
}

/** Without the tag `monitoring`, a user sees only the protocol of the connections of others. */
export interface TimelineClient {
  connection: string | null;
  connection_name: string | null;
  /** What the client calls itself, or the name of the bridge. */
  name: string | null;
  /** None for a bridge. */
  protocol: string | null;
  user: string | null;
}

/** What an answer lacks. */
export interface TimelineGap {
  at_ms?: number;
  count?: number;
  gap: TimelineGapKind;
  node?: string;
}

export type TimelineGapKind = "not_recorded" | "began_later" | "evicted" | "lead_began" | "lead_ended" | "election" | "stopped" | "steps_omitted" | "places_omitted" | "hidden" | "node_silent";

/** A queue, or a queue of a RocketMQ topic. */
export interface TimelinePlace {
  /** The queue belongs to a connection. */
  is_exclusive: boolean;
  is_topic: boolean;
  name: string;
  /** Only in a topic. */
  queue_id?: number;
  queue_offset?: number;
  /** Only in [`TimelineRow::stored_in`]. */
  state?: FoundState;
}

/** One message, with the dead letters, retries and replays that were made of it. */
export interface TimelineRow {
  correlation_id: string | null;
  exchange: string;
  /** Empty if the timeline is complete. */
  gaps: TimelineGap[];
  /** RocketMQ's groups, by their present offsets and the steps. */
  groups: GroupConsumption[];
  /** RocketMQ's keys. */
  keys: string[];
  message_id: string | null;
  payload_bytes: number;
  /** That of its stored format. */
  protocol: string | null;
  /** The broker's numbers for it and its copies, in hexadecimal. */
  records: string[];
  routing_key: string;
  steps: TimelineStepRow[];
  /** Where a search of the stored messages has found it. */
  stored_in: TimelinePlace[];
  trace_id: string | null;
  vhost: string;
}

export type TimelineStepKind = "published" | "published_in_transaction" | "dead_lettered" | "moved" | "retried" | "committed" | "replayed" | "copied" | "routed" | "unroutable" | "refused" | "delayed" | "due" | "awaits_room" | "prepared" | "rolled_back" | "stored" | "delivered" | "redelivered" | "acknowledged" | "rejected" | "returned" | "timed_out" | "connection_lost" | "deleted" | "consumed" | "removed" | "dead_letter_waits" | "dropped" | "expired" | "taken" | "passed";

export interface TimelineStepRow {
  at_ms: number;
  /** None if the broker or an operator has acted. */
  client?: TimelineClient;
  /** It was not recorded, but follows from the stored message. */
  derived: boolean;
  /** Where the message is sent. */
  exchange?: string;
  group?: string;
  /** Further ones that the timeline does not follow. */
  more_places?: number;
  /** For `dead_lettered` to `copied`, the place that the message comes from. */
  places: TimelinePlace[];
  /** For `unroutable`: `no_exchange`, `no_queue`, `no_bindings` or `no_match`. For `removed`, `dropped` and a derived `dead_lettered`: a reason of the metric of dropped messages. For `passed`: `skipped` or `sent_back`. For `refused`: a text. */
  reason?: string;
  routing_key?: string;
  step: TimelineStepKind;
  /** How long it took to store the message, how long it has waited for a delivery, or how long a consumer had it. */
  took_ms?: number;
  /** For `delayed`. */
  until_ms?: number;
}

/** What is missing stays as it is. */
export interface TopicFields {
  hide_messages?: boolean;
  queues?: number | null;
}

/** A topic of RocketMQ or JMS. The second stores no messages: each subscription has a queue. */
export interface TopicRow {
  messages: number | null;
  name: string;
  protocol: string;
  published: number;
  published_bytes: number | null;
  queues: number | null;
  /** Only in the lists of the HTTP API. */
  vhost?: string;
}

export type TrackingType = "offset" | "writer";

/** The body of a request that counts, moves or deletes messages. */
export interface TransferFields {
  /** Needed if neither a limit nor a selection leaves any message out. */
  all?: boolean;
  limit?: number | null;
  selection?: MessageSelection;
  /** The queue that gets the messages. */
  to?: string | null;
}

/** What became of the messages that were to be moved, retried or deleted. */
export interface TransferOutcome {
  /** A request that continues this one begins behind this message. */
  after: string | null;
  /** Those that were. */
  messages: number;
  /** Queues to which dead letters cannot return. */
  missing_queues?: string[];
  /** Copies were sent: a RocketMQ topic keeps its messages. */
  originals_stay?: boolean;
  /** Messages that are no dead letters, whose queue is missing, or that are damaged. */
  skipped?: number;
  staying?: StayingMessages[];
  temporary_targets?: TemporaryTarget[];
  /** A request that continues this one selects only messages that arrived before this time. */
  until_ms: number;
  /** Messages that were not deleted: they wait for their next attempt or their dead-letter target. */
  waiting?: number;
}

export interface VhostDisk {
  /** The size of its messages. A message counts for each queue that has it. */
  bytes: number;
  /** It has reached the limit, so its publishers are blocked. */
  is_full: boolean;
  /** Its limit `max-stored-bytes`. */
  limit_bytes: number | null;
  name: string;
}

export interface VhostMetadata {
  default_queue_type: string;
  description: string;
  /** Only in definitions. */
  protected_from_deletion?: boolean;
  tags: string[];
}

/** Numbers of voters. */
export interface VoteCount {
  all: number;
  connected: number;
  /** The working ones that store messages. */
  copies: number;
  needed: number;
  /** This many can fail, whichever they are. */
  spare: number;
  /** They are connected, and store entries. */
  working: number;
}
