/** What an error code means and what to do: the source of docs/metrics-and-errors.md and of `robust-server explain`. */
export interface Explanation {
  readonly means: string;
  readonly todo: string;
}

const NOTHING_APPLIED = 'Nothing was applied';

export const ERRORS: Readonly<Record<string, Explanation>> = {
  // configuration
  CONFIG_NOT_FOUND: {
    means: 'The configuration file given with -c does not exist.',
    todo: 'Check the path, or create a starter file with `robust-server config init`. A single node needs no file.',
  },
  CONFIG_UNREADABLE: {
    means: 'The configuration file exists but cannot be read.',
    todo: "Give the server's user permission to read it. It must be a regular file, not a directory, pipe or device.",
  },
  CONFIG_TOO_LARGE: {
    means: 'The configuration file is larger than 1 MiB.',
    todo: 'It is probably the wrong file: check the path given with -c.',
  },
  CONFIG_ENCODING: {
    means:
      'At the line and column in the message, the configuration file has a character that is neither UTF-8 nor UTF-16.',
    todo: 'Save the file as UTF-8.',
  },
  CONFIG_SYNTAX: {
    means: 'The file is not valid YAML at the line and column in the message.',
    todo: 'Check for a missing bracket, quote, or space after a colon. Indent with spaces.',
  },
  CONFIG_DUPLICATE_KEY: {
    means: 'A key appears twice in one map, so one of its values would be lost.',
    todo: 'Remove one of the two.',
  },
  CONFIG_TOO_COMPLEX: {
    means: 'The file is nested too deeply, or its aliases expand to more than 20,000 values.',
    todo: 'Use fewer anchors and aliases, and fewer levels.',
  },
  CONFIG_OVERRIDE: {
    means: 'A --set flag or an environment variable cannot be parsed.',
    todo: 'Use --set path=value, for example --set brokers.kafka.port=9093. Address list items as in topics[0].engine.',
  },
  CONFIG_UNKNOWN_KEY: {
    means: 'There is no setting with this name in this section.',
    todo: 'Try the suggestion in the message. `robust-server config print` shows all settings, and docs/configuration.md explains them.',
  },
  CONFIG_MISSING: { means: 'A required setting is missing.', todo: 'Add it at the location given in the message.' },
  CONFIG_TYPE: {
    means: 'The value has the wrong type, such as a string where a number is expected.',
    todo: 'Use the type that the message asks for. Units are written like 10m and 128MiB.',
  },
  CONFIG_VALUE: {
    means: 'The value has the right type but is out of range or not one of the allowed choices.',
    todo: 'Choose a value that the message allows.',
  },
  CONFIG_ENGINE_UNKNOWN: {
    means: 'A topic rule or the default refers to an engine instance that is not in the `engines` section.',
    todo: 'Use a configured instance, or add this one. `local` and `memory` always exist.',
  },
  // plug-ins
  PLUGIN_NOT_FOUND: {
    means: 'No engine or broker was found under this name. The message lists the places that were tried.',
    todo: 'Install the package next to the configuration file, or give a path that begins with ./',
  },
  PLUGIN_LOAD_FAILED: {
    means: 'The plug-in was found, but importing it threw an error or never finished.',
    todo: 'Read the reason in the message: often a dependency of the plug-in is not installed.',
  },
  PLUGIN_NO_EXPORT: {
    means: 'The module has no default export that is a plug-in.',
    todo: 'The plug-in must use `export default defineEngine({...})` (or defineBroker).',
  },
  PLUGIN_INVALID: {
    means: 'A field of the plug-in is missing or invalid; the message says which.',
    todo: 'Upgrade the plug-in, or report this to its author.',
  },
  PLUGIN_API_VERSION: {
    means: 'The plug-in was written for a version of the plug-in contract that this server does not support.',
    todo: 'Upgrade whichever of the two is older.',
  },
  PLUGIN_NAME_CLASH: {
    means:
      'Two plug-ins have the same name, or one has a reserved name. Or a command that runs without a node cannot tell whether `use` means a plug-in or the built-in of the same name.',
    todo: 'Use only one of them, or rename one. To choose between a plug-in and a built-in, set `use` as the hint says.',
  },
  // the node
  AMQP_ARGUMENT_UNAPPLIED: {
    means: 'In the last hour, this node accepted an AMQP argument, policy key or message property that has no effect.',
    todo: 'The log names a queue, exchange or policy that uses it. Check in docs/amqp-arguments.md whether your application depends on it.',
  },
  ANONYMOUS_ACCESS: {
    means:
      'Clients without a login may read or change data, and other machines or web pages can reach the port that the warning names.',
    todo: 'Set access.anonymous to refused and add users. On a trusted network, set `insecure: true` next to the host of that port.',
  },
  CLUSTER_PLAINTEXT: {
    means:
      'A port for other nodes is open to the network without TLS. Records, password hashes and the secret of the cluster are sent unencrypted.',
    todo: 'Set cluster.tls on all nodes. On a private network, set cluster.insecure and meta.insecure.',
  },
  TOKENS_UNRESTRICTED: {
    means:
      'The issuer or the audience of tokens is not checked, so a token that the same keys have signed for another application is accepted.',
    todo: 'Set access.tokens.issuer and access.tokens.audience.',
  },
  LOGIN_HOOK_DOWN: {
    means:
      "The last request to access.hook failed. The cluster's admins log in with their stored password; other logins that need the hook are refused.",
    todo: 'Check the service. The warning clears as soon as the service responds to a login.',
  },
  NO_ADMIN: {
    means: 'The node requires logins, and no user has the role admin.',
    todo: 'Restart one node with access.adminPassword set. It creates the user admin with that password.',
  },
  AUDIT_FILE_FAILING: {
    means: 'The audit file cannot be written. Up to 10,000 lines wait in memory; later ones are lost.',
    todo: 'Create its directory, correct its permissions, or free space. The node retries every second.',
  },
  CERTIFICATE_EXPIRES: {
    means:
      "A listener's certificate, or the last of the CAs that it trusts, expires soon or has expired. After expiry, open connections continue but new ones fail.",
    todo: 'Replace the file that the warning names. The node reads it within 10 s.',
  },
  CLOCK_AHEAD: {
    means:
      "The machine's clock is far ahead of the time when the data was last in use (setting storage.maxClockStepMs). A wrong clock would make all data look old, so deletion by age is suspended.",
    todo: 'If the time is correct, for example after a long downtime, run `robust-server clock accept` against each node that has this warning. Otherwise correct the clock, and deletion resumes automatically.',
  },
  DATA_FOREIGN: {
    means:
      'The data directory is not empty and is not a RobustMQ data directory, or it belongs to a different cluster than the metadata configured in `meta`.',
    todo: "Use an empty or new directory, or configure the right metadata. If the directory's FORMAT file was removed, restore it.",
  },
  NOT_A_MEMBER: {
    means: '`meta.use` is `raft` or `meta.seeds` is set, but the node is not a member of a cluster yet.',
    todo: 'Set `meta.addrs`. Or start the node once with `--cluster init` to create a cluster, or with `--join HOST:PORT --token-file FILE` to join one.',
  },
  CLUSTER_EXISTS: {
    means:
      'The node has no metadata and would start a new cluster, but it belongs to an existing one: members contact its address, or a member responds at an address in `meta.addrs` or `meta.seeds`.',
    todo: 'Remove its old id with `cluster remove ID --machine-is-off` on a running node, then start it with `cluster join` and an empty data directory. To start a new cluster instead, first stop all nodes of the old one.',
  },
  JOIN_REFUSED: {
    means:
      'The node cannot join the cluster: the peer at the address is not a member or has different TLS settings, the token belongs to another cluster, its `node.id` is taken, or its release lacks a feature that the cluster uses.',
    todo: 'The message says which. The address is `meta.host` and `meta.port` of any member; each has the token in its data directory, in `raft/TOKEN`. A node that has lost its disk cannot reuse its id: run `cluster remove ID --machine-is-off`, and join without `node.id`.',
  },
  TOKEN_INVALID: {
    means: 'The file given with `--token-file` cannot be read, or the token in it is too short.',
    todo: 'Use a token of at least 16 characters, the same on all nodes of the cluster.',
  },
  MEMBER_REMOVED: {
    means: 'The node was removed from the cluster, and its id is never reused.',
    todo: 'Start it with an empty data directory and without `node.id`, and let it join as a new node.',
  },
  NODE_TWICE: {
    means: 'The data directory is a copy of the directory of another running node of the cluster.',
    todo: 'Stop one of the two. To add a node, start it with an empty data directory.',
  },
  ROLES_INVALID: {
    means:
      'The node cannot have these `roles`: it runs alone, the meta role was added or removed after it joined, it lacks the broker role although some records are stored only on its disk, or another node runs a release without roles.',
    todo: 'The message says which. Omit `roles` to give a node all roles.',
  },
  NODE_ID_CHANGED: {
    means: '`node.id` differs from the id of the node that the data directory belongs to.',
    todo: 'Set it to the id in the message, or omit it.',
  },
  DATA_UNUSABLE: {
    means: 'The data directory cannot be created, read or written.',
    todo: 'Check the permissions and the disk, or choose another directory with --data.',
  },
  DIRECTORY_LOCKED: {
    means: 'Another process, or another engine instance, uses this directory.',
    todo: 'Stop the other node, or give each node and each instance its own directory.',
  },
  FORMAT_TOO_NEW: {
    means:
      'The data was written by a newer version, or uses a feature that this release lacks. As a warning: another node was stopped, because its release lacks a feature that is in use.',
    todo: 'Start the newer version. Older versions never modify data in a format they do not know. `robust-server rollback check RELEASE` on an upgraded node lists what blocks a rollback.',
  },
  INSTANCE_CHANGED: {
    means:
      'An engine instance found a different directory or a wiped disk instead of the storage that holds its data. Or its archive was restored into another cluster, which now owns it. Or the data of an engine or broker belongs to a plug-in and `use` selects the built-in of the same name, or the reverse.',
    todo: 'Point the instance back at the old location, or use a new instance name for a new location. After a restore, leave the old node off, or start it without this instance.',
  },
  STORE_UNAVAILABLE: {
    means: "An engine's store (S3, MinIO ...) is not responding, is too slow, or is throttling requests.",
    todo: 'Check that the store is running and reachable. Acknowledged records are safe in it, and appends resume automatically once it is back.',
  },
  STORE_DENIED: {
    means:
      "An engine's store rejects the credentials: they are missing, unknown, expired or lack a required permission, or the clock is wrong.",
    todo: 'The message names the request and what is missing. The engine resumes automatically once the store accepts the credentials. Credentials written in the configuration itself are read only at startup.',
  },
  STORE_MISCONFIGURED: {
    means:
      "An engine's store cannot serve requests with these settings: the bucket does not exist, the region is wrong, or the request is not supported.",
    todo: 'Correct the settings of the instance that the message names.',
  },
  SHARED_PORT_STANDALONE: {
    means:
      "A listener has `reusePort`, but the node is not in a cluster. Another node could bind the same port, and the clients of the two would not see each other's messages.",
    todo: 'Remove `reusePort`, or make all nodes that share the port part of one cluster.',
  },
  PORT_IN_USE: {
    means: 'Another program is using the port. The message names the setting.',
    todo: 'Stop the other program, or choose another port; 0 picks a free one.',
  },
  BIND_FAILED: {
    means:
      'The address and port cannot be bound: the address does not belong to this machine, or the port needs more privileges.',
    todo: 'Correct the setting that the message names.',
  },
  TLS_INVALID: {
    means:
      'A TLS listener, or the connection to etcd, cannot use its certificate, key or CAs. The message names the setting and the reason.',
    todo: "Provide PEM files that the node's user can read, with a key that matches the certificate.",
  },
  TOKEN_KEYS_INVALID: {
    means: 'The keys used to verify tokens cannot be read.',
    todo: 'Set access.tokens.keys to a file with a JWKS or a PEM public key, or to the URL of a JWKS.',
  },
  NOT_AUTHENTICATED: {
    means: 'The node requires authentication, or the user name or password is wrong.',
    todo: 'Set ROBUST_USER and ROBUST_PASSWORD for robust-server, or configure the credentials in your client. `robust-server user ls` lists users.',
  },
  ORIGIN_NOT_ALLOWED: {
    means:
      'A web page from another site tried to change something through the Admin API, or to read from it without a login.',
    todo: "Use robust-server or another non-browser client. Among web pages, only the node's own may make changes.",
  },
  SUBJECT_UNKNOWN: {
    means: 'The schema registry has no such subject, or all its versions are deleted.',
    todo: '`robust-server schema ls` lists the subjects.',
  },
  SUBJECT_INVALID: {
    means: 'The name of a subject is empty, too long, or has control characters.',
    todo: 'Use 1 to 255 printable characters.',
  },
  SCHEMA_UNKNOWN: {
    means: 'No schema has this id, or no version of the subject matches this schema.',
    todo: 'Register the schema, or query the cluster where it was registered.',
  },
  SCHEMA_VERSION_UNKNOWN: {
    means: 'The subject has no such version.',
    todo: '`robust-server schema ls SUBJECT` lists its versions.',
  },
  SCHEMA_VERSION_INVALID: {
    means: 'The schema version is invalid.',
    todo: 'Use a positive number, or `latest`.',
  },
  SCHEMA_INVALID: {
    means:
      'A schema is invalid, too large or too expensive to parse, or refers to something that is not among its references.',
    todo: 'The message says which. Register the schemas that it imports first, and list them as references.',
  },
  SCHEMA_INCOMPATIBLE: {
    means: 'A new version would break the compatibility rule of its subject.',
    todo: 'Change the schema as the message says, or change the rule with `robust-server schema compatibility`.',
  },
  SCHEMA_DELETED: {
    means: 'The subject or version is already soft-deleted.',
    todo: 'To remove it permanently, delete it with `--permanent`.',
  },
  SCHEMA_NOT_DELETED: {
    means: 'A subject or version must be soft-deleted before it can be deleted permanently.',
    todo: 'Delete it without `--permanent` first.',
  },
  SCHEMA_REFERENCED: {
    means: 'The version cannot be deleted, because another schema refers to it.',
    todo: 'Delete that schema first.',
  },
  SCHEMA_LIMIT: {
    means: 'The registry has reached its limit on subjects, versions or bytes.',
    todo: 'Permanently delete schemas that are no longer used.',
  },
  COMPATIBILITY_INVALID: {
    means: 'There is no compatibility rule with this name.',
    todo: 'Use one that the message lists.',
  },
  MODE_INVALID: {
    means: 'The schema registry has no mode with this name. `IMPORT` is not supported.',
    todo: 'Use one that the message lists.',
  },
  MODE_NOT_SET: {
    means: 'The subject has no mode of its own, so the default applies.',
    todo: 'Add `?defaultToGlobal=true` to get the effective mode.',
  },
  SUBJECT_READ_ONLY: {
    means: 'The subject, or the whole schema registry, is in a read-only mode.',
    todo: 'Run `robust-server schema mode [SUBJECT] --set readwrite` first.',
  },
  COMPATIBILITY_NOT_SET: {
    means: 'The subject has no compatibility rule of its own, so the default applies.',
    todo: 'Add `?defaultToGlobal=true` to get the effective rule.',
  },
  USER_UNKNOWN: {
    means: 'The user does not exist.',
    todo: '`robust-server user ls` lists the users.',
  },
  USER_EXISTS: {
    means: 'A user with this name already exists.',
    todo: 'Choose another name, or change the existing user with `robust-server user alter`.',
  },
  USER_INVALID: {
    means: 'The user name is not valid.',
    todo: 'Use 1 to 200 characters without commas or *. The name anonymous is reserved.',
  },
  QUOTA_INVALID: {
    means: 'A quota is not valid.',
    todo: 'Use limits greater than 0, and omit those that should not apply.',
  },
  RULE_INVALID: {
    means:
      'An access rule is not valid. The message says why. As a warning: an earlier release has stored a rule that can never match.',
    todo: 'Correct the rule; `robust-server acl add --help` shows examples. `acl ls` points out invalid stored rules, and `acl delete` removes them.',
  },
  RULE_TOO_WIDE: {
    means:
      'A warning: a rule for a user from mosquitto, such as one for `#`, also allows the Kafka topics and AMQP queues whose names it matches. The log lists the first 20 at startup.',
    todo: 'Run `robust-server import mosquitto --acl FILE --narrow`, or add each rule again with `acl add --mqtt-only`. If a user needs such a topic, give it a rule for the resource `topic`.',
  },
  FILTER_INVALID: {
    means: 'A header or key filter has a syntax error; the message says where.',
    todo: 'Write it like `region=eu,us&tier!=free&key=order-*`; docs/filters.md describes the syntax.',
  },
  MAPPING_INVALID: {
    means: 'A rule that maps MQTT topic names to topics is invalid; the message says which one.',
    todo: 'Correct it under brokers.mqtt in the configuration.',
  },
  TENANT_UNKNOWN: {
    means: 'There is no such tenant. Only `default` exists so far.',
    todo: 'Use the tenant `default`.',
  },
  KAFKA_FRAME_INVALID: {
    means: 'A client sent a frame with an invalid length to the Kafka port. Its connection is closed.',
    todo: 'Check that it is a Kafka client. A request larger than maxRequestBytes also causes this error.',
  },
  KAFKA_REQUEST_INVALID: {
    means:
      'A client sent a request to the Kafka port that does not match its declared type and version. Its connection is closed.',
    todo: 'Check the client: it must use only the versions that ApiVersions lists.',
  },
  MQTT_MALFORMED: {
    means: 'A client sent a malformed packet to the MQTT port. Its connection is closed.',
    todo: 'Check the client; the message names the rule of the specification.',
  },
  MQTT_PROTOCOL: {
    means:
      'An MQTT client violated the protocol: it sent a packet that is forbidden, out of order, or has invalid content. Its connection is closed.',
    todo: 'Check the client; the message names the rule of the specification.',
  },
  MQTT_REFUSED: {
    means: 'A CONNECT was refused.',
    todo: 'The reason code in the CONNACK says why.',
  },
  NODE_STARTING: {
    means: 'The node responds but is not ready yet; the detail says what it is opening.',
    todo: 'Try again in a moment.',
  },
  NODE_DRAINING: { means: 'The node is stopping.', todo: 'Use another node, or wait until it is back.' },
  NODE_FAILED: {
    means:
      'The process, Meta or an engine has failed in a way that only a restart cures. /livez fails, and the node stops.',
    todo: 'Check the log. A supervisor should restart the node; acknowledged records are kept.',
  },
  START_INTERRUPTED: {
    means: 'The node was told to stop during startup; the message says what it was opening.',
    todo: 'Nothing, if the stop was intended. If that step never finishes, check the plug-in or disk that it uses.',
  },
  STOP_TIMED_OUT: {
    means:
      'The node did not stop before its deadline, and killed its own process. The message says what was still open.',
    todo: 'Check the disk, store or plug-in that the message names first. The next start recovers as it does after a crash.',
  },
  ENGINE_UNHEALTHY: {
    means: 'An engine instance reports that it is unhealthy.',
    todo: 'Read the detail: `robust-server status` and /readyz?verbose show it.',
  },
  LOOP_STUCK: {
    means: 'A background loop has made no progress for too long.',
    todo: 'Check the log for its errors. If the problem persists, restart the node and report it.',
  },
  MAINTENANCE_BEHIND: {
    means:
      'Background work on an engine instance has waited for more than ten minutes. Its store may hold data that should have been deleted.',
    todo: "Check the log for the instance's errors, then the store's speed and the instance's `requestBudget`.",
  },
  // command line and Admin API
  USAGE: { means: 'The command line is invalid.', todo: 'Run the command with --help.' },
  ADMIN_UNREACHABLE: {
    means: 'No node responds at the admin address.',
    todo: 'Start a node, or specify its address with --admin URL.',
  },
  FILE_NOT_WRITTEN: { means: 'A command could not write its output file.', todo: 'Choose another file name.' },
  NOT_FOUND: { means: 'The Admin API has no such path.', todo: 'GET /openapi.json lists the available routes.' },
  REQUEST_INVALID: {
    means: 'A request to the Admin API is malformed: it is not JSON, is too large, or has invalid fields.',
    todo: 'Compare it with /openapi.json.',
  },
  HOST_NOT_ALLOWED: {
    means:
      'A request to the Admin API used a host name that the node does not know. A web page may have pointed that name at the node (DNS rebinding).',
    todo: 'Use an IP address or localhost, or add the name to admin.allowedHosts.',
  },
  NOT_AUTHORIZED: { means: 'The client lacks the permission.', todo: 'Ask an operator for it.' },
  AMQP_REFUSED: {
    means: "The broker refused an AMQP client's request. The client receives a reply code and the reason.",
    todo: 'Read the reply text, which the client library shows when the channel or connection is closed.',
  },
  ROCKETMQ_REFUSED: {
    means: "The broker refused a RocketMQ client's request. The client receives a code and the reason.",
    todo: 'Read the message of the exception that the client library throws.',
  },
  // queues
  QUEUE_INVALID: {
    means: 'The queue name is empty, longer than 249 bytes or contains U+0000, or a setting is out of range.',
    todo: 'Correct what the message names.',
  },
  QUEUE_UNKNOWN: {
    means: 'The queue does not exist.',
    todo: 'Check the name; `robust-server queue ls` lists the queues.',
  },
  QUEUE_ACTIVE: {
    means: 'The queue has active members, which would continue from their current offsets.',
    todo: 'Stop its consumers, then try again. A consumer that died without leaving is removed after 45 s.',
  },
  QUEUES_TOO_MANY: {
    means: 'The shard of `__queues` that would store this queue already holds 10,000 queues.',
    todo: 'Delete unused queues.',
  },
  DEAD_LETTER_UNKNOWN: {
    means: 'There is no dead letter with that id, or it was retried or dropped.',
    todo: '`robust-server dead ls TOPIC` lists the pending dead letters.',
  },
  // consumer groups
  GROUP_ACTIVE: {
    means: 'The consumer group has active members, which would continue from their current offsets.',
    todo: 'Stop its consumers, then try again. A consumer that died without leaving is removed after its session timeout.',
  },
  GROUP_UNKNOWN: {
    means: 'The consumer group does not exist: it has neither members nor committed offsets.',
    todo: 'Check the name; `robust-server group ls` lists the groups.',
  },
  INTERNAL: {
    means: 'An unexpected error occurred. This is a bug.',
    todo: "Check the node's log and report what you find.",
  },
  // requests to the storage
  INVALID_ARGUMENT: { means: `An argument is out of range. ${NOTHING_APPLIED}.`, todo: 'Correct the call.' },
  NOT_SUPPORTED: {
    means: 'The engine does not support this operation, as its capabilities declare.',
    todo: 'Choose an engine that does: `robust-server engines ls` lists their capabilities.',
  },
  BATCH_INVALID: {
    means: `The bytes are not a valid record batch: the structure, length or checksum is wrong. ${NOTHING_APPLIED}.`,
    todo: 'The client or the network corrupted the batch. Send it again; if the error persists, upgrade the client.',
  },
  BATCH_TOO_LARGE: {
    means: `A batch exceeds the size limit of the topic or its engine. ${NOTHING_APPLIED}.`,
    todo: "Send smaller batches, or raise the topic's maxMessageBytes.",
  },
  MESSAGE_UNKNOWN: {
    means: 'No delayed message with this id is pending: it was delivered or cancelled, or never existed.',
    todo: '`robust-server later ls` lists the pending messages.',
  },
  SESSION_UNKNOWN: {
    means: 'The MQTT client id has no persistent session: it has expired or was deleted, or the client asked for none.',
    todo: '`robust-server session ls` lists the sessions.',
  },
  KEY_UNKNOWN: {
    means: 'The compacted topic has no record with the requested key.',
    todo: 'Check the key: it is compared byte by byte. A key whose newest record has no value counts as deleted.',
  },
  NOT_COMPACTED: {
    means: 'Lookup by key was requested on a topic that is not compacted.',
    todo: 'Read the topic with `robust-server sub`, or set its `cleanup` to `compact`.',
  },
  KEYS_TOO_MANY: {
    means: 'The topic has more keys than a node indexes in memory for lookup by key.',
    todo: 'Read the topic with `robust-server sub`, or with a Kafka client.',
  },
  KEY_MISSING: {
    means: `A record without a key was sent to a compacted topic, where it could never be replaced. ${NOTHING_APPLIED}.`,
    todo: 'Send a key with each record, or set `cleanup` of the topic to `delete`.',
  },
  PRIORITY_MISMATCH: {
    means: `The topic holds an AMQP queue with priorities, and a record was sent to the shard of another priority. ${NOTHING_APPLIED}.`,
    todo: 'Send the record to the partition whose number is its header `robust.amqp.priority`, or to partition 0 without that header.',
  },
  QUEUE_FULL: {
    means: `The topic holds an AMQP queue with \`x-overflow: reject-publish\`, and the batch would exceed its limit. ${NOTHING_APPLIED}.`,
    todo: 'Send it again when the queue has been consumed. A batch must not be larger than the limit of the queue.',
  },
  SCHEMA_MISMATCH: {
    means: `A record does not match its topic's schema. ${NOTHING_APPLIED}.`,
    todo: 'The message says which part does not match. Correct the record, or register a schema version that allows it.',
  },
  OFFSET_MISMATCH: {
    means: `An append did not begin at the end of the segment. ${NOTHING_APPLIED}.`,
    todo: 'Only engines and their tests see this error: append at the end of the segment.',
  },
  OFFSET_TRIMMED: {
    means: 'The offset is before the first retained record.',
    todo: 'Continue from the start offset given in the error. Raise the retention if consumers need older records.',
  },
  OFFSET_BEYOND_END: {
    means: 'The offset is past the last record.',
    todo: 'Continue from the end offset given in the error. This is normal after a memory topic has lost its records in a crash.',
  },
  SEGMENT_EXISTS: { means: 'A segment with this id already exists.', todo: 'Use a new id: ids are never reused.' },
  SEGMENT_SEALED: {
    means: 'The segment is sealed and accepts no more appends.',
    todo: 'Core opens the next segment automatically.',
  },
  SEGMENT_NOT_SEALED: {
    means: 'The segment is still being written; only its writer can read it.',
    todo: 'Recover it first, or read through the writer.',
  },
  SEGMENT_UNKNOWN: {
    means: 'The engine certainly never had this segment, or it was deleted.',
    todo: 'Readers look up the chain again automatically. If the error persists, the engine has older or different data than Meta, for example after one disk was restored. Put the right disk back, or abandon the segment with `robust-server topic recover TOPIC --accept-loss`.',
  },
  SEGMENT_LOST: {
    means: 'The engine had this segment, or may have had it, and it is gone.',
    todo: 'Put the disk or the store back. If that is not possible, `robust-server topic recover TOPIC --accept-loss` serves the rest. Lost offsets are never used again.',
  },
  SEGMENT_MUST_ROLL: {
    means: 'The engine requires a new segment.',
    todo: 'Core opens one automatically and continues.',
  },
  CORRUPT: {
    means:
      'Stored data is damaged before a point that is known to have been fully written. It is never silently truncated.',
    todo: 'Check the disk, and restore the file named in the message from a backup. The rest of the node keeps running.',
  },
  DISK_FULL: {
    means: `The disk is full: the append was refused before it began, or the node could not start. ${NOTHING_APPLIED}.`,
    todo: "Free space until the disk has the engine's reserveBytes (64 MiB by default) and at least 1 MiB more; /readyz says how much is missing. Freeing less changes nothing. Delete other files or grow the disk, or delete large topics or lower their retention. Appends resume without a restart, and clients may retry.",
  },
  BACKPRESSURE: {
    means: `Too much data is in flight to this shard. ${NOTHING_APPLIED}.`,
    todo: 'Wait until earlier appends are acknowledged, then send again.',
  },
  FENCED: {
    means: 'Another owner has taken over this segment.',
    todo: 'Core determines automatically what was applied. Clients should refresh their metadata.',
  },
  WRITER_FAILED: {
    means: 'The writer of a segment has failed; the append may or may not have been applied.',
    todo: 'An idempotent producer can retry without creating duplicates.',
  },
  IO_ERROR: {
    means: 'The disk or the store reported an error; the append may or may not have been applied.',
    todo: 'Check the disk. Core continues in a new segment.',
  },
  TIMEOUT: {
    means: 'The operation timed out; it may still be applied.',
    todo: 'An idempotent producer can retry. If this happens often, the disk is too slow for the load.',
  },
  ABORTED: { means: 'The caller cancelled the operation.', todo: 'Nothing.' },
  CLOSED: {
    means: `The node or the engine is closing. ${NOTHING_APPLIED}, unless the error says \`outcome: unknown\`, which means the append was already in flight.`,
    todo: 'Try again when it is back.',
  },
  NOT_OWNER: { means: `Another node owns this shard. ${NOTHING_APPLIED}.`, todo: 'Refresh the metadata.' },
  NODE_DOWN: {
    means: 'The node that holds this shard is down, or too few nodes with a replica of a segment are up.',
    todo: 'Start the nodes that `robust-server cluster status` shows as down. If a disk is permanently lost: `robust-server cluster remove NODE --machine-is-off`.',
  },
  NODE_IMPAIRED: {
    means:
      'A node runs but cannot serve: its journal disk is full, broken, hung or very slow, or it is cut off from other nodes. The other nodes take its shards over.',
    todo: 'Check its disk, or the network to `cluster.port` and `meta.port`. The node recovers without a restart.',
  },
  NO_REDUNDANCY: {
    means: 'One more failed node would leave too few voters, journal nodes or brokers, and the cluster would stop.',
    todo: 'Start or repair the nodes that are down or impaired, or let more nodes join.',
  },
  VOTER_DOWN: {
    means: 'A voter of Meta is down. A member without a vote takes its place after `meta.replaceAfterMs`.',
    todo: 'Start the node, or remove it if it is lost. If it returns after its replacement, it becomes the spare member.',
  },
  REJOIN_BLOCKED: {
    means: 'A member has returned with an empty data directory, and its old one had records that no healthy node has.',
    todo: 'Mount its disk, or start the other nodes. If the records are lost, delete their topics or run `cluster remove ID --machine-is-off --accept-data-loss`. The node then joins by itself.',
  },
  NODE_RESTORING: {
    means: 'A new node is taking over the replicas and the vote of a removed one. It fails `/readyz/node` meanwhile.',
    todo: 'Wait before you stop another member. If it lasts, start the nodes that are down, including a broker, and read the log of the new node.',
  },
  QUORUM_AT_RISK: {
    means:
      'Stopping this node would leave too few voters, journal nodes or brokers. Other draining nodes count as stopped.',
    todo: 'Start or repair the other nodes, undo their drain, or let more nodes join. `--force` moves its shards anyway, but stopping it still causes the outage.',
  },
  DATA_AT_RISK: {
    means:
      'Removing this node would lose records: it has the last copy of a segment, or an open segment needs its replica. Nothing was changed.',
    todo: 'Start the nodes that are down and run `robust-server cluster drain NODE --decommission`. If its disk is permanently lost, repeat the command with `--accept-data-loss`.',
  },
  CLOCKS_DIFFER: {
    means:
      "This node's clock differs by more than ten seconds from those of most other permanent members. If they are a majority, the node uses their time for retention and expiry.",
    todo: 'Synchronize the clock with NTP or chrony.',
  },
  ROLE_MISSING: {
    means: 'No running node has the broker role, or none has the journal role.',
    todo: 'Start or add a node with that role. `robust-server cluster status` shows the roles of all nodes.',
  },
  RULES_HELD: {
    means:
      'A single node started with rules or defaults that would put existing topics on a less durable engine, or delete their records because the rule that kept them no longer applies. These topics keep the settings concerned; the rest of the new rules is in effect.',
    todo: 'Correct the rules and send SIGHUP, or change the named topics with `robust-server topic alter`. `robust-server cluster rules --apply --accept-data-loss` applies the rules as they are, also on a single node.',
  },
  RULES_DIFFER: {
    means:
      "The topic rules and defaults in this node's configuration differ from the cluster's. The cluster's rules apply.",
    todo: '`robust-server cluster rules` shows both. Correct the file, or apply its rules to all nodes with --apply.',
  },
  TOO_FEW_MACHINES: {
    means:
      "Nodes share a machine (`node.machine` or `node.scheduledOn`), so segments get fewer replicas than configured, or one machine's failure would take several replicas or Meta's majority.",
    todo: 'Run the journal nodes and voters on more machines. If they already are, give each machine its own name in `node.machine`.',
  },
  TOO_MANY_NODES: {
    means:
      'The cluster has more nodes than `cluster.maxNodes`, or than 50 if that is unset. They keep serving, but the load on Meta grows with their number.',
    todo: 'Remove nodes, or raise `cluster.maxNodes`.',
  },
  TOO_MANY_SHARDS: {
    means:
      'All topics together have more shards than `storage.maxShards`, or than 100,000 if that is unset. They are still served, but memory use and failover time grow with their number.',
    todo: 'Delete unused topics, or raise `storage.maxShards`.',
  },
  ONLY_COPY: {
    means: 'The node cannot be drained, or the shard cannot be moved, because no other node can read the records.',
    todo: 'Accept a short outage with `robust-server cluster drain NODE --force`, or first move these topics to an engine that all nodes can reach.',
  },
  ARCHIVE_EMPTY: {
    means: "The archive's store is readable but has no manifest of this cluster.",
    todo: "Check the instance's endpoint, bucket and prefix, and select the cluster with --cluster if the store holds several. A cluster writes its first manifest within a minute of archiving something.",
  },
  SNAPSHOTS_OFF: {
    means: 'No snapshot location is configured.',
    todo: 'Set snapshots.dir or snapshots.engine and restart the node. Commands that only use the store also take --dir.',
  },
  SNAPSHOT_UNKNOWN: {
    means: 'The store has no snapshot with this name. An interrupted snapshot does not count.',
    todo: 'See `robust-server snapshot ls`.',
  },
  SNAPSHOT_EXISTS: {
    means: 'The cluster already has a snapshot with this name.',
    todo: 'Choose another name, or delete that snapshot.',
  },
  SNAPSHOT_BUSY: {
    means: 'Another snapshot is being taken, or snapshots are being deleted.',
    todo: 'Try again when that has finished. The lock of a killed process expires within two minutes.',
  },
  SNAPSHOT_DISTURBED: {
    means: 'A node did not respond, or shards changed owners, so the snapshot would be inconsistent.',
    todo: 'Take the snapshot again. Data that was already stored is reused.',
  },
  SNAPSHOT_DAMAGED: {
    means: 'A file of the snapshot is missing, or does not match its checksum.',
    todo: 'Use another snapshot, or restore the file from a backup. While the cluster is running, `snapshot create --full` stores everything again.',
  },
  DATA_NOT_EMPTY: {
    means: '`snapshot restore` found data in the data directory, the metadata or the storage of an engine.',
    todo: 'Use a new data directory, and new directories for engines that have their own dir.',
  },
  RESTORE_UNFINISHED: {
    means:
      '`archive restore` or `snapshot restore` was interrupted in this data directory, so only some topics are restored.',
    todo: 'Run the same command again to resume, or start over with an empty data directory. Until then, the node does not start.',
  },
  TABLE_UNKNOWN: {
    means: 'No Iceberg table has this name, or several kept tables come from topics with this name.',
    todo: 'Use the name that `robust-server table ls` shows. A new table appears a moment after its topic gets the `table` setting.',
  },
  TABLE_FAILING: {
    means:
      "Writing or maintaining a topic's table has failed three times in a row, or the folder of a deleted topic's table cannot be closed. Clients are not affected, and the node keeps retrying.",
    todo: 'Fix the cause that `robust-server table describe TOPIC` shows, such as an unreachable store or a missing permission.',
  },
  TABLE_BEHIND: {
    means:
      "A topic's table is more than a minute late. Retention keeps the records that the table lacks, so the topic grows. This is normal while a new table copies a long log.",
    todo: 'See the lag and any error with `robust-server table describe TOPIC`. To release the records, run `robust-server topic alter TOPIC --table-to none`.',
  },
  TABLE_DAMAGED: {
    means: 'A file of a table is missing or cannot be read.',
    todo: 'Check that all nodes use the same bucket or shared directory, and restore deleted files. Otherwise `robust-server table drop` rebuilds the table, but only from the records that are still in the log.',
  },
  TOPIC_UNKNOWN: { means: 'The topic does not exist.', todo: 'Create it, or enable autoCreateTopics.' },
  TOPIC_EXISTS: {
    means: 'A topic with this name already exists.',
    todo: 'Choose another name, or alter the existing topic.',
  },
  TOPIC_INVALID: {
    means: "The topic's name or one of its settings is invalid; the message says which.",
    todo: 'A name has at most 249 letters, digits, dots, _ and -; docs/configuration.md lists the settings.',
  },
  SHARD_UNKNOWN: {
    means: 'The topic has no shard with this number.',
    todo: 'Shards are numbered from 0 to the shard count minus one.',
  },
  ENGINE_UNKNOWN: {
    means: 'No engine instance with this name is configured.',
    todo: '`robust-server engines ls` lists the configured instances.',
  },
  ENGINE_NOT_EMPTY: {
    means: 'The instance was not removed, because deleted records are still in its store. Each attempt deletes more.',
    todo: 'Repeat `robust-server engines remove`. If the store is gone for good, `--keep-objects` skips the deletion.',
  },
  RULES_RISK_DATA: {
    means:
      'New rules or defaults would put an existing topic on a less durable engine, or delete its records because the rule that kept them no longer applies. The previous rules remain in effect.',
    todo: 'Correct the rules, or change the named topics first with `robust-server topic alter`. In a cluster, `cluster rules --apply --accept-data-loss` applies the rules as they are.',
  },
  WEAKER_DURABILITY: {
    means: 'The topic would move to an engine that is less durable than its current one.',
    todo: 'If that is intended, confirm with --allow-weaker-durability.',
  },
  SEQUENCE_GAP: {
    means: `An idempotent producer skipped a sequence number: a batch before this one is missing. ${NOTHING_APPLIED}.`,
    todo: 'Clients handle this: they send the missing batch first, or start over with a new producer id.',
  },
  TRANSACTION_STATE: {
    means: `A batch arrived after its transaction had ended, or outside its producer's open transaction. ${NOTHING_APPLIED}.`,
    todo: 'Abort the transaction and send the records in a new one.',
  },
  PRODUCER_FENCED: {
    means: `A newer instance of this producer has taken its place. ${NOTHING_APPLIED}.`,
    todo: 'Stop the older one.',
  },
  // state of brokers
  NOT_COORDINATOR: {
    means: 'Another node coordinates this group, session or transaction. The request may or may not have been applied.',
    todo: 'Clients look up the coordinator and retry there.',
  },
  COORDINATOR_LOADING: {
    means:
      'The node is loading the state of this group, session or transaction from its log, after startup or after a change failed to be written. That change may or may not have been applied.',
    todo: "Clients retry automatically. If the error persists, the node's log says why the state cannot be read.",
  },
  // Meta
  META_GUARD_FAILED: {
    means: 'The same metadata was changed concurrently.',
    todo: 'Try again.',
  },
  META_LIMIT: { means: 'A metadata change is too large.', todo: 'Split it; names and settings must stay small.' },
  META_COMPACTED: {
    means: 'The history of changes since that revision has been compacted.',
    todo: 'Watchers reload the whole state automatically.',
  },
  META_UNAVAILABLE: {
    means:
      'The Meta Service did not respond; the change may or may not have been applied. If a node fails to start with this error, the etcd configured in `meta` did not respond.',
    todo: "Try again. If the error persists, check the message and the node's log for the cause.",
  },
};
