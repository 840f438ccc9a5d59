import type { Command } from './command.ts';
import { aclAdd, aclDelete, aclExplain, aclLs } from './commands/acl.ts';
import { archiveCat, archiveLs } from './commands/archive.ts';
import { archiveRestore } from './commands/archive-restore.ts';
import { archiveStatus } from './commands/archive-status.ts';
import { archiveVerify } from './commands/archive-verify.ts';
import { check } from './commands/check.ts';
import { clientKick, clientLs } from './commands/client.ts';
import { clockAccept, clockShow } from './commands/clock.ts';
import { clusterCommands } from './commands/cluster.ts';
import { clusterInit, clusterJoin } from './commands/cluster-begin.ts';
import { clusterRecover } from './commands/cluster-recover.ts';
import { configInit, configPrint, configSchema } from './commands/config.ts';
import { cost } from './commands/cost.ts';
import { deadLetterCommands } from './commands/dead.ts';
import { enginesLs } from './commands/engines.ts';
import { explain } from './commands/explain.ts';
import { groupDelete, groupDescribe, groupLs, groupReset } from './commands/group.ts';
import { laterAdd, laterCancel, laterLs } from './commands/later.ts';
import { pub } from './commands/pub.ts';
import { queueCommands } from './commands/queue.ts';
import { quotaLs, quotaSet } from './commands/quota.ts';
import { schemaCommands } from './commands/schema.ts';
import { setupCommands } from './commands/setup.ts';
import { snapshotCommands } from './commands/snapshot.ts';
import { start } from './commands/start.ts';
import { status } from './commands/status.ts';
import { sub } from './commands/sub.ts';
import {
  topicAlter,
  topicCreate,
  topicDelete,
  topicDescribe,
  topicGet,
  topicLs,
  topicRecover,
} from './commands/topic.ts';
import { userAdd, userAlter, userDelete, userLs } from './commands/user.ts';

/** In the order shown by `--help`. */
export const COMMANDS: readonly Command[] = [
  start,
  status,
  check,
  configPrint,
  configSchema,
  configInit,
  clockShow,
  clockAccept,
  clusterInit,
  clusterJoin,
  ...clusterCommands,
  clusterRecover,
  enginesLs,
  cost,
  topicLs,
  topicCreate,
  topicDescribe,
  topicGet,
  topicAlter,
  topicDelete,
  topicRecover,
  groupLs,
  groupDescribe,
  groupReset,
  groupDelete,
  ...queueCommands,
  ...deadLetterCommands,
  ...schemaCommands,
  clientLs,
  clientKick,
  userLs,
  userAdd,
  userAlter,
  userDelete,
  aclLs,
  aclAdd,
  aclDelete,
  aclExplain,
  quotaLs,
  quotaSet,
  archiveStatus,
  archiveLs,
  archiveCat,
  archiveVerify,
  archiveRestore,
  ...snapshotCommands,
  pub,
  sub,
  laterAdd,
  laterLs,
  laterCancel,
  explain,
  ...setupCommands(() => COMMANDS),
];
