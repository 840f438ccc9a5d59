import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFailed, onTestFinished } from 'vitest';
import type { MirrorJson } from '../../../server/src/features/mirror/mirror-json.ts';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { type ApacheKafka, startApacheKafka } from '../../support/servers/apache-kafka.ts';
import { until } from '../../support/wait.ts';

export const SOURCE_SETTINGS = {
  'auto.create.topics.enable': false,
  'log.cleaner.backoff.ms': 500,
  'log.cleaner.dedupe.buffer.size': 2 ** 21,
  'transaction.abort.timed.out.transaction.cleanup.interval.ms': 1000,
  // by default, a kill undoes the last minute's deletions of records
  'log.flush.start.offset.checkpoint.interval.ms': 200,
  'log.initial.task.delay.ms': 0,
  // a starved broker would otherwise be fenced by its own controller
  'broker.session.timeout.ms': 9000,
};

export function startSource(): Promise<ApacheKafka> {
  return startApacheKafka({ settings: SOURCE_SETTINGS });
}

/** The setting for a source named `old`, with default intervals. */
export function following({ port }: ApacheKafka, ...topics: string[]): string {
  return `sources.old=${JSON.stringify({ servers: [`127.0.0.1:${port}`], topics })}`;
}

/** The nodes run until the test ends. */
export async function startNodes(count: 1 | 3, sets: readonly string[]): Promise<ClusterNodes> {
  const nodes = new ClusterNodes({ folder: await temporaryFolder(), sets, startMs: 180_000 });
  onTestFinished(() => nodes.close());
  onTestFailed(() => console.error(nodes.log));
  await (count === 1 ? nodes.beginAlone() : nodes.begin());
  return nodes;
}

export async function temporaryFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'robust-mirror-'));
  onTestFinished(() => rm(folder, { recursive: true, force: true, maxRetries: 3 }));
  return folder;
}

export async function mirrorsOf(nodes: ClusterNodes, id = 1): Promise<MirrorJson['topics']> {
  return JSON.parse(await nodes.admin(id, 'GET', 'mirror')).topics;
}

/** Repeats the command, as an operator does while a side recovers from a crash. It never forces. */
export function promoteEventually(nodes: ClusterNodes, topics: readonly string[]): Promise<void> {
  return until('the promotion', () => nodes.command(1, 'mirror', 'promote', ...topics).then(() => true));
}
