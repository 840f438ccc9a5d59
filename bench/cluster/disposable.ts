/**
 * `npm run bench -- disposable [--brokers 5000] [--at-once 10] [--dir DIR]`: disposable brokers join a real member and
 * vanish, and Meta's rows are counted before and after. Every second broker removes itself, and the others are cut off
 * like a killed process. The brokers run in this process with a real Meta client and storage layer, but no protocols.
 */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { type Meta, RobustError, silentLogger, systemRandom } from '@robustmq/core';
import { removeDisposable } from '@robustmq/core/internal/cluster';
import { rowsOf } from '@robustmq/core/internal/meta';
import memoryEngine from '@robustmq/engine-memory';
import { openRaftMeta } from '@robustmq/meta';
import { startNode } from '@robustmq/server';
import { openEngine } from '../../core/test/cluster/nodes.ts';
import { openNode } from '../../core/test/storage/harness.ts';
import { configIn } from '../../server/test/support/node-fixture.ts';
import { freePort } from '../../test/support/free-port.ts';
import { until } from '../../test/support/wait.ts';
import { memberOptions } from './meta-member.ts';

const { values: flags } = parseArgs({
  options: {
    brokers: { type: 'string', default: '5000' },
    'at-once': { type: 'string', default: '10' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const PROGRESS_INTERVAL = 250;
const directory = await mkdtemp(join(flags.dir, 'robust-bench-'));
const tokenFile = join(directory, 'token');
const port = await freePort();
const ids = new Set<number>();
let meta: Meta | undefined;

await writeFile(tokenFile, 'the brokers of a benchmark');
const member = await startNode(await configIn(directory, ['roles=[meta,journal]', `meta.port=${port}`]), {
  logger: silentLogger,
  begin: { kind: 'init', tokenFile },
  wrapMeta: (opened) => (meta = opened),
});
try {
  // the first broker leaves a permanent row: the id counter
  await joinAndVanish(0);
  const before = await rowsWithoutBrokers();
  const began = performance.now();
  const seconds = (): number => Math.round((performance.now() - began) / 1000);
  let started = 0;
  const work = async (): Promise<void> => {
    while (started < Number(flags.brokers)) {
      const number = ++started;
      await joinAndVanish(number);
      if (number % PROGRESS_INTERVAL === 0)
        console.log(`  broker ${number} after ${seconds()} s: ${await countRows('')} rows in Meta`);
    }
  };
  await Promise.all(Array.from({ length: Number(flags['at-once']) }, work));
  const after = await rowsWithoutBrokers();
  console.log(`${started} brokers joined and vanished in ${seconds()} s`);
  console.log(`different ids: ${ids.size - 1} (target: ${started})`);
  console.log(`rows in Meta: ${after} (target: ${before}, as before)`);
  if (after !== before || ids.size - 1 !== started) process.exitCode = 1;
} finally {
  await member.stop();
  await rm(directory, { recursive: true });
}

async function joinAndVanish(number: number): Promise<void> {
  const data = join(directory, `broker-${number}`);
  const traits = { roles: ['broker'], isDisposable: true } as const;
  const options = memberOptions(data, 0);
  await mkdir(options.alone, { recursive: true });
  const begin = { kind: 'join', at: `127.0.0.1:${port}`, tokenFile } as const;
  const client = await openRaftMeta({ ...options, ...traits, begin, logger: silentLogger });
  const { nodeId } = client.member;
  ids.add(nodeId);
  const engine = await openEngine(memoryEngine, client, { node: nodeId, traits });
  const engines = new Map([['memory', engine]]);
  const node = await openNode({ nodeId, meta: client, engines, traits, failureTimeoutMs: 1000, removeAfterMs: 1000 });
  const isKilled = number % 2 === 1;
  if (isKilled) await client.close();
  await node.close();
  await engine.close();
  if (!isKilled) await removeDisposable({ meta: client, random: systemRandom }, nodeId).catch(ignoreRefusal);
  await client.close();
  await rm(data, { recursive: true });
}

/** Meta may refuse the broker before the reply to its own removal has arrived. */
function ignoreRefusal(error: unknown): void {
  if (!(error instanceof RobustError && error.code === 'MEMBER_REMOVED')) throw error;
}

/** Waits until the controller has removed every broker, and counts all rows. */
async function rowsWithoutBrokers(): Promise<number> {
  await until('the brokers to be removed', async () => (await countRows('node/')) === 1);
  return await countRows('');
}

async function countRows(prefix: string): Promise<number> {
  let count = 0;
  if (meta !== undefined) for await (const _ of rowsOf(meta, prefix)) count++;
  return count;
}
