import type { TopicOverrides } from '../adapter.ts';
import { policyFor, type TopicPolicy } from './policy.ts';
import { resolveSettings } from './settings.ts';
import { checkSettings, checkTiersApply, type EngineInfo } from './validate.ts';

export type EngineInfos = ReadonlyMap<string, EngineInfo>;

/**
 * Checks that every topic that the rules or defaults can produce is supported by its engine.
 * @throws TOPIC_INVALID, ENGINE_UNKNOWN, NOT_SUPPORTED
 */
export function checkPolicy(policy: TopicPolicy, engines: EngineInfos): void {
  for (const { overrides } of [{ overrides: {} }, ...policy.rules]) checkPolicyPart(overrides, policy, engines);
}

/** Checks one rule, applied over the defaults. @throws as {@link checkPolicy} */
export function checkPolicyPart(overrides: TopicOverrides, policy: TopicPolicy, engines: EngineInfos): void {
  const { settings } = resolveSettings('', overrides, policyFor({ ...policy, rules: [] }, engines));
  checkSettings(settings, engines);
  checkTiersApply(overrides, settings);
}
