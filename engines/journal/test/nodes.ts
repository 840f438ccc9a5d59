import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeBatch, nodeFileSystem, noopMetrics, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { lockDirectory, openDirectoryMarker } from '@robustmq/core/internal/runtime';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, vi } from 'vitest';
import journal from '../src/index.ts';
import { GRACE_MS } from '../src/limits.ts';
import { SMALL_CONFIG } from './ensemble.ts';

/**
 * Extends the grace period: tests assert which nodes have a copy, so a busy machine must not cause one to be skipped.
 */
const clock = { ...systemClock, timer: (ms, run) => systemClock.timer(ms === GRACE_MS ? 10_000 : ms, run) };

/** A test cluster whose nodes each run a journal engine on their own disk. `engines.get(1)` is the engine of node 1. */
export class Nodes {
  readonly meta = new MemoryMeta();
  readonly network = new LocalNodes(systemClock);
  readonly engines = new Map();
  readonly logged = [];
  readonly draining = new Set();
  #configs;
  readonly #root;

  private constructor(root) {
    this.#root = root;
  }

  static async start(...nodes) {
    const all = new Nodes(await mkdtemp(join(tmpdir(), 'journal-')));
    onTestFinished(() => all.#dispose());
    for (const node of nodes) await all.start(node);
    return all;
  }

  async start(node, { isAlone = false, config = {}, fs = nodeFileSystem, ...traits } = {}) {
    const dir = this.dirOf(node);
    await nodeFileSystem.mkdir(dir);
    const warn = (_fields, message) => void this.logged.push(message);
    const engine = await journal.open({
      instance: 'journal',
      node,
      dir,
      config: { ...SMALL_CONFIG, ...config },
      fs,
      lock: lockDirectory,
      clock,
      random: systemRandom,
      metrics: noopMetrics,
      meta: this.meta,
      logger: { ...silentLogger, warn, error: warn },
      ...(!isAlone && { nodes: this.network.of(node) }),
      traits,
      markDirectory: (path) => openDirectoryMarker(path, { check: 'copies', clock }),
      isGone: async () => false,
      registeredNodes: async () => [...this.draining].map((id) => ({ id, isUp: true, isDraining: true })),
      health: () => {},
      usage: () => {},
      signal: new AbortController().signal,
    });
    this.engines.set(node, engine);
    return engine;
  }

  dirOf(node) {
    return join(this.#root, `${node}`);
  }

  async stop(node) {
    this.network.stop(node);
    await this.engines.get(node).close();
    this.engines.delete(node);
  }

  async wipe(node) {
    await this.stop(node);
    await rm(this.dirOf(node), { recursive: true });
    await this.start(node);
  }

  /** Flips a bit in the node's only segment. @returns the segment's file and its new contents */
  async damage(node) {
    // after a close, segments are stored only in their files
    await this.stop(node);
    const folder = join(this.dirOf(node), 'segments');
    const log = join(
      folder,
      (await readdir(folder)).find((name) => name.endsWith('.log')),
    );
    const bytes = await readFile(log);
    bytes[bytes.length - 5] ^= 1;
    await writeFile(log, bytes);
    await this.start(node);
    return { log, bytes };
  }

  /** Changes the topic settings for all segments. */
  alter(config) {
    this.#configs = { revision: (this.#configs?.revision ?? 0) + 1, of: () => config };
  }

  /** Runs maintenance until the segment is stored on exactly these nodes. */
  settle(id, nodes) {
    return until(async () => {
      await this.maintain();
      expect(nodesOf(await this.row(id))).toEqual(nodes);
    });
  }

  /** Runs maintenance on every node. */
  async maintain() {
    const signal = new AbortController().signal;
    for (const engine of this.engines.values())
      await engine.maintain({ requestBudget: 10, signal, configs: this.#configs });
  }

  /** Returns the segment's row in Meta. */
  async row(id) {
    const { value } = await this.meta.get(`segment/${id}`);
    return JSON.parse(Buffer.from(value).toString('utf8', 4));
  }

  async #dispose() {
    for (const engine of this.engines.values()) await engine.close();
    await rm(this.#root, { recursive: true, force: true });
  }
}

export const nodesOf = ({ replicas }) => replicas.map(({ node }) => node).toSorted();
/** Waits for background work. */
export const until = (check) => vi.waitFor(check, { timeout: 50_000, interval: 50 });

export function createSegment(engine, id, { base = 0, epoch = 1, config = {} } = {}) {
  return engine.create(id, { base, epoch, config, state: Buffer.from(id) });
}

export async function append(writer, from, to) {
  for (let base = from; base < to; base++) {
    const batch = encodeBatch([{ key: null, value: Buffer.from(`record ${base}`), timestamp: base }], {
      baseOffset: base,
    });
    await writer.append([batch], { base });
  }
}

export async function read(engine, id) {
  const reader = await engine.openReader(id);
  const { base, end } = reader.offsets();
  const pieces = [];
  for (let at = base; at < end;) {
    const { bytes, next } = await reader.read(at, { maxBytes: 200 });
    pieces.push(bytes);
    at = next;
  }
  return (
    Buffer.concat(pieces)
      .toString('latin1')
      .match(/record \d+/g)?.length ?? 0
  );
}
