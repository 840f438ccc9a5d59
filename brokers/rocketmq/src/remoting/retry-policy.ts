/** Converts a group's retry policy from and to the JSON of `mqadmin updateSubGroup --groupRetryPolicy`. */
import { MAX_VISIBILITY_MS } from '@robustmq/broker-common/internal/queue';
import type { RetryPolicy } from '../model/port.ts';
import { malformed } from './codes.ts';
import { isObject } from './frame.ts';

const MAX_DELAYS = 256;
const MAX_MULTIPLIER = 1000;

/** Returns null for the default policy. Missing values get RocketMQ's defaults. @throws RemotingRefusal */
export function retryPolicyIn(value: unknown): RetryPolicy | null {
  const { type = 'CUSTOMIZED', exponentialRetryPolicy, customizedRetryPolicy } = objectIn(value);
  if (type === 'EXPONENTIAL') {
    const { initial = 5000, max = 7_200_000, multiplier = 2 } = objectIn(exponentialRetryPolicy);
    if (typeof multiplier !== 'number' || multiplier < 1 || multiplier > MAX_MULTIPLIER)
      throw malformed(`the multiplier of a retry policy must be from 1 to ${MAX_MULTIPLIER}`);
    return { initialMs: delayIn(initial), maxMs: delayIn(max), multiplier };
  }
  if (type !== 'CUSTOMIZED') throw malformed('the type of a retry policy must be CUSTOMIZED or EXPONENTIAL');
  const { next } = objectIn(customizedRetryPolicy);
  if (next === undefined) return null;
  if (!Array.isArray(next) || next.length === 0 || next.length > MAX_DELAYS)
    throw malformed(`a retry policy must have 1 to ${MAX_DELAYS} delays`);
  return { delaysMs: next.map(delayIn) };
}

export function wireRetryPolicy(policy: RetryPolicy | undefined): object {
  if (policy === undefined) return { type: 'CUSTOMIZED' };
  if ('delaysMs' in policy) return { type: 'CUSTOMIZED', customizedRetryPolicy: { next: policy.delaysMs } };
  const { initialMs: initial, maxMs: max, multiplier } = policy;
  return { type: 'EXPONENTIAL', exponentialRetryPolicy: { initial, max, multiplier } };
}

function objectIn(value: unknown): Record<string, unknown> {
  const object = value ?? {};
  if (isObject(object)) return object;
  throw malformed('a retry policy must be a JSON object');
}

function delayIn(ms: unknown): number {
  if (typeof ms === 'number' && Number.isInteger(ms) && ms >= 0 && ms <= MAX_VISIBILITY_MS) return ms;
  throw malformed('the delays of a retry policy must be whole milliseconds, and at most 12 hours');
}
