import { policyFor, type TopicPolicy } from '../settings/policy.ts';
import { resolveSettings } from '../settings/settings.ts';
import type { TopicOverrides } from '../topic.ts';
import { checkRequest, type Stores } from './validate.ts';

/**
 * Checks that every topic that the rules or defaults can produce is supported by its engine.
 * @throws TOPIC_INVALID, ENGINE_UNKNOWN, NOT_SUPPORTED
 */
export function checkPolicy(policy: TopicPolicy, stores: Stores): void {
  for (const { overrides } of [{ overrides: {} }, ...policy.rules]) checkPolicyPart(overrides, policy, stores);
}

/** Checks one rule, applied over the defaults. @throws as {@link checkPolicy} */
export function checkPolicyPart(overrides: TopicOverrides, policy: TopicPolicy, stores: Stores): void {
  const { settings } = resolveSettings('', overrides, policyFor({ ...policy, rules: [] }, stores.engines));
  checkRequest(overrides, settings, stores);
}
