/** What an error code means and what to do: the source of docs/metrics-and-errors.md and of `robust-server explain`. */
export type Explanations = Readonly<Record<string, { readonly means: string; readonly todo: string }>>;

const NOTHING_APPLIED = 'Nothing was applied';

/** The codes that belong to no single feature. */
export const ERRORS: Explanations = {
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
      'At the line and column in the message, the configuration file is not UTF-8, or UTF-16 with a byte-order mark.',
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
      'Two plug-ins have the same name, or one has a reserved name. Or a plug-in has an HTTP route or a metric that already exists; the message names both.',
    todo: 'Upgrade the plug-in to a version with another name, route or metric, or remove it from the configuration.',
  },
  // the node
  AMQP_ARGUMENT_UNAPPLIED: {
    means: 'In the last hour, this node accepted an AMQP argument, policy key or message property that has no effect.',
    todo: 'The log names a queue, exchange or policy that uses it. Check in docs/reference/protocols/amqp-arguments.md whether your application depends on it.',
  },
  AMQP_LIMIT_REACHED: {
    means: 'In the last five minutes, a limit of a virtual host or user refused a connection, channel or queue.',
    todo: 'List the limits with GET /api/vhost-limits and /api/user-limits. Raise the limit, or close what is unused.',
  },
  LEASE_FAILING: {
    means:
      'A store refuses the small values that tell this node from its copies. After a restart, the node writes nothing there until it accepts one.',
    todo: 'Free space in the store, or let the node create objects under `lease/` and files named `.lease-*`. The node retries every 10 s.',
  },
  CERTIFICATE_EXPIRES: {
    means:
      "A listener's certificate, or the last of the CAs that it trusts, expires soon or has expired. After expiry, open connections continue but new ones fail.",
    todo: 'Replace the file that the warning names. The node reads it within 10 s.',
  },
  CLOCK_AHEAD: {
    means:
      "The machine's clock is far ahead of the time when the data was last in use (setting storage.maxClockStepMs). A wrong clock would make all data look old, so deletion by age is suspended.",
    todo: 'If the time is correct, for example after a long downtime, run `robust-server clock accept`. It applies to all running nodes whose clocks agree. Otherwise correct the clock, and deletion resumes automatically.',
  },
  DATA_FOREIGN: {
    means:
      'The data directory is not empty and is not a RobustMQ data directory, or it belongs to a different cluster than the metadata configured in `meta`.',
    todo: "Use an empty or new directory, or configure the right metadata. If the directory's FORMAT file was removed, restore it.",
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
    means: 'The data has a higher format than this release knows. Nothing was changed.',
    todo: 'Start the release that wrote it. To go back to this release, restore a snapshot that it took.',
  },
  NODE_OUTDATED: {
    means:
      'Another node has not started on this release. At startup: it is running, and too old for a rolling upgrade. As a warning: it is down and keeps the format from rising, or it was stopped because its release cannot run in the cluster.',
    todo: 'At startup, stop all nodes and start them on this release. For a warning, start that node on this release, or remove it with `robust-server cluster remove`.',
  },
  QUEUE_NEEDS_AMQP: {
    means:
      'A topic holds an AMQP queue with priorities or `reject-publish`. This node has no AMQP broker to enforce them, so it refuses writes to the shards that it owns.',
    todo: 'Enable `brokers.amqp` on this node. To run without AMQP, delete the queue first.',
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
  ORIGIN_NOT_ALLOWED: {
    means:
      'A web page from another site tried to change something through the Admin API, or to read from it without a login.',
    todo: "Use robust-server or another non-browser client. Among web pages, only the node's own may make changes.",
  },
  FILTER_INVALID: {
    means: 'A header or key filter has a syntax error; the message says where.',
    todo: 'Write it like `region=eu,us&tier!=free&key=order-*`; docs/reference/features/filters.md describes the syntax.',
  },
  MAPPING_INVALID: {
    means: 'A rule that maps MQTT topic names to topics is invalid; the message says which one.',
    todo: 'Correct it under brokers.mqtt in the configuration.',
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
  RECORDS_OMITTED: {
    means:
      'A warning: within the last hour, a consumer did not get a stored record, or some of its headers, because its protocol or filter cannot handle them.',
    todo: 'Read those records with a Kafka consumer without a filter, and correct their producer.',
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
  SOURCE_DENIED: {
    means: "A mirror's source refused the login, or the user lacks a permission there.",
    todo: "Check the source's `sasl` settings. Its user needs Read and DescribeConfigs on the topics, and Describe on the groups.",
  },
  SOURCE_INCOMPATIBLE: {
    means: "A mirror's source sent an invalid response, or lacks a request version that the mirror needs.",
    todo: 'Check that the address belongs to a broker of Kafka 1.0 or later, not to a controller, and set `tls` if it uses TLS.',
  },
  SOURCE_UNAVAILABLE: {
    means: "A mirror's source cannot be reached, or cannot answer now. The mirror keeps trying.",
    todo: 'Check that every broker here reaches the addresses that the source advertises, and that `tls` and `sasl` match its listener.',
  },
  START_INTERRUPTED: {
    means: 'The node was told to stop during startup; the message says what it was opening.',
    todo: 'Nothing, if the stop was intended. If that step never finishes, check the plug-in or disk that it uses.',
  },
  OPEN_FILES_LOW: {
    means:
      "Clients use at least 90 % of the connections that fit into the process's limit on open files. Connections beyond that limit are closed immediately.",
    todo: 'Raise the hard limit (ulimit -n, LimitNOFILE in systemd, --ulimit nofile in Docker), and restart the node.',
  },
  STOP_TIMED_OUT: {
    means:
      'The node did not stop before its deadline, and killed its own process. The message says what was still open.',
    todo: 'Check the disk, store or plug-in that the message names first. The next start recovers as it does after a crash.',
  },
  LOOP_STUCK: {
    means: 'A background loop has made no progress for too long.',
    todo: 'Check the log for its errors. If the problem persists, restart the node and report it.',
  },
  ARCHIVE_OVERDUE: {
    means:
      "A topic has records that are older than its archive.within and cannot be restored from the archive yet. They are only as durable as the topic's engine. Or its transactions also write to a topic with a longer archive delay, so that a restore would hide them. Or the daily check of the archive has failed.",
    todo: 'Run `archive status`, which shows failed moves and manifests. Otherwise look for a slow store, a shard whose node is down, or an open transaction. The warning ends when the archive has caught up.',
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
  AMQP_REFUSED: {
    means: "The broker refused an AMQP client's request. The client receives a reply code and the reason.",
    todo: 'Read the reply text, which the client library shows when the channel or connection is closed.',
  },
  ROCKETMQ_REFUSED: {
    means: "The broker refused a RocketMQ client's request. The client receives a code and the reason.",
    todo: 'Read the message of the exception that the client library throws.',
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
    todo: "Send smaller batches, or raise the topic's maxMessageBytes. As a warning about a move or tier: choose an engine with a larger limit.",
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
    means: `Too much data is in flight to this shard, or a topic cannot be deleted because its table is behind. ${NOTHING_APPLIED}.`,
    todo: 'Wait until earlier appends are acknowledged or the table has caught up, then try again.',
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
  ARCHIVE_EMPTY: {
    means: "The archive's store is readable but has no manifest of this cluster.",
    todo: "Check the instance's endpoint, bucket and prefix, and select the cluster with --cluster if the store holds several. A cluster writes its first manifest within a minute of archiving something.",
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
