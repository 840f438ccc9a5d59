import type { Explanations } from '../../errors-explained.ts';

export const ERRORS: Explanations = {
  INSTANCE_CHANGED: {
    means:
      'An engine instance found a different directory or store, or a wiped one, instead of the storage that holds its data. Or its archive was restored into another cluster, which now owns it. Or this node is a copy or a backup, and the original has used the store since. Or the data of an engine or broker belongs to a plug-in and `use` selects the built-in of the same name, or the reverse.',
    todo: 'Point the instance back at the old location, or use a new instance name for a new location. After a restore, leave the old node off, or start it without this instance. To go back to a backup, start it once with node.takeOverStoresBefore, as the error says.',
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
  STORE_AT_RISK: {
    means:
      "An engine instance works, but a lifecycle rule will delete objects that it needs, or its store refuses the configured storage class or had lost the cluster's marker.",
    todo: 'Exclude the folders that the warning names from the rule, or correct the setting that it names. After a lost marker, check that the instance names the right store, and run `archive status` and `snapshot verify`.',
  },
  ENGINE_UNHEALTHY: {
    means: 'An engine instance reports that it is unhealthy.',
    todo: 'Read the detail: `robust-server status` and /readyz?verbose show it.',
  },
  ENGINE_UNKNOWN: {
    means: 'No engine instance with this name is configured.',
    todo: '`robust-server engines ls` lists the configured instances.',
  },
  ENGINE_NOT_EMPTY: {
    means: 'The instance was not removed, because deleted records are still in its store. Each attempt deletes more.',
    todo: 'Repeat `robust-server engines remove`. If the store is gone for good, `--keep-objects` skips the deletion.',
  },
};
