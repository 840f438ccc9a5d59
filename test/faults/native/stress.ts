import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Logger, Shard } from '@robustmq/core';
import { loadConfig } from '@robustmq/core/internal/config';
import { type NodeWorld, type RunningNode, startNode } from '@robustmq/server';
import { expect, vi } from 'vitest';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../../server/src/node/plugins.ts';
import { inFolder, urlOf } from '../../../server/test/support/node-fixture.ts';
import { Producer } from './producer.ts';

/** The configuration of an engine instance: `use` and its settings. */
export type EngineSettings = Readonly<Record<string, unknown>>;

/** A configuration with two topics: `live` is written directly to the store, and `old` is archived to it. */
export const configFor = (lake: EngineSettings): string => `
engines: { lake: ${JSON.stringify(lake)} }
topics:
  - { match: "live", engine: lake }
  - { match: "old", archive: { to: lake, after: 200ms, keepLocal: 0 }, segment: { bytes: 64KiB, ms: 100 } }
storage: { maintenanceIntervalMs: 100, manifestIntervalMs: 500, deleteGraceMs: 100, recoverTimeoutMs: 3s }
admin: { port: 0 }
brokers: { mqtt: { port: 0 }, kafka: { port: 0 } }
`;

/** Starts a node in this process, configured by `robust.yaml` in the folder. */
export async function startIn(
  cwd: string,
  logger: Logger,
  { data = 'data', ...world }: Partial<NodeWorld> & { readonly data?: string } = {},
): Promise<RunningNode> {
  const plugins = { engines: FIRST_PARTY_ENGINES, brokers: FIRST_PARTY_BROKERS };
  const config = await loadConfig({ file: 'robust.yaml', env: {}, cwd, data, ...plugins });
  return startNode(config, { ...world, logger });
}

export async function shardOf({ storage }: RunningNode, name: string): Promise<Shard> {
  return storage.shard(await storage.ensureTopic(name), 0);
}

/** Records every log line with all its fields. */
export class Log implements Logger {
  readonly #lines: string[] = [];

  readonly debug: Logger['debug'] = (fields, message) => this.#note(fields, message);
  readonly info: Logger['info'] = this.debug;
  readonly warn: Logger['warn'] = this.debug;
  readonly error: Logger['error'] = this.debug;

  child(): Logger {
    return this;
  }

  get text(): string {
    return this.#lines.join('\n');
  }

  #note(fields: object, message: string): void {
    this.#lines.push(
      `${message} ${JSON.stringify(fields, (_, value) => (value instanceof Error ? errorFields(value) : value))}`,
    );
  }
}

function errorFields(error: Error): object {
  return { ...error, message: error.message };
}

export interface StressContext {
  readonly live: Producer;
  readonly old: Producer;
  /** The body of `/readyz`, which says why the node is not ready. */
  problems(): Promise<string>;
  ready(): Promise<boolean>;
  /** Waits until both `/readyz` and the log match. */
  says(what: RegExp): Promise<void>;
  /** Waits until the log matches. Polling `/readyz` can miss a brief problem. */
  logs(what: RegExp): Promise<void>;
}

/** Runs `disturb` while a node writes and archives to a store, then asserts that the node recovers automatically. */
export async function underStress(
  lake: EngineSettings,
  disturb: (stage: StressContext) => Promise<void>,
): Promise<void> {
  await inFolder(async (cwd) => {
    await writeFile(join(cwd, 'robust.yaml'), configFor(lake));
    const log = new Log();
    const node = await startIn(cwd, log);
    try {
      const [live, old] = [
        new Producer(await shardOf(node, 'live'), 'live'),
        new Producer(await shardOf(node, 'old'), 'old'),
      ];
      const readyz = () => fetch(`${urlOf(node)}/readyz`);
      const problems = async () => (await readyz()).text();
      const ready = async () => (await readyz()).ok;
      const logs = async (what: RegExp) => await vi.waitFor(() => expect(log.text).toMatch(what), { timeout: 100_000 });
      await vi.waitFor(() => expect(live.acknowledged.size).toBeGreaterThan(20), { timeout: 60_000 });
      await disturb({
        live,
        old,
        problems,
        ready,
        says: async (what) => {
          await vi.waitFor(async () => expect(await problems()).toMatch(what), { timeout: 100_000, interval: 50 });
          // a new reason for the same state is logged only every ten seconds
          await logs(what);
        },
        logs,
      });
      const before = live.acknowledged.size;
      await vi.waitFor(() => expect(live.acknowledged.size).toBeGreaterThan(before + 50), {
        timeout: 30_000,
        interval: 50,
      });
      await Promise.all([live.finish(), old.finish()]);
      await vi.waitFor(async () => expect(await ready()).toBe(true), { timeout: 70_000, interval: 200 });
      await waitUntilArchived(await shardOf(node, 'old'));
      await live.check();
      await old.check();
      expect(old.acknowledged.size).toBeGreaterThan(0);
    } finally {
      await node.stop();
    }
  });
}

/** Fails at a stall, not at a total time: each second of an outage adds ten segments, which move one at a time. */
async function waitUntilArchived(shard: Shard): Promise<void> {
  const backlog = async () =>
    (await shard.segments()).filter(({ instance, state }) => instance !== 'lake' || state !== 'SEALED').length;
  // a failed move is retried after a delay
  for (let left = await backlog(); left > 0; left = await backlog())
    await expect.poll(backlog, { timeout: 60_000, interval: 200 }).toBeLessThan(left);
}

/** @returns the time in ms until the producer's next acknowledgement */
export async function timeToAcknowledge(producer: Producer): Promise<number> {
  const since = performance.now();
  const before = producer.acknowledged.size;
  await vi.waitFor(() => expect(producer.acknowledged.size).toBeGreaterThan(before), { timeout: 60_000, interval: 10 });
  return Math.round(performance.now() - since);
}
