import type { Resource } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { Address } from './delayed-records.ts';
import type { ShardPort } from './shard-port.ts';

const RECHECK_MS = 1000;
/** Maximum number of distinct refusals to remember. Beyond this, all held messages are read again once a minute. */
const MAX_REFUSALS = 10_000;
const OVERFLOW_RECHECK_MS = 60_000;

/**
 * Checks that the author of a due message may still write to its topic, and releases held messages when the author
 * regains the permission. Held messages are not read again until then.
 */
export class AuthorCheck {
  readonly #port: ShardPort;
  readonly #refused = new Map<string, Address>();
  #isWatching = false;

  constructor(port: ShardPort) {
    this.#port = port;
  }

  isAllowed(address: Address): boolean {
    const { authorizer } = this.#port;
    return (
      address.author === undefined || authorizer?.authorize(address.author, 'write', resourceOf(address)) !== false
    );
  }

  /** Call this once the state machine has marked the message as held. */
  held(address: Address): void {
    const { author, topic, topicId, mqttName } = address;
    if (this.#refused.size < MAX_REFUSALS)
      this.#refused.set(JSON.stringify([author, topicId ?? topic, mqttName]), address);
    if (!this.#isWatching) void this.#watch();
  }

  async #watch(): Promise<void> {
    const { clock, signal, run } = this.#port;
    this.#isWatching = true;
    const overflowAt = clock.monotonic() + OVERFLOW_RECHECK_MS;
    const isOverdue = (): boolean => this.#refused.size >= MAX_REFUSALS && clock.monotonic() >= overflowAt;
    do await sleep({ clock, signal }, RECHECK_MS);
    while (
      !signal.aborted &&
      !isOverdue() &&
      [...this.#refused.values()].every((address) => this.#isStillRefused(address))
    );
    this.#refused.clear();
    this.#isWatching = false;
    await run({ type: 'release' });
  }

  /** False once the topic is deleted, so that its messages are released and then dropped. */
  #isStillRefused(address: Address): boolean {
    const { storage, authorizer } = this.#port;
    const { author, topic, topicId } = address;
    if ((topicId === undefined ? storage.topic(topic) : storage.topicById(topicId)) === undefined) return false;
    if (author === undefined || authorizer === undefined) return false;
    return !authorizer.wouldAllow(author, 'write', resourceOf(address));
  }
}

function resourceOf({ topic, mqttName, isMapped, author }: Address): Resource {
  return mqttName === undefined
    ? { type: 'topic', name: author?.queue ?? topic, ...(author?.amqp && { amqp: author.amqp }) }
    : { type: 'mqtt-topic', name: mqttName, topics: () => [topic], isMqttOnly: () => isMapped ?? mqttName !== topic };
}
