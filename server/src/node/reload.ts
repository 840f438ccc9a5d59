/** Applies a changed configuration to a running node. */
import { isDeepStrictEqual } from 'node:util';
import type { Storage } from '@robustmq/core';
import type { Config } from '@robustmq/core/config';

/** Each of these is read once, when the node starts. */
const NEEDS_RESTART = [
  'data',
  'node',
  'roles',
  'engines',
  'brokers',
  'admin',
  'cluster',
  'meta',
  'memory',
  'storage',
  'snapshots',
  'tables',
  'later',
  'sources',
] as const;

/**
 * Topic rules and defaults are in effect when it returns.
 * @returns the changed settings that need a restart
 * @throws TOPIC_INVALID, ENGINE_UNKNOWN, NOT_SUPPORTED, RULES_RISK_DATA, in which case nothing has changed
 */
export function reload(before: Config, now: Config, storage: Storage): readonly string[] {
  storage.setPolicy(now.policy, { protectData: true });
  return NEEDS_RESTART.filter((name) => !isDeepStrictEqual(before.draft.get([name]), now.draft.get([name])));
}
