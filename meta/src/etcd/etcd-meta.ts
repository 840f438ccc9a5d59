/**
 * Implements the Meta port on an external etcd. Rows are stored at `<prefix>data/<key>`, and the outcomes of recent
 * mutations at `<prefix>id/<id>`.
 */
import {
  type Clock,
  isStorageError,
  type Logger,
  type Meta,
  type MetaCommitResult,
  type MetaEntry,
  type MetaEvent,
  type MetaMutation,
  StorageError,
} from '@robustmq/core';
import { META_LIMITS } from '@robustmq/core/internal/meta';
import { sleep } from '@robustmq/core/internal/runtime';
import type { MetaHealth } from '../level-meta.ts';
import { EtcdConnection } from './connection.ts';
import { GRPC, grpcCode } from './errors.ts';
import type { EtcdMetaOptions } from './options.ts';
import type { KeyValue, WatchResponse } from './schema.ts';
import { groupsOf, type Keys, outcomesOf, transactionOf } from './transaction.ts';

/** The outcome of a mutation is retained for at least this long, and at most twice as long. */
const OUTCOME_RETENTION_MS = 600_000;
/**
 * etcd deletes a lease's keys in one step that blocks writes, and some versions scan all of them on each put
 * (etcd-io/etcd#15993).
 */
const MAX_KEYS_PER_LEASE = 1000;
/** Delay before restarting a watch. */
const WATCH_RETRY_MS = 500;

export class EtcdMeta implements Meta {
  readonly #etcd: EtcdConnection;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #data: string;
  readonly #keys: Keys;
  #lease: { readonly id: Promise<bigint>; readonly until: number; keys: number } | undefined;

  constructor(options: EtcdMetaOptions & { readonly clock: Clock; readonly logger: Logger; readonly prefix: string }) {
    this.#clock = options.clock;
    this.#logger = options.logger;
    this.#etcd = new EtcdConnection(options, { clock: options.clock, key: options.prefix });
    this.#data = `${options.prefix}data/`;
    this.#keys = {
      row: (key) => Buffer.from(this.#data + key),
      id: (id) => Buffer.from(`${options.prefix}id/${id}`),
    };
  }

  health(): MetaHealth {
    return this.#etcd.health();
  }

  async get(key: string): Promise<MetaEntry | undefined> {
    const { kvs } = await this.#etcd.call('KV/Range', { key: this.#keys.row(key) });
    return kvs[0] && this.#entryOf(kvs[0]);
  }

  async list({ prefix, after, limit = META_LIMITS.page }: Parameters<Meta['list']>[0]): ReturnType<Meta['list']> {
    const first = this.#keys.row(prefix);
    const startKey = after === undefined ? first : Buffer.concat([this.#keys.row(after), Buffer.of(0)]);
    const end = endOf(first);
    if (Buffer.compare(startKey, end) >= 0) return { entries: [], revision: await this.#revision(), more: false };
    const { kvs, header, more } = await this.#etcd.call('KV/Range', {
      key: Buffer.compare(startKey, first) < 0 ? first : startKey,
      range_end: end,
      limit: Math.min(limit, META_LIMITS.page),
    });
    return { entries: kvs.map((row) => this.#entryOf(row)), revision: header.revision, more };
  }

  async commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    const [result] = await this.commitEach([mutation]);
    return result as MetaCommitResult; // there is one result per mutation
  }

  async commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    const results: MetaCommitResult[] = [];
    for (const group of groupsOf(mutations)) {
      const verdicts = await this.#transact(group);
      for (const [at, { applied, revision }] of verdicts.entries())
        results.push(applied ? { ok: true, revision } : await this.#refusal(group[at], revision));
    }
    return results;
  }

  async *watch(options: { prefix: string; from: number; signal: AbortSignal }): AsyncGenerator<readonly MetaEvent[]> {
    const { prefix, signal } = options;
    const key = this.#keys.row(prefix);
    let isLogged = false;
    for (let at = options.from; !signal.aborted; await sleep({ clock: this.#clock, signal }, WATCH_RETRY_MS)) {
      try {
        // The watch starts one revision early, because older etcd versions silently drop the deletions of the revision
        // at which they were compacted (etcd-io/etcd#18089). The minimum is 1, because 0 means the current revision.
        const request = { key, range_end: endOf(key), start_revision: Math.max(at, 1) };
        for await (const response of this.#etcd.watch(request, signal)) {
          if (response.compact_revision > 0)
            throw new StorageError('META_COMPACTED', `changes after revision ${at} are no longer kept`, {
              hint: 'List again and watch from the revision of that list',
            });
          if (response.canceled) throw new Error(response.cancel_reason);
          isLogged = false;
          for (const events of this.#commitsOf(response)) {
            const revision = events[0]?.revision ?? at;
            if (revision <= at) continue;
            yield events;
            at = revision;
          }
        }
      } catch (error) {
        if (signal.aborted) return;
        if (isStorageError(error, 'META_COMPACTED')) throw error;
        if (!isLogged)
          this.#logger.warn({ err: error, prefix }, 'an etcd watch was interrupted; retrying until it succeeds');
        isLogged = true;
        // triggers a failover if this member is not responding
        await this.#revision().catch(() => {});
      }
    }
  }

  async close(): Promise<void> {
    this.#etcd.close();
  }

  async #transact(group: readonly MetaMutation[]): Promise<ReturnType<typeof outcomesOf>> {
    for (let isLast = false; ; isLast = true) {
      const request = transactionOf(group, this.#keys, await this.#leaseFor(group.length));
      try {
        return outcomesOf(group, await this.#etcd.call('KV/Txn', request));
      } catch (error) {
        // the lease expired while this machine was suspended
        if (isLast || grpcCode(error) !== GRPC.notFound) throw error;
        this.#lease = undefined;
      }
    }
  }

  /** Finds the first guard that failed when the mutation was rejected. */
  async #refusal({ guards = [] }: MetaMutation = { id: '' }, refusedAt: number): Promise<MetaCommitResult> {
    const revisionsAt = async (revision: number): Promise<number[]> => {
      const reads = guards.map(({ key }) => ({
        request_range: { key: this.#keys.row(key), revision, keys_only: true },
      }));
      const { responses } = await this.#etcd.call('KV/Txn', { success: reads });
      return responses.map(({ response_range }) => response_range?.kvs[0]?.mod_revision ?? 0);
    };
    const found = await revisionsAt(refusedAt).catch((error: unknown) => {
      if (isStorageError(error, 'META_COMPACTED')) return revisionsAt(0); // fall back to the current revisions
      throw error;
    });
    const broken = guards.findIndex((guard, at) => guard.revision !== found[at]);
    const at = Math.max(broken, 0);
    return { ok: false, key: guards[at]?.key ?? '', revision: found[at] ?? 0 };
  }

  #leaseFor(keys: number): Promise<bigint> {
    const now = this.#clock.monotonic();
    if (this.#lease === undefined || this.#lease.until < now || this.#lease.keys + keys > MAX_KEYS_PER_LEASE) {
      const id = this.#etcd.call('Lease/LeaseGrant', { TTL: (2 * OUTCOME_RETENTION_MS) / 1000 }).then(({ ID }) => ID);
      const lease = { id, until: now + OUTCOME_RETENTION_MS, keys: 0 };
      this.#lease = lease;
      id.catch(() => {
        if (this.#lease === lease) this.#lease = undefined;
      });
    }
    this.#lease.keys += keys;
    return this.#lease.id;
  }

  async #revision(): Promise<number> {
    const { header } = await this.#etcd.call('KV/Range', { key: this.#keys.row(''), keys_only: true });
    return header.revision;
  }

  /** Splits a watch response into commits. A response may contain several commits, but never part of one. */
  #commitsOf({ events }: WatchResponse): MetaEvent[][] {
    const commits: MetaEvent[][] = [];
    for (const { type, kv } of events) {
      const { key, value, revision } = this.#entryOf(kv);
      const event: MetaEvent = type === 0 ? { type: 'put', key, value, revision } : { type: 'delete', key, revision };
      const last = commits.at(-1);
      if (last?.[0]?.revision === revision) last.push(event);
      else commits.push([event]);
    }
    return commits;
  }

  #entryOf({ key, value, mod_revision }: KeyValue): MetaEntry {
    return { key: key.toString('utf8', Buffer.byteLength(this.#data)), value, revision: mod_revision };
  }
}

/** The first key after all keys with `prefix`. Incrementing the last byte is safe because UTF-8 never contains 0xff. */
function endOf(prefix: Buffer): Buffer {
  const end = Buffer.from(prefix);
  end.writeUInt8(end.readUInt8(end.length - 1) + 1, end.length - 1);
  return end;
}
