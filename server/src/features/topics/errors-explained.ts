import type { Explanations } from '../../errors-explained.ts';

export const ERRORS: Explanations = {
  TOO_MANY_SHARDS: {
    means:
      'All topics together have more shards than `storage.maxShards`, or than 100,000 if that is unset. They are still served, but memory use and failover time grow with their number.',
    todo: 'Delete unused topics, or raise `storage.maxShards`.',
  },
  TOPIC_UNKNOWN: { means: 'The topic does not exist.', todo: 'Create it, or enable autoCreateTopics.' },
  TOPIC_EXISTS: {
    means: 'A topic with this name already exists, or is being restored.',
    todo: 'Choose another name, or alter the existing topic.',
  },
  TOPIC_INVALID: {
    means: "The topic's name or one of its settings is invalid; the message says which.",
    todo: 'A name has at most 249 letters, digits, dots, _ and -; docs/configuration.md lists the settings.',
  },
  TOPIC_MIRRORED: {
    means:
      'The topic mirrors a topic of another cluster, so it is read-only, or its name is reserved for such a mirror.',
    todo: 'Write or create the topic at the source, or make the mirror writable with `robust-server mirror promote`.',
  },
  TOPIC_PROTECTED: {
    means:
      'The topic has `protected: true`, and the request or the new rules would delete it or its records. Nothing was changed.',
    todo: 'If that is intended, first run `robust-server topic alter TOPIC --protected false`, with no other change.',
  },
  SHARD_UNKNOWN: {
    means: 'The topic has no shard with this number.',
    todo: 'Shards are numbered from 0 to the shard count minus one.',
  },
  RULES_RISK_DATA: {
    means:
      'New rules or defaults would put an existing topic on a less durable engine, or delete its records or end its protection because a rule no longer applies. A running node keeps the previous rules, and a single node that is starting exits.',
    todo: 'Correct the rules, or change the named topics first with `robust-server topic alter`. To apply the rules as they are, pass `--accept-data-loss` to `cluster rules --apply` in a cluster, or to `start` on a single node.',
  },
  CONFIRMATION_REQUIRED: {
    means: 'The command would delete records, now or later, and was not confirmed. Nothing was changed.',
    todo: 'If that is intended, repeat it with --yes. In the Admin API, a deletion takes `?dropRetried=true`.',
  },
  ERASURE_INCOMPLETE: {
    means:
      '`topic delete --erase` has deleted the topic, but a snapshot, table, restored topic or dead-letter topic still has its records, or those could not be searched.',
    todo: 'Delete what the message names, or wait until scheduled snapshots expire. Then repeat the command.',
  },
  WEAKER_DURABILITY: {
    means: 'The topic would move to an engine that is less durable than its current one.',
    todo: 'If that is intended, confirm with --allow-weaker-durability.',
  },
};
