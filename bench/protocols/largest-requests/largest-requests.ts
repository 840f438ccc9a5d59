/**
 * `npm run bench -- limits [--only REGEXP]`: sends the most expensive valid requests of each protocol, each to a new
 * node process, while another client produces one record at a time. Each row shows that client's longest wait before
 * and during the request, and the growth of the node's resident memory. The command fails if a row misses the target.
 * Linux only.
 */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { machineFacts } from '../../support/machine.ts';
import { amqp } from './amqp.ts';
import type { Case } from './case.ts';
import { http } from './http.ts';
import { kafka } from './kafka.ts';
import { mqtt } from './mqtt.ts';
import { OtherClient } from './other-client.ts';
import { readers } from './readers.ts';
import { rocketmq } from './rocketmq.ts';
import { schemas } from './schemas.ts';

const TARGET = { waitMs: 50, growthMb: 100 };
const IDLE_MS = 300;
/** Allows for work that continues after the response. */
const AFTER_MS = 200;
const NAME_WIDTH = 68;

const { values: flags } = parseArgs({ options: { only: { type: 'string', default: '' } } });
const cases = Object.entries({ kafka, mqtt, rocketmq, amqp, http, schemas, readers })
  .flatMap(([group, named]) => Object.entries(named).map(([name, one]) => ({ name: `${group}: ${name}`, one })))
  .filter(({ name }) => new RegExp(flags.only, 'i').test(name));

console.log(await machineFacts(tmpdir()));
console.log(`${''.padEnd(NAME_WIDTH)}      took idle wait      wait    growth`);
for (const { name, one } of cases) {
  const row = await measure(one).catch((error: unknown) => ({ isMet: false, text: `  failed: ${error}` }));
  console.log(`${name.padEnd(NAME_WIDTH)}${row.text}`);
  if (!row.isMet) process.exitCode = 1;
}
// cases leave their clients open
process.exit();

async function measure({ node: options, prepare }: Case): Promise<{ isMet: boolean; text: string }> {
  const data = await mkdtemp(join(tmpdir(), 'robust-bench-'));
  const node = new ServerProcess({ ...options, data });
  let other: OtherClient | undefined;
  try {
    await node.ready();
    other = await OtherClient.start(node.ports.kafka);
    const request = await prepare(node.ports);
    await other.longestWaitMs();
    await sleep(IDLE_MS);
    const idleMs = await other.longestWaitMs();
    // resets the peak of resident memory
    await writeFile(`/proc/${node.pid}/clear_refs`, '5');
    const beforeMb = await peakMb(node.pid);
    const began = performance.now();
    await request();
    const tookMs = performance.now() - began;
    await sleep(AFTER_MS);
    const waitMs = await other.longestWaitMs();
    const growthMb = (await peakMb(node.pid)) - beforeMb;
    const isMet = waitMs < TARGET.waitMs && growthMb < TARGET.growthMb;
    const cells = [...[tookMs, idleMs, waitMs].map((ms) => `${ms.toFixed(0)} ms`), `${growthMb.toFixed(0)} MB`];
    return { isMet, text: cells.map((cell) => cell.padStart(10)).join('') + (isMet ? '' : '  missed') };
  } finally {
    await other?.stop();
    await node.kill();
    await rm(data, { recursive: true });
  }
}

async function peakMb(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  return (Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) * 1024) / 1e6;
}
