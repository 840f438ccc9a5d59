import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Clock, decodeRecords, encodeBatch, forEachBatch, type Meta, silentLogger } from '@robustmq/core';
import { isVisibleToReaders } from '@robustmq/core/internal/shard';
import { type RunningNode, startNode } from '@robustmq/server';
import { expect, onTestFinished } from 'vitest';
import { nameAt } from '../../../../core/src/snapshot/format.ts';
import { type CommandResult, command, configIn } from '../../support/node-fixture.ts';

export interface SiteNode extends RunningNode {
  readonly meta: Meta;
}

/** A folder for nodes that share a configuration, and for their snapshots. It is deleted after the test. */
export class Site {
  readonly cwd: string;
  logger = silentLogger;
  clock: Clock | undefined;
  readonly #sets: readonly string[];
  readonly #nodes: RunningNode[] = [];

  private constructor(cwd: string, sets: readonly string[]) {
    this.cwd = cwd;
    this.#sets = sets;
  }

  static async open(sets: readonly string[] = ['snapshots.dir=./snapshots']): Promise<Site> {
    const site = new Site(await mkdtemp(join(tmpdir(), 'robust-snapshot-')), sets);
    onTestFinished(async () => {
      await Promise.all(site.#nodes.map((node) => node.stop()));
      await rm(site.cwd, { recursive: true, force: true });
    });
    return site;
  }

  async start(data = 'old', sets: readonly string[] = []): Promise<SiteNode> {
    const metas: Meta[] = [];
    const wrapMeta = (meta: Meta): Meta => metas[metas.push(meta) - 1];
    const config = await configIn(this.cwd, [...this.#sets, ...sets, `data=./${data}`]);
    const node = await startNode(config, { logger: this.logger, wrapMeta, ...(this.clock && { clock: this.clock }) });
    this.#nodes.push(node);
    return { ...node, meta: metas[0] };
  }

  /** Runs a `snapshot` subcommand that accesses the store directly. */
  run(...words: string[]): Promise<CommandResult> {
    const sets = this.#sets.flatMap((set) => ['--set', set]);
    return command(['snapshot', ...words, ...sets], { cwd: this.cwd });
  }

  async create(node: RunningNode, ...words: string[]): Promise<{ name: string; bytes: number; newBytes: number }> {
    const { out, error } = await command(['snapshot', 'create', ...words, '--json'], { node });
    expect(error).toBe('');
    return JSON.parse(out);
  }

  async restored(name: string, data = name, sets: readonly string[] = []): Promise<SiteNode> {
    const more = sets.flatMap((set) => ['--set', set]);
    expect(await this.run('restore', name, '--data', data, ...more)).toMatchObject({ code: 0, error: '' });
    return this.start(data, sets);
  }

  async names(): Promise<string[]> {
    return JSON.parse((await this.run('ls', '--json')).out).snapshots.map(({ name }) => name);
  }

  /** Paths of the data files, for a directory store. */
  async files({ clusterId }: RunningNode): Promise<string[]> {
    const folder = join(this.cwd, 'snapshots', clusterId, 'data');
    return (await readdir(folder)).map((name) => join(folder, name));
  }
}

export function shardOf({ storage }: RunningNode, name: string, index = 0) {
  const topic = storage.topic(name);
  if (topic === undefined) throw new Error(`there is no topic ${name}`);
  return storage.shard(topic, index);
}

/** Appends one batch per value. The key is the text before `=`. */
export async function append(node: RunningNode, topic: string, values: readonly string[], index = 0): Promise<void> {
  for (const value of values) {
    const record = { timestamp: 1, key: Buffer.from(value.split('=')[0]), value: Buffer.from(value) };
    await shardOf(node, topic, index).append([encodeBatch([record])]);
  }
}

/** Returns the records that a read-committed consumer sees, as `offset value`. */
export async function recordsOf(node: RunningNode, topic: string, index = 0): Promise<string[]> {
  const shard = shardOf(node, topic, index);
  const { logStart, lastStable } = await shard.offsets();
  const found: string[] = [];
  for (let at = logStart; at < lastStable;) {
    const read = await shard.read(at, { maxBytes: 1 << 20, isolation: 'stable' });
    for (const chunk of read.chunks)
      forEachBatch(chunk, (header, from) => {
        if (!isVisibleToReaders(header, read)) return;
        for (const { offset, value } of decodeRecords(chunk, {}, from))
          if (offset >= at) found.push(`${offset} ${Buffer.from(value ?? [])}`);
      });
    at = read.next;
  }
  return found;
}

/** Generates values of about 200 bytes each. */
export function numberedValues(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i}=${'.'.repeat(200)}`);
}

/** Waits for a scheduled snapshot that began after this call. @returns its name and time */
export async function nextSnapshot({ metrics }: RunningNode): Promise<{ name: string; takenAt: string }> {
  const now = Date.now();
  const newest = () => Math.round((metrics.sums('robust_snapshot_last_timestamp_seconds', '').get('') ?? 0) * 1000);
  await expect.poll(newest, { timeout: 60_000 }).toBeGreaterThan(now);
  return { name: `auto-${nameAt(newest())}`, takenAt: new Date(newest()).toISOString() };
}
