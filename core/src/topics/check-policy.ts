import type { TopicOverrides } from '../adapter.ts';
import { policyFor, type TopicPolicy } from './policy.ts';
import { resolveSettings } from './settings.ts';
import { checkTableStore } from './table-store.ts';
import { checkSettings, checkTiersApply, type EngineInfo } from './validate.ts';

export type EngineInfos = ReadonlyMap<string, EngineInfo>;

/**
 * Checks that every topic that the rules or defaults can produce is supported by its engine.
 * @throws TOPIC_INVALID, ENGINE_UNKNOWN, NOT_SUPPORTED
 */
export function checkPolicy(policy: TopicPolicy, engines: EngineInfos, lacksTableDirectory = false): void {
  for (const { overrides } of [{ overrides: {} }, ...policy.rules])
    checkPolicyPart(overrides, policy, engines, lacksTableDirectory);
}

/** Checks one rule, applied over the defaults. @throws as {@link checkPolicy} */
export function checkPolicyPart(
  overrides: TopicOverrides,
  policy: TopicPolicy,
  engines: EngineInfos,
  lacksTableDirectory = false,
): void {
  const { settings } = resolveSettings('', overrides, policyFor({ ...policy, rules: [] }, engines));
  checkSettings(settings, engines);
  checkTiersApply(overrides, settings);
  checkTableStore(settings, engines, lacksTableDirectory);
}
