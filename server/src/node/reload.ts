/** What a running node takes from a changed configuration. */
import { isDeepStrictEqual } from 'node:util';
import type { Storage } from '@robustmq/core';
import type { Config } from '@robustmq/core/config';

/** Each of these is read once, when the node starts. */
const FIXED = [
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
  'later',
] as const;

/**
 * Topic rules and defaults are in force when it returns. @returns the settings that have changed and need a restart
 * @throws TOPIC_INVALID, ENGINE_UNKNOWN, NOT_SUPPORTED, RULES_RISK_DATA, and nothing has changed
 */
export function reload(before: Config, now: Config, storage: Storage): readonly string[] {
  storage.setPolicy(now.policy, { protectData: true });
  return FIXED.filter((name) => !isDeepStrictEqual(before.draft.get([name]), now.draft.get([name])));
}
