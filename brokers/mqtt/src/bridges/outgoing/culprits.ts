import { lruSet } from '@robustmq/broker-common/internal';
import type { Publish } from '../../codec/packet/publish.ts';
import type { OutgoingMessage } from './message.ts';

export const SMALL_BYTES = 255; // no broker's size limit is this low
/** This many blamed messages in a row show a rule of the other broker, and not a fault in their content. */
export const RULE_COUNT = 3;
/** How long a size limit is applied before another message has to confirm it. */
const LIMIT_MS = 10_000;
const ALL_NAMES = '';

/** Blamed messages in a row. `bytes` is their smallest size, or 0 if their name is the cause. `retain`: all had it. */
type Culprit = Readonly<{ bytes: number; retain: boolean; at: number }> & { count: number; skips: number };

/** What the messages that were blamed for ending connections say about later ones. */
export class Culprits {
  /** The largest payload that was accepted, and the largest since the latest first strike. */
  readonly accepted: Record<'ever' | 'lately', number> = { ever: SMALL_BYTES, lately: SMALL_BYTES };
  readonly #byName = new Map<string, Culprit>();
  readonly #acceptedNames = new Map<string, true>();

  hasName(name: () => string): boolean {
    return this.#byName.size > 0 && this.#byName.has(name());
  }

  of({ topic, payload }: Publish): Culprit | undefined {
    if (this.#byName.size === 0) return undefined;
    return [this.#byName.get(topic), this.#byName.get(ALL_NAMES)].find((one) => one && payload.length >= one.bytes);
  }

  isTooLarge(packet: Publish): boolean {
    return (this.of(packet)?.bytes ?? 0) > 0;
  }

  /** Whether no message of this size has passed, and one that was at most twice as large was blamed for its size. */
  isNearLimit({ topic, payload: { length }, retain }: Publish): boolean {
    const isNear = (one?: Culprit): boolean => !!one?.bytes && 2 * length > one.bytes && (retain || !one.retain);
    return length > this.accepted.ever && [topic, ALL_NAMES].some((key) => isNear(this.#byName.get(key)));
  }

  passed({ topic, payload: { length } }: Publish): void {
    for (const key of ['ever', 'lately'] as const) this.accepted[key] = Math.max(this.accepted[key], length);
    for (const key of [topic, ALL_NAMES]) if (length >= (this.#byName.get(key)?.bytes ?? 0)) this.#byName.delete(key);
    lruSet(this.#acceptedNames, topic, true);
  }

  /** A size that has passed is blamed only if a small message of the name waits, which shows whether that was right. */
  blame(packet: Publish, all: readonly OutgoingMessage[], now: number): void {
    const [{ topic, payload }, { ever, lately }, before] = [packet, this.accepted, this.of(packet)];
    const hasSmall = all.some((one) => one.packet.topic === topic && one.packet.payload.length <= lately);
    const isSize = payload.length > (hasSmall ? lately : ever) && before?.bytes !== 0;
    // a name that has never passed may be forbidden, so it says nothing about other names
    const isGeneral = this.#acceptedNames.has(topic) || (before && before === this.#byName.get(ALL_NAMES));
    const key = isSize && isGeneral ? ALL_NAMES : topic;
    const last = this.#byName.get(key) ?? before;
    const earlier = last && last.bytes > 0 === isSize && 2 * payload.length >= last.bytes ? last : undefined;
    const [count, retain] = [(earlier?.count ?? 0) + 1, packet.retain && (earlier?.retain ?? true)];
    const bytes = isSize ? Math.min(payload.length, earlier?.bytes ?? Infinity) : 0;
    this.#byName.delete(topic);
    lruSet(this.#byName, key, { bytes, retain, at: now, count, skips: isSize && count >= RULE_COUNT ? count : 0 });
  }

  /** Whether to give the message up without an attempt. A mistake at most doubles the number that were given up. */
  skips(packet: Publish, now: number): boolean {
    const culprit = packet.qos > 0 && this.isNearLimit(packet) ? this.of(packet) : undefined;
    if (culprit === undefined || culprit.skips === 0 || now > culprit.at + LIMIT_MS) return false;
    [culprit.skips, culprit.count] = [culprit.skips - 1, culprit.count + 1];
    return true;
  }

  /** The other broker may have restarted with another limit. */
  forgetSizes(): void {
    for (const [key, { bytes }] of this.#byName) if (bytes > 0) this.#byName.delete(key);
  }
}
