/**
 * A topic's annotation lists the schemas that have accepted its values without a schema id. The subject alone cannot
 * tell, since it may have been switched or erased.
 */
import type { Clock, Logger, StorageAdapter, Topic } from '@robustmq/core';
import { Backoff, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import { PLAIN_LIMITS } from './plain-versions.ts';

interface Options {
  readonly storage: Pick<StorageAdapter, 'topicById' | 'alterTopic'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

const ANNOTATION = 'robust.usedSchemas';
const MAX_SCHEMAS = PLAIN_LIMITS.versions;
/** Producers continue while Meta is unavailable. */
const WAIT_MS = 1000;
const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 30_000;

/** How many schemas that have accepted values of the topic are not among `guids`. A full list may omit one more. */
export function countLostSchemas(topic: Topic, guids: readonly string[]): number {
  const used = usedBy(topic);
  const known = new Set(guids);
  return used.filter((guid) => !known.has(guid)).length + Number(used.length >= MAX_SCHEMAS);
}

export class UsedSchemas {
  readonly #options: Options;
  /** By topic and schema, for as long as the write is retried. */
  readonly #waits = new Map<string, Promise<unknown>>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Returns undefined if the topic already lists the schema. Never rejects. */
  add({ id }: Topic, guid: string): Promise<unknown> | undefined {
    if (this.#topicWithout(id, guid) === undefined) return undefined;
    const key = `${id} ${guid}`;
    if (!this.#waits.has(key)) {
      const written = this.#write(id, guid).finally(() => this.#waits.delete(key));
      this.#waits.set(key, settlesWithin(this.#options.clock, WAIT_MS, written));
    }
    return this.#waits.get(key);
  }

  async #write(id: string, guid: string): Promise<void> {
    const { storage, logger, signal } = this.#options;
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    while (!signal.aborted) {
      const topic = this.#topicWithout(id, guid);
      if (topic === undefined) return;
      try {
        await storage.alterTopic(topic.name, { annotations: { [ANNOTATION]: [...usedBy(topic), guid].join(' ') } });
        return;
      } catch (err) {
        logger.debug({ topic: topic.name, err }, "the topic's schema cannot be recorded yet");
        await sleep(this.#options, backoff.next());
      }
    }
  }

  #topicWithout(id: string, guid: string): Topic | undefined {
    const topic = this.#options.storage.topicById(id);
    if (topic === undefined || topic.annotations?.[ANNOTATION]?.includes(guid)) return undefined;
    return usedBy(topic).length < MAX_SCHEMAS ? topic : undefined;
  }
}

function usedBy({ annotations }: Topic): string[] {
  return annotations?.[ANNOTATION]?.split(' ') ?? [];
}
