import { mkdir } from 'node:fs/promises';
import {
  type EngineDefinition,
  encodeBatch,
  nodeFileSystem,
  noopMetrics,
  type OpenEngineInstance,
  openInstance,
  patchOffsetAndEpoch,
  type SegmentWriter,
  silentLogger,
  systemClock,
  systemRandom,
} from '@robustmq/core';
import { lockDirectory } from '@robustmq/core/internal/runtime';
import { MemoryMeta } from '@robustmq/core/testing';
import type { Send } from './closed-loop.ts';

/**
 * Opens an engine with only core's wrapper above it. This is what an engine author sees, and what is compared with the
 * raw disk.
 */
export async function bareEngine(
  definition: EngineDefinition,
  dir: string,
  config: Readonly<Record<string, unknown>>,
): Promise<OpenEngineInstance> {
  await mkdir(dir, { recursive: true });
  return openInstance(definition, {
    instance: 'bench',
    dir,
    config,
    fs: nodeFileSystem,
    lock: lockDirectory,
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    metrics: noopMetrics,
    meta: new MemoryMeta(),
    signal: new AbortController().signal,
  });
}

export function createWriters(instance: OpenEngineInstance, count: number): Promise<readonly SegmentWriter[]> {
  const create = (_: unknown, index: number) =>
    instance.engine.create(`s${index}`, { base: 0, epoch: 1, state: new Uint8Array(), config: {} });
  return Promise.all(Array.from({ length: count }, create));
}

/** Appends single-record batches to the segments, round-robin. */
export function engineAppends(writers: readonly SegmentWriter[], valueBytes: number): Send {
  const template = encodeBatch([{ timestamp: 1_700_000_000_000, key: null, value: Buffer.alloc(valueBytes, 'x') }]);
  const batches = new Map<number, Uint8Array[]>();
  const ends = writers.map((writer) => writer.offsets().end);
  let turn = 0;
  return (client, done) => {
    const index = turn++ % writers.length;
    const writer = writers[index];
    if (writer === undefined) return done(new Error('no writer'));
    const bytes = batches.get(client) ?? [Uint8Array.from(template)];
    batches.set(client, bytes);
    const append = () => {
      const base = ends[index] ?? 0;
      ends[index] = base + 1;
      for (const batch of bytes) patchOffsetAndEpoch(batch, base, 1);
      writer.append(bytes, { base }).then(() => done(), done);
    };
    const credit = writer.ready(template.length);
    if (credit === undefined) append();
    else void credit.then(append, done);
  };
}
