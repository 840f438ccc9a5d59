import type { PublishSink } from '@robustmq/broker-common/internal/log';
import { NO_PROPERTIES } from '@robustmq/broker-common/internal/mqtt';
import { FirstKeys } from '@robustmq/broker-common/internal/runtime';
import { topicFilterProblem } from '@robustmq/broker-common/internal/topics';
import {
  type Clock,
  type Operation,
  type Principal,
  type Resource,
  type RetainedBranch,
  type RetainedInfo,
  type RetainedLevel,
  type RetainedQuery,
  type RetainedStore,
  RobustError,
  type Shard,
  type StorageError,
  type Topic,
} from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import type { NameRights } from './name-rights.ts';
import type { Publishing } from './publishing.ts';
import type { RetainedMessage } from './retained/retained-records.ts';
import type { Retained } from './retained.ts';

const PREVIEW_BYTES = 1024;
const TIME_SLICE_MS = 2;
/** Deletions that may share an append, whose records are encoded without yielding. */
const NAMES_PER_APPEND = 500;

export interface RetainedAdminOptions {
  readonly retained: Pick<Retained, 'find' | 'children'>;
  readonly publishing: Pick<Publishing, 'publish' | 'settled'>;
  readonly clock: Clock;
  readonly rights: NameRights;
}

/** Lists and deletes retained messages for operators. Every node of a cluster has all of them. */
export class RetainedAdmin implements RetainedStore {
  readonly #options: RetainedAdminOptions;

  constructor(options: RetainedAdminOptions) {
    this.#options = options;
  }

  resourceOf(principal: Principal, filter: string): Resource {
    checkFilter(filter);
    return this.#options.rights.resourceOf(principal, filter);
  }

  async list(
    filter: string,
    { limit, after = '', previewBytes, isShown, reader, operation }: RetainedQuery,
  ): Promise<RetainedInfo[]> {
    checkFilter(filter);
    const found: RetainedInfo[] = [];
    const pace = new Pace(this.#options.clock, TIME_SLICE_MS);
    for await (const messages of this.#find(filter, reader, after, operation))
      for (const message of messages) {
        if (isShown(message.topic) && found.push(infoOf(message, previewBytes)) === limit) return found;
        const turn = pace.step();
        if (turn !== undefined) await turn;
      }
    return found;
  }

  async levels(prefix: string, { limit, after, isShown, reader }: RetainedQuery): Promise<RetainedLevel[]> {
    checkPrefix(prefix);
    const levels = new FirstKeys<RetainedLevel>(limit, after);
    const pace = new Pace(this.#options.clock, TIME_SLICE_MS);
    for await (const messages of this.#find(`${prefix}#`, reader))
      for (const { topic: name, payload } of messages) {
        const turn = pace.step();
        if (turn !== undefined) await turn;
        const end = name.indexOf('/', prefix.length);
        const level = name.slice(prefix.length, end < 0 ? undefined : end);
        // `a/#` also matches `a`
        if (!name.startsWith(prefix) || !levels.wants(level) || !isShown(name)) continue;
        const { count = 0, bytes = 0, hasMessage = false } = levels.get(level) ?? {};
        levels.set(level, {
          level,
          count: count + 1,
          bytes: bytes + payload.length,
          hasMessage: hasMessage || end < 0,
        });
      }
    return levels.page().map(([, level]) => level);
  }

  async children(prefix: string, query: RetainedQuery): Promise<(RetainedInfo | RetainedBranch)[]> {
    checkPrefix(prefix);
    const found: (RetainedInfo | RetainedBranch)[] = [];
    for await (const child of this.#options.retained.children(prefix, query)) {
      if ('prefix' in child) found.push(child);
      // only a name at the top level can have messages in two topics
      else if (prefix === '') found.push(...(await this.list(child.topic, { ...query, limit: 1, after: '' })));
      else found.push(infoOf(child, query.previewBytes));
      if (found.length === query.limit) break;
    }
    return found;
  }

  async delete(names: readonly string[]): Promise<void> {
    for (let at = 0; at < names.length; at += NAMES_PER_APPEND)
      await this.#clear(names.slice(at, at + NAMES_PER_APPEND));
  }

  #find(
    filter: string,
    reader: Principal | undefined,
    after?: string,
    operation: Operation = 'read',
  ): ReturnType<Retained['find']> {
    const mayReadFrom =
      reader && ((name: string, topic: Topic) => this.#options.rights.allowsIn(reader, operation, name, topic));
    return this.#options.retained.find(filter, undefined, after, { mayReadFrom });
  }

  /** Publishes an empty retained message to each name, as a client would, so that the log and its copies agree. */
  async #clear(names: readonly string[]): Promise<void> {
    const { publishing, clock } = this.#options;
    const sender = { principal: undefined, shards: new Set<Shard>() };
    const failures: StorageError[] = [];
    const sink: PublishSink = { published: (_, error) => void (error && failures.push(error)) };
    const empty = { payload: new Uint8Array(0), qos: 1, retain: true, properties: NO_PROPERTIES } as const;
    await new Pace(clock, TIME_SLICE_MS).map(names, (name) =>
      failures.length > 0
        ? undefined
        : publishing.publish({ ...empty, topic: name, timestamp: clock.wall() }, sender, sink, 1),
    );
    await publishing.settled(sender.shards);
    if (failures[0] !== undefined) throw failures[0];
  }
}

function checkPrefix(prefix: string): void {
  if (/[+#]|[^/]$/.test(prefix))
    throw new RobustError('REQUEST_INVALID', 'the prefix must be empty or end with /, and have no wildcard', {
      hint: 'Use a prefix such as sensors/',
    });
  checkFilter(`${prefix}#`);
}

function checkFilter(filter: string): void {
  const problem = topicFilterProblem(filter);
  if (problem !== undefined)
    throw new RobustError('REQUEST_INVALID', `the filter ${problem}`, { hint: 'Use a topic filter such as sensors/#' });
}

function infoOf({ topic: name, qos, timestamp, payload }: RetainedMessage, previewBytes = PREVIEW_BYTES): RetainedInfo {
  // a copy, because a view would keep the whole read buffer in memory
  return { name, qos, timestamp, bytes: payload.length, preview: Buffer.from(payload.subarray(0, previewBytes)) };
}
