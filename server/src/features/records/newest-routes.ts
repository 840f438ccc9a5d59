import { KeyIndex } from '@robustmq/broker-common/internal/log';
import { RobustError, StorageError, type Timer, type Topic } from '@robustmq/core';
import type { FastifyInstance } from 'fastify';
import { allow } from '../../admin/allow.ts';
import type { AdminContext } from '../../admin/context.ts';
import { invalidRequest } from '../../admin/errors.ts';
import { documented } from '../../admin/openapi.ts';
import { TOPICS } from '../../admin/paths.ts';
import { findTopic } from '../topics/topic-routes.ts';
import { type RecordJson, toJson } from './record-json.ts';

interface KeyQuery {
  readonly key?: string;
  readonly keyBase64?: string;
}

/** Limits on topics indexed in memory at once, and on keys per topic. A million keys take about 0.1 GB. */
const MAX_INDEXES = 2;
const MAX_KEYS = 2_000_000;
/** How long an unused index stays in memory. */
const IDLE_MS = 60_000;

/** Looks up the latest record for a key. The first lookup in a topic reads the topic from the beginning. */
export function newestRoutes(app: FastifyInstance, context: AdminContext): void {
  const indexes = new KeyIndexCache(context);
  app.get<{ Params: { name: string }; Querystring: KeyQuery }>(
    `${TOPICS}/:name/newest`,
    documented({
      summary: 'The latest record for a key in a compacted topic; pass either key or keyBase64',
      query: ['key', 'keyBase64'],
      responses: { 200: 'the record', 400: 'error', 404: 'error' },
    }),
    async (request) => {
      const { name } = request.params;
      allow(request, 'read', name);
      const key = keyIn(request.query);
      const topic = findTopic(context, name);
      if (topic.settings.cleanup === 'delete')
        throw new RobustError(
          'NOT_COMPACTED',
          `topic ${name} is not compacted: lookup by key needs a compacted topic`,
          {
            hint: readHint(name),
          },
        );
      const found = await indexes.newest(topic, key);
      if (found !== undefined) return found;
      throw new RobustError('KEY_UNKNOWN', `topic ${name} has no record with this key`, {
        hint: 'It was never written, or was deleted; keys are compared byte by byte',
      });
    },
  );
}

function keyIn({ key, keyBase64 }: KeyQuery): Uint8Array {
  if (typeof key === 'string' && keyBase64 === undefined) return Buffer.from(key);
  if (typeof keyBase64 === 'string' && key === undefined && /^[A-Za-z0-9+/]*={0,2}$/.test(keyBase64))
    return Buffer.from(keyBase64, 'base64');
  throw invalidRequest('the query must specify exactly one key', 'Use ?key=TEXT or ?keyBase64=BYTES');
}

interface TopicIndex {
  readonly keys: KeyIndex;
  shards: number;
  /** The topic's undos and its shards' log starts when the index began. */
  readonly version: Version;
  /** Number of lookups in progress. */
  activeLookups: number;
  idle: Timer | undefined;
}

interface Version {
  readonly turn: number;
  readonly starts: readonly number[];
}

class KeyIndexCache {
  readonly #context: AdminContext;
  /** By topic id. */
  readonly #topics = new Map<string, TopicIndex>();

  constructor(context: AdminContext) {
    this.#context = context;
    context.signal.addEventListener('abort', () => {
      for (const id of this.#topics.keys()) this.#drop(id);
    });
  }

  async newest(topic: Topic, key: Uint8Array): Promise<RecordJson | undefined> {
    const index = this.#indexFor(topic, await this.#versionOf(topic));
    const { keys } = index;
    index.idle?.cancel();
    index.activeLookups++;
    try {
      await keys.caughtUp();
      if (keys.isFull) throw tooManyKeysError(topic);
      const record = await keys.get(key);
      return record && toJson(record, record.shard);
    } finally {
      const isUnused = --index.activeLookups === 0;
      if (isUnused && this.#topics.get(topic.id) !== index) keys.close();
      else if (isUnused) index.idle = this.#context.clock.timer(keys.isFull ? 0 : IDLE_MS, () => this.#drop(topic.id));
    }
  }

  /** A shard's owner may apply an undo after this node has seen it, so the turn alone is not enough. */
  async #versionOf(topic: Topic): Promise<Version> {
    const shards = topic.undo === undefined ? [] : this.#context.storage().shards(topic);
    const offsets = await Promise.all(shards.map((shard) => shard.offsets().catch(() => undefined)));
    return { turn: topic.undo?.turn ?? 0, starts: offsets.map((one) => one?.logStart ?? Number.POSITIVE_INFINITY) };
  }

  #indexFor(topic: Topic, version: Version): TopicIndex {
    const shards = this.#context.storage().shards(topic);
    const { turn, starts } = this.#topics.get(topic.id)?.version ?? version;
    if (turn < version.turn || version.starts.some((start, shard) => start < (starts[shard] ?? 0)))
      this.#drop(topic.id);
    let index = this.#topics.get(topic.id);
    if (index === undefined) {
      this.#evictIfFull();
      const keys = new KeyIndex([], { ...this.#context, most: MAX_KEYS });
      index = { keys, shards: 0, version, activeLookups: 0, idle: undefined };
      this.#topics.set(topic.id, index);
    }
    for (const shard of shards.slice(index.shards)) index.keys.add(shard);
    index.shards = shards.length;
    return index;
  }

  #evictIfFull(): void {
    if (this.#topics.size < MAX_INDEXES) return;
    const [idle] = [...this.#topics].find(([, { activeLookups }]) => activeLookups === 0) ?? [];
    if (idle === undefined)
      throw new StorageError('BACKPRESSURE', 'too many topics have key lookups in progress', {
        retryable: true,
        hint: 'Try again in a moment',
      });
    this.#drop(idle);
  }

  #drop(id: string): void {
    const index = this.#topics.get(id);
    index?.idle?.cancel();
    if (index?.activeLookups === 0 || this.#context.signal.aborted) index?.keys.close();
    this.#topics.delete(id);
  }
}

function tooManyKeysError({ name }: Topic): RobustError {
  return new RobustError('KEYS_TOO_MANY', `topic ${name} has more than ${MAX_KEYS} keys, too many for lookup by key`, {
    hint: readHint(name),
  });
}

function readHint(name: string): string {
  return `Read the topic instead: robust-server sub ${name} --from start --no-follow --json`;
}
