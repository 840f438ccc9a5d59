/** What an error code means and what to do: the source of docs/metrics-and-errors.md and of `robust-server explain`. */
export interface Explanation {
  readonly means: string;
  readonly todo: string;
}

const NONE = 'Nothing was applied';

export const ERRORS: Readonly<Record<string, Explanation>> = {
  // configuration
  CONFIG_NOT_FOUND: {
    means: 'The configuration file named with -c is not there.',
    todo: 'Check the path, or write a file to start from with `robust-server config init`. A single node needs no file.',
  },
  CONFIG_UNREADABLE: {
    means: 'The configuration file is there but cannot be read.',
    todo: 'Give the user of the server the right to read it; a directory, a pipe or a device is no file.',
  },
  CONFIG_TOO_LARGE: {
    means: 'The configuration file is larger than 1 MiB.',
    todo: 'It is probably the wrong file: look at what -c names.',
  },
  CONFIG_ENCODING: {
    means:
      'At the line and column in the message, the configuration file has a character that is neither UTF-8 nor UTF-16.',
    todo: 'Save the file as UTF-8.',
  },
  CONFIG_SYNTAX: {
    means: 'The file is not valid YAML at the line and column in the message.',
    todo: 'Look there for a missing bracket, quote or space behind a colon; indent with spaces.',
  },
  CONFIG_DUPLICATE_KEY: {
    means: 'A key stands twice in one map, so that one of the two would be lost.',
    todo: 'Keep one of the two.',
  },
  CONFIG_TOO_COMPLEX: {
    means: 'The file is nested too deeply, or its aliases stand for more than 20,000 values.',
    todo: 'Use fewer anchors and aliases, and fewer levels.',
  },
  CONFIG_OVERRIDE: {
    means: 'A --set flag or an environment variable cannot be understood.',
    todo: 'Write --set path=value, for example --set brokers.kafka.port=9093; lists are reached with topics[0].engine.',
  },
  CONFIG_UNKNOWN_KEY: {
    means: 'There is no setting of this name at this place.',
    todo: 'Take the suggestion in the message; `robust-server config print` shows all settings, docs/configuration.md explains them.',
  },
  CONFIG_MISSING: { means: 'A setting that has no default is not there.', todo: 'Add it where the message points.' },
  CONFIG_TYPE: {
    means: 'The value is of the wrong kind: a text where a number belongs, for instance.',
    todo: 'Write a value of the kind that the message asks for; units look like 10m and 128MiB.',
  },
  CONFIG_VALUE: {
    means: 'The value is of the right kind but not allowed: out of range, or not one of the choices.',
    todo: 'Choose one that the message allows.',
  },
  CONFIG_ENGINE_UNKNOWN: {
    means: 'A topic rule or the default names an engine instance that the section `engines` does not have.',
    todo: 'Name one of those there, or add the instance. `local` and `memory` are always there.',
  },
  // plug-ins
  PLUGIN_NOT_FOUND: {
    means: 'No engine or broker was found under this name. The message lists the places that were tried.',
    todo: 'Install the package where the configuration file is, or name a path that begins with ./',
  },
  PLUGIN_LOAD_FAILED: {
    means: 'The plug-in was found but threw an error when it was imported, or its import never ends.',
    todo: 'Read the reason in the message: often a dependency of the plug-in is not installed.',
  },
  PLUGIN_NO_EXPORT: {
    means: 'The module has no default export that is a plug-in.',
    todo: 'Its author must write `export default defineEngine({...})` (or defineBroker).',
  },
  PLUGIN_INVALID: {
    means: 'A field of the plug-in is missing or wrong; the message says which.',
    todo: 'Upgrade the plug-in or tell its author.',
  },
  PLUGIN_API_VERSION: {
    means: 'The plug-in was written for another version of the contract than this server serves.',
    todo: 'Upgrade whichever of the two is older.',
  },
  PLUGIN_NAME_CLASH: {
    means: 'Two plug-ins have the same name, or one has the name of a plug-in that comes with the server.',
    todo: 'Use only one of them, or have one renamed.',
  },
  // the node
  ANONYMOUS_ACCESS: {
    means:
      'Clients without a login may read or change data, and other machines or web pages can reach the port that the warning names.',
    todo: 'Set access.anonymous to refused and add users. On a trusted network, set `insecure: true` beside the host of that port.',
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
    todo: 'Check the service. The warning ends with the first login that it answers.',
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
      'A certificate of a listener, or the last of the authorities that it trusts, expires soon or has expired. Open connections go on after that, and new ones fail.',
    todo: 'Replace the file that the warning names. The node reads it within 10 s.',
  },
  CLOCK_AHEAD: {
    means:
      'The clock of the machine is far ahead of when the data was last in use (setting storage.maxClockStepMs). By a wrong clock everything would be old, so nothing is deleted for its age.',
    todo: 'If the time is right, as after a long pause, run `robust-server clock accept`. If it is wrong, correct it: deletion goes on by itself.',
  },
  DATA_FOREIGN: {
    means:
      'The data directory has files in it and is not one of RobustMQ, or it belongs to another cluster than the metadata that `meta` in the configuration names.',
    todo: 'Name an empty or new directory, or the right metadata. If the file FORMAT of the directory was removed, restore it.',
  },
  NOT_A_MEMBER: {
    means: '`meta.use` is `raft` or `meta.seeds` is set, and the data directory belongs to no member of a cluster yet.',
    todo: 'Start the node once with `--cluster init` to found a cluster, or with `--join HOST:PORT --token-file FILE` to join one.',
  },
  CLUSTER_EXISTS: {
    means:
      'The node has no metadata and would start a new cluster, but it belongs to an existing one: members call its address, or one answers at an address in `meta.seeds`.',
    todo: 'Remove its old id with `cluster remove ID --machine-is-off` on a running node, then start it with `cluster join` and an empty data directory. To start a new cluster instead, first stop all nodes of the old one.',
  },
  JOIN_REFUSED: {
    means:
      'The node cannot join the cluster: what answers at the address is not a member or has other TLS settings, the token is that of another cluster, or its `node.id` is taken.',
    todo: 'The message says which. The address is `meta.host` and `meta.port` of any member; each has the token in its data directory, in `raft/TOKEN`. A node that has lost its disk cannot have its id back: run `cluster remove ID --machine-is-off`, and join without `node.id`.',
  },
  TOKEN_INVALID: {
    means: 'The file that `--token-file` names cannot be read, or what is in it is too short for a secret.',
    todo: 'Write at least 16 letters into it, the same on all nodes of the cluster.',
  },
  MEMBER_REMOVED: {
    means: 'The node was taken out of the cluster, and its id is never used again.',
    todo: 'Start it with an empty data directory and without `node.id`, and let it join as a new node.',
  },
  NODE_TWICE: {
    means: 'The data directory is a copy of that of another node of the cluster, which runs.',
    todo: 'Stop one of the two. To add a node, start it with an empty data directory.',
  },
  ROLES_INVALID: {
    means:
      'The node cannot have these `roles`: it is alone, the role meta was added or taken away after it joined, it is no broker though records lie on its disk alone, or another node runs a release without roles.',
    todo: 'The message says which. Leave out `roles` for a node that does everything.',
  },
  NODE_ID_CHANGED: {
    means: '`node.id` is not the number of the node to which the data directory belongs.',
    todo: 'Set it to the number in the message, or leave it out.',
  },
  DATA_UNUSABLE: {
    means: 'The data directory cannot be made, read or written.',
    todo: 'Check the rights and the disk, or choose another directory with --data.',
  },
  DIRECTORY_LOCKED: {
    means: 'Another process, or another engine instance, uses this directory.',
    todo: 'Stop the other node, or give each node and each instance a directory of its own.',
  },
  FORMAT_TOO_NEW: {
    means: 'The data was written by a newer version.',
    todo: 'Start that version. Older versions never change data that they do not know.',
  },
  INSTANCE_CHANGED: {
    means:
      'An engine instance did not find the storage that holds its data, but another directory or a wiped disk. Or its archive was restored into another cluster, which owns it now.',
    todo: 'Point the instance at the old place again, or give a new place a new instance name. After a restore leave the old node off, or start it without this instance.',
  },
  STORE_UNAVAILABLE: {
    means: 'The store behind an engine (S3, MinIO ...) does not answer, answers too late, or asks for fewer requests.',
    todo: 'Check that it runs and can be reached. What was acknowledged is in it; appends go on by themselves once it is back.',
  },
  STORE_DENIED: {
    means:
      'The store behind an engine refuses the credentials: none, unknown, expired, without a right that is needed, or by a clock that is wrong.',
    todo: 'The message names the request and what is missing. It goes on by itself once the store accepts the credentials; those that stand in the configuration itself are read at a start.',
  },
  STORE_MISCONFIGURED: {
    means:
      'The store behind an engine cannot do what is asked with these settings: no such bucket, another region, a request it does not know.',
    todo: 'Correct the settings of the instance that the message names.',
  },
  PORT_IN_USE: {
    means: 'Another program has the port. The message names the setting.',
    todo: 'Stop the other program, or choose another port; 0 takes a free one.',
  },
  BIND_FAILED: {
    means: 'The address and port cannot be bound: not an address of this machine, or a port that needs more rights.',
    todo: 'Correct the setting that the message names.',
  },
  TLS_INVALID: {
    means:
      'A listener with TLS, or the connection to an etcd, cannot use its certificate, key or authorities. The message names the setting and the reason.',
    todo: 'Give PEM files that the user of the node may read, with the key that belongs to the certificate.',
  },
  TOKEN_KEYS_INVALID: {
    means: 'The keys that tokens are checked with cannot be read.',
    todo: 'Let access.tokens.keys name a file with a JWKS or a public key in PEM, or the URL of a JWKS.',
  },
  NOT_AUTHENTICATED: {
    means: 'The node requires authentication, or user name and password are wrong.',
    todo: 'Set ROBUST_USER and ROBUST_PASSWORD for robust-server, or send them with the protocol. `robust-server user ls` lists users.',
  },
  ORIGIN_NOT_ALLOWED: {
    means:
      'A web page of another site tried to change something through the Admin HTTP, or to read from it without a login.',
    todo: 'Use robust-server, or a program: only web pages of the node itself may change something.',
  },
  SUBJECT_UNKNOWN: {
    means: 'The schema registry has no such subject, or all its versions are deleted.',
    todo: '`robust-server schema ls` shows those that are there.',
  },
  SUBJECT_INVALID: {
    means: 'The name of a subject is empty, too long, or has control characters.',
    todo: 'Use 1 to 255 printable characters.',
  },
  SCHEMA_UNKNOWN: {
    means: 'No schema has this id, or no version of the subject is this schema.',
    todo: 'Register the schema, or ask the cluster in which it was registered.',
  },
  SCHEMA_VERSION_UNKNOWN: {
    means: 'The subject has no such version.',
    todo: '`robust-server schema ls SUBJECT` shows those that are there.',
  },
  SCHEMA_VERSION_INVALID: {
    means: 'What stands for a version is none.',
    todo: 'Give a number from 1, or `latest`.',
  },
  SCHEMA_INVALID: {
    means:
      'A schema is wrong, too large or too costly to read, or refers to something that is not among its references.',
    todo: 'The message says what. Register what it imports first, and name that as a reference.',
  },
  SCHEMA_INCOMPATIBLE: {
    means: 'A new version would break the compatibility rule of its subject.',
    todo: 'Change the schema as the message says, or the rule: `robust-server schema compatibility`.',
  },
  SCHEMA_DELETED: {
    means: 'The subject or version is deleted softly already.',
    todo: 'To remove it for good, delete it with `--permanent`.',
  },
  SCHEMA_NOT_DELETED: {
    means: 'Only what was deleted softly can be deleted permanently.',
    todo: 'Delete it without `--permanent` first.',
  },
  SCHEMA_REFERENCED: {
    means: 'Another schema refers to the version that was to be deleted.',
    todo: 'Delete that schema first.',
  },
  SCHEMA_LIMIT: {
    means: 'The registry has as many subjects, versions or bytes as it can keep.',
    todo: 'Delete permanently what is no longer used.',
  },
  COMPATIBILITY_INVALID: {
    means: 'There is no compatibility rule of this name.',
    todo: 'Use one that the message lists.',
  },
  MODE_INVALID: {
    means: 'The schema registry has no mode of this name. `IMPORT` is not supported.',
    todo: 'Use one that the message lists.',
  },
  MODE_NOT_SET: {
    means: 'The subject has no mode of its own: the default holds.',
    todo: 'Ask with `?defaultToGlobal=true` for the mode in force.',
  },
  SUBJECT_READ_ONLY: {
    means: 'The subject, or the whole schema registry, is in a read-only mode.',
    todo: 'Run `robust-server schema mode [SUBJECT] --set readwrite` first.',
  },
  COMPATIBILITY_NOT_SET: {
    means: 'The subject has no compatibility rule of its own: the default holds.',
    todo: 'Ask with `?defaultToGlobal=true` for the rule in force.',
  },
  USER_UNKNOWN: {
    means: 'There is no user of this name.',
    todo: '`robust-server user ls` lists those that are there.',
  },
  USER_EXISTS: {
    means: 'There is a user of this name already.',
    todo: 'Take another name, or change the one that is there with `robust-server user alter`.',
  },
  USER_INVALID: {
    means: 'The name of a user is not valid.',
    todo: 'Use 1 to 200 characters without commas and *, and another name than anonymous.',
  },
  QUOTA_INVALID: {
    means: 'A quota is not valid.',
    todo: 'Give limits of more than 0; leave out those that should not hold.',
  },
  RULE_INVALID: {
    means:
      'An access rule is not valid. The message says why. As a warning: an earlier release has stored a rule that can never match.',
    todo: 'Correct it; `robust-server acl add --help` shows examples. `acl ls` names stored ones, and `acl delete` removes them.',
  },
  FILTER_INVALID: {
    means: 'A filter by header or key is not written as it has to be; the message says where.',
    todo: 'Write it as `region=eu,us&tier!=free&key=order-*`; docs/filters.md has the rules.',
  },
  MAPPING_INVALID: {
    means: 'A rule that maps MQTT topic names to topics is wrong; the message says which one.',
    todo: 'Correct it under brokers.mqtt in the configuration.',
  },
  TENANT_UNKNOWN: {
    means: 'There is no such tenant. Only `default` exists so far.',
    todo: 'Use the tenant `default`.',
  },
  KAFKA_FRAME_INVALID: {
    means: 'What a client sent to the Kafka port has no valid length. Its connection is closed.',
    todo: 'Is it a Kafka client? A larger request than maxRequestBytes gives this, too.',
  },
  KAFKA_REQUEST_INVALID: {
    means: 'What a client sent to the Kafka port is not the request it says it is. Its connection is closed.',
    todo: 'Check the client: it must stay with the versions that ApiVersions lists.',
  },
  MQTT_MALFORMED: {
    means: 'What a client sent to the MQTT port is no MQTT packet. Its connection is closed.',
    todo: 'Check the client; the message names the rule of the specification.',
  },
  MQTT_PROTOCOL: {
    means: 'An MQTT client sent a packet that must not come, not now, or not so. Its connection is closed.',
    todo: 'Check the client; the message names the rule of the specification.',
  },
  MQTT_REFUSED: {
    means: 'A CONNECT was refused.',
    todo: 'The reason code in the CONNACK says why.',
  },
  NODE_STARTING: {
    means: 'The node answers but is not yet ready; the detail names what it is opening.',
    todo: 'Try again in a moment.',
  },
  NODE_DRAINING: { means: 'The node is stopping.', todo: 'Use another node, or wait until it is back.' },
  NODE_FAILED: {
    means: 'An error occurred that the node cannot recover from; it stops.',
    todo: 'Read the log. A supervisor should start the node again: what was acknowledged is kept.',
  },
  START_INTERRUPTED: {
    means: 'The node was told to stop before it had started; the message names what it was opening.',
    todo: 'Nothing, if you meant it. If that step never ends, look at the plug-in or the disk behind it.',
  },
  STOP_TIMED_OUT: {
    means:
      'The node had not stopped at its deadline, and killed its own process. The message names what was still open.',
    todo: 'Check the disk, store or plug-in that the message names first. The next start recovers as it does after a crash.',
  },
  ENGINE_UNHEALTHY: {
    means: 'An engine instance reports that it does not work.',
    todo: 'Read the detail: `robust-server status` and /readyz?verbose show it.',
  },
  LOOP_STUCK: {
    means: 'A background loop has made no progress for too long.',
    todo: 'Read the log for its errors; if it stays, start the node again and report it.',
  },
  // command line and Admin HTTP
  USAGE: { means: 'The command line is wrong.', todo: 'Add --help to the verb.' },
  ADMIN_UNREACHABLE: {
    means: 'No node answers at the admin address.',
    todo: 'Start a node, or name its address with --admin URL.',
  },
  FILE_NOT_WRITTEN: { means: 'A file that a command should write was not written.', todo: 'Name another file.' },
  NOT_FOUND: { means: 'The Admin HTTP has no such path.', todo: 'GET /openapi.json lists what there is.' },
  REQUEST_INVALID: {
    means: 'A request to the Admin HTTP is malformed: no JSON, too large, or with fields that are wrong.',
    todo: 'Compare it with /openapi.json.',
  },
  HOST_NOT_ALLOWED: {
    means:
      'A request to the Admin HTTP used a host name that the node does not know. A web page may have pointed that name at the node (DNS rebinding).',
    todo: 'Use an IP address or localhost, or add the name to admin.allowedHosts.',
  },
  NOT_AUTHORIZED: { means: 'The client lacks the permission.', todo: 'Ask an operator for it.' },
  AMQP_REFUSED: {
    means: 'An AMQP client asked for something that the broker refuses; the client is told a reply code and why.',
    todo: 'Read the reply text, which the client library shows when the channel or connection is closed.',
  },
  ROCKETMQ_REFUSED: {
    means: 'A RocketMQ client asked for something that the broker refuses; the client is told a code and why.',
    todo: 'Read the message of the exception that the client library throws.',
  },
  // queues
  QUEUE_INVALID: {
    means: 'The name of a queue is empty, longer than 249 bytes or holds U+0000, or a setting is out of range.',
    todo: 'Correct what the message names.',
  },
  QUEUE_UNKNOWN: {
    means: 'There is no queue of that name.',
    todo: 'Check the name; `robust-server queue ls` lists those that there are.',
  },
  QUEUE_ACTIVE: {
    means: 'The queue has members, which would go on from where they are.',
    todo: 'Stop its consumers, then try again. One that died without leaving is forgotten after 45 s.',
  },
  QUEUES_TOO_MANY: {
    means: 'The shard of `__queues` in which this queue would lie holds 10,000 already.',
    todo: 'Delete queues that nobody uses.',
  },
  DEAD_LETTER_UNKNOWN: {
    means: 'There is no dead letter with that id, or it was retried or dropped.',
    todo: '`robust-server dead ls TOPIC` lists those that there are.',
  },
  // consumer groups
  GROUP_ACTIVE: {
    means: 'The consumer group has members, which would go on from where they are.',
    todo: 'Stop its consumers, then try again. One that died without leaving is forgotten after its session time-out.',
  },
  GROUP_UNKNOWN: {
    means: 'There is no consumer group of that name: it has neither members nor committed offsets.',
    todo: 'Check the name; `robust-server group ls` lists those that there are.',
  },
  INTERNAL: {
    means: 'An error that nobody expected: a bug.',
    todo: 'Look into the log of the node and report what you find.',
  },
  // requests to the storage
  INVALID_ARGUMENT: { means: `An argument is out of its bounds. ${NONE}.`, todo: 'Correct the call.' },
  NOT_SUPPORTED: {
    means: 'The engine does not do this, and says so in its capabilities.',
    todo: 'Choose an engine that does: `robust-server engines ls` lists what each claims.',
  },
  BATCH_INVALID: {
    means: `The bytes are no valid record batch: wrong shape, length or checksum. ${NONE}.`,
    todo: 'The client or the network damaged it: send it again; if it stays, upgrade the client.',
  },
  BATCH_TOO_LARGE: {
    means: `A batch is larger than the topic or its engine takes. ${NONE}.`,
    todo: 'Send smaller batches, or raise maxMessageBytes of the topic.',
  },
  MESSAGE_UNKNOWN: {
    means: 'No delayed message with this id waits: it was delivered or cancelled, or there never was one.',
    todo: '`robust-server later ls` lists those that wait.',
  },
  KEY_UNKNOWN: {
    means: 'A compacted topic has no record of the key that was asked for.',
    todo: 'Check the key: it is compared byte by byte. A key whose newest record has no value counts as deleted.',
  },
  NOT_COMPACTED: {
    means: 'The newest record of a key was asked for, in a topic that keeps all records by age and size.',
    todo: 'Read the topic with `robust-server sub`, or set its `cleanup` to `compact`.',
  },
  KEYS_TOO_MANY: {
    means: 'The topic has more keys than a node takes into memory to look one up.',
    todo: 'Read the topic with `robust-server sub`, or with a Kafka client.',
  },
  KEY_MISSING: {
    means: `A record without a key was sent to a compacted topic, where it could never be replaced. ${NONE}.`,
    todo: 'Send a key with each record, or set `cleanup` of the topic to `delete`.',
  },
  PRIORITY_MISMATCH: {
    means: `The topic holds an AMQP queue with priorities, and a record was sent to the shard of another priority. ${NONE}.`,
    todo: 'Send the record to the partition whose number is its header `robust.amqp.priority`, or to partition 0 without that header.',
  },
  QUEUE_FULL: {
    means: `The topic holds an AMQP queue with \`x-overflow: reject-publish\`, which has no room for the batch. ${NONE}.`,
    todo: 'Send it again when the queue has been consumed. A batch must not be larger than the limit of the queue.',
  },
  SCHEMA_MISMATCH: {
    means: `A record does not fit the schema that its topic names. ${NONE}.`,
    todo: 'The message says which part does not fit. Send what fits, or register a version that allows it.',
  },
  OFFSET_MISMATCH: {
    means: `An append did not begin at the end of the segment. ${NONE}.`,
    todo: 'Only engines and their tests see it: append at the end.',
  },
  OFFSET_TRIMMED: {
    means: 'The offset lies before the first record that is kept.',
    todo: 'Go on from the start that the error carries; raise the retention if it matters.',
  },
  OFFSET_BEYOND_END: {
    means: 'The offset lies behind the last record.',
    todo: 'Go on from the end that the error carries. After an unclean loss of a memory topic that is normal.',
  },
  SEGMENT_EXISTS: { means: 'A segment of this id is there already.', todo: 'Take a new id: ids are used once.' },
  SEGMENT_SEALED: {
    means: 'The segment is sealed and takes no more appends.',
    todo: 'Core opens the next one by itself.',
  },
  SEGMENT_NOT_SEALED: {
    means: 'The segment is still being written; only its writer reads it.',
    todo: 'Recover it first, or read through the writer.',
  },
  SEGMENT_UNKNOWN: {
    means: 'The engine certainly never had this segment, or it was deleted.',
    todo: 'Readers look up the chain again by themselves; if it stays, the engine has older or other data than Meta, as after restoring one disk. Put the right disk back, or give the segment up with `robust-server topic recover TOPIC --accept-loss`.',
  },
  SEGMENT_LOST: {
    means: 'The engine had this segment, or may have had it, and it is gone.',
    todo: 'Put the disk or the store back. If that is not possible, `robust-server topic recover TOPIC --accept-loss` serves the rest. Lost offsets are never used again.',
  },
  SEGMENT_MUST_ROLL: { means: 'The engine asks for a new segment.', todo: 'Core opens one by itself and goes on.' },
  CORRUPT: {
    means: 'Stored data is damaged below a point that was proven to be complete. It is not cut off silently.',
    todo: 'Check the disk; restore the file named in the message from a copy. The rest of the node goes on.',
  },
  DISK_FULL: {
    means: `The disk is full: the append was refused before it began, or the node could not start. ${NONE}.`,
    todo: "Free space until the disk has the engine's reserveBytes (64 MiB by default) and 1 MiB more; /readyz says how much is missing. Freeing less changes nothing. Delete other files or grow the disk, or lower the retention of large topics. Appends resume without a restart, and clients may retry.",
  },
  BACKPRESSURE: {
    means: `Too much is in flight to this shard. ${NONE}.`,
    todo: 'Wait until earlier appends are acknowledged, then send again.',
  },
  FENCED: {
    means: 'Another owner has taken over this segment.',
    todo: 'Core finds out by itself what was applied. A client asks for the metadata again.',
  },
  WRITER_FAILED: {
    means: 'The writer of a segment has failed; the append may or may not have been applied.',
    todo: 'An idempotent producer may send again without making duplicates.',
  },
  IO_ERROR: {
    means: 'The disk or the store reported an error; the append may or may not have been applied.',
    todo: 'Check the disk. Core goes on in a new segment.',
  },
  TIMEOUT: {
    means: 'It took too long; the operation may still be applied.',
    todo: 'An idempotent producer may send again. If it happens often, the disk is too slow for the load.',
  },
  ABORTED: { means: 'The caller cancelled the operation.', todo: 'Nothing.' },
  CLOSED: {
    means: `The node or the engine is closing. ${NONE}, unless the error says \`outcome: unknown\`: then the append was on its way already.`,
    todo: 'Try again when it is back.',
  },
  NOT_OWNER: { means: `Another node owns this shard. ${NONE}.`, todo: 'Ask for the metadata again.' },
  NODE_DOWN: {
    means: 'The node that holds this shard is down, or too few nodes with a replica of a segment are up.',
    todo: 'Start the nodes that `robust-server cluster status` shows as down. If a disk is gone for good: `robust-server cluster remove NODE --machine-is-off`.',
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
  QUORUM_AT_RISK: {
    means:
      'Stopping this node would leave too few voters, journal nodes or brokers. Other draining nodes count as stopped.',
    todo: 'Start or repair the other nodes, undo their drain, or let more nodes join. `--force` moves its shards anyway, but stopping it still causes the outage.',
  },
  DATA_AT_RISK: {
    means:
      'Removing this node would lose records: it has the last copy of a segment, or an open segment needs its replica. Nothing was changed.',
    todo: 'Start the nodes that are down and run `robust-server cluster drain NODE --decommission`. If its disk is gone for good, repeat the command with `--accept-data-loss`.',
  },
  CLOCKS_DIFFER: {
    means:
      'The clock of this node is more than ten seconds off from those of most others in its cluster. Nothing is deleted too early for it.',
    todo: 'Let NTP or chrony set it.',
  },
  ROLE_MISSING: {
    means: 'No node that is up has the role broker, or none has the role journal.',
    todo: 'Start one, or let one join. `robust-server cluster status` shows the roles of all nodes.',
  },
  RULES_DIFFER: {
    means: "The rules and defaults of topics in this node's configuration are not those of the cluster, which hold.",
    todo: '`robust-server cluster rules` shows both. Correct the file, or make its rules those of all nodes with --apply.',
  },
  ONLY_COPY: {
    means: 'A node is to be drained, or a shard is to be moved, and no other node can read the records.',
    todo: 'Let it be away for a moment with `robust-server cluster drain NODE --force`, or bring these topics to an engine that all nodes reach first.',
  },
  ARCHIVE_EMPTY: {
    means: 'The store of the archive was read, and holds no manifest of this cluster.',
    todo: 'Look at endpoint, bucket and prefix of the instance, and name the cluster with --cluster if the store holds several. A cluster writes its first manifest within a minute after it has archived something.',
  },
  SNAPSHOTS_OFF: {
    means: 'The configuration names no place for snapshots.',
    todo: 'Set snapshots.dir or snapshots.engine and restart the node. Commands that only use the store also take --dir.',
  },
  SNAPSHOT_UNKNOWN: {
    means: 'The store has no snapshot of this name. One that was interrupted has none.',
    todo: 'See `robust-server snapshot ls`.',
  },
  SNAPSHOT_EXISTS: {
    means: 'The cluster has a snapshot of this name already.',
    todo: 'Take another name, or delete that snapshot.',
  },
  SNAPSHOT_BUSY: {
    means: 'Another snapshot is being taken, or snapshots are being deleted.',
    todo: 'Try again when that is over. The lock of a process that was killed runs out within two minutes.',
  },
  SNAPSHOT_DISTURBED: {
    means: 'A node did not answer, or shards changed their owners, so that the parts of the snapshot would not fit.',
    todo: 'Take it again. What was stored is used then.',
  },
  SNAPSHOT_DAMAGED: {
    means: 'A file of the snapshot is missing, or does not match its checksum.',
    todo: 'Use another snapshot, or bring the file back from a copy. While the cluster runs, `snapshot create --full` stores everything again.',
  },
  DATA_NOT_EMPTY: {
    means: '`snapshot restore` found data in the data directory, the metadata or the storage of an engine.',
    todo: 'Name a new data directory, and new places for engines that have a dir of their own.',
  },
  RESTORE_UNFINISHED: {
    means:
      '`archive restore` or `snapshot restore` was interrupted in this data directory: some topics are there, others are not.',
    todo: 'Run the same command again, it goes on where it was; or begin with an empty data directory. A node does not start meanwhile.',
  },
  TOPIC_UNKNOWN: { means: 'There is no topic of this name.', todo: 'Create it, or switch autoCreateTopics on.' },
  TOPIC_EXISTS: { means: 'A topic of this name is there already.', todo: 'Take another name, or alter it.' },
  TOPIC_INVALID: {
    means: 'The name of a topic or one of its settings is not allowed; the message says which.',
    todo: 'Names have letters, digits, dots, _ and -, at most 249; docs/configuration.md lists the settings.',
  },
  SHARD_UNKNOWN: {
    means: 'The topic has no shard of this number.',
    todo: 'Numbers go from 0 to one below the shard count.',
  },
  ENGINE_UNKNOWN: {
    means: 'No engine instance of this name is configured.',
    todo: '`robust-server engines ls` lists those that are.',
  },
  RULES_RISK_DATA: {
    means:
      'New rules or defaults would put an existing topic on a weaker engine, or delete its records because the rule that kept them no longer applies. The former rules stay in force.',
    todo: 'Correct the rules, or change the named topics first with `robust-server topic alter`. In a cluster, `cluster rules --apply --accept-data-loss` applies the rules as they are.',
  },
  WEAKER_DURABILITY: {
    means: 'The topic would move to an engine that promises less than the one it has.',
    todo: 'If that is meant, say so with --allow-weaker-durability.',
  },
  SEQUENCE_GAP: {
    means: `An idempotent producer skipped a sequence number: a batch before this one is missing. ${NONE}.`,
    todo: 'Clients handle it: they send the missing batch first, or begin with a new producer id.',
  },
  TRANSACTION_STATE: {
    means: `A batch came after its transaction had ended, or outside of the transaction that its producer has open. ${NONE}.`,
    todo: 'Abort the transaction and send the records in a new one.',
  },
  PRODUCER_FENCED: {
    means: `A newer instance of this producer has taken its place. ${NONE}.`,
    todo: 'Stop the older one.',
  },
  // state of brokers
  NOT_COORDINATOR: {
    means:
      'Another node answers for this group, session or transaction. What was asked for may or may not have been applied.',
    todo: 'Clients ask which node does, and go there.',
  },
  COORDINATOR_LOADING: {
    means:
      'The node reads the state of this group, session or transaction from its log: after a start, or since the log did not take a change. That one may or may not have been applied.',
    todo: 'Clients try again by themselves. If it stays, the log of the node says why the state cannot be read.',
  },
  // Meta
  META_GUARD_FAILED: {
    means: 'The same metadata was changed concurrently.',
    todo: 'Try again.',
  },
  META_LIMIT: { means: 'A change of metadata is too large.', todo: 'Split it; names and settings must stay small.' },
  META_COMPACTED: {
    means: 'The changes since that point are no longer kept one by one.',
    todo: 'Whoever watches reads the whole state again, by itself.',
  },
  META_UNAVAILABLE: {
    means:
      'The Meta Service did not answer; the change may or may not have been applied. When a node does not start: the etcd that `meta` names.',
    todo: 'Try again; if it stays, the message says why, and the log of the node.',
  },
};
