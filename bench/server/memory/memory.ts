/**
 * `npm run bench -- memory`: a node with `memory.totalBytes` under producers at full speed and slow consumers on all
 * four protocols. Half of the consumers stop reading, and half lag. Exits with 1 if the node's peak resident memory
 * exceeds its total, a send keeps failing, or an acknowledged message is missing. Needs Linux.
 * With `--enforce`, the total is the limit of a cgroup instead of a setting. That needs root.
 */
import { randomBytes } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { startMinio } from '../../../test/support/servers/s3-server.ts';
import { inTime, until } from '../../../test/support/wait.ts';
import { machineFacts } from '../../support/machine.ts';
import { describeParts, memoryParts } from '../../support/memory-parts.ts';
import { type Load, loadsOf, readBack } from './loads.ts';
import { memoryCgroup } from './memory-cgroup.ts';
import { slowLink } from './slow-link.ts';

const { values: flags } = parseArgs({
  options: {
    cases: { type: 'string', default: 'disk,bucket' },
    seconds: { type: 'string', default: '40' },
    consumers: { type: 'string', default: '180' },
    bytes: { type: 'string', default: '8192' },
    /** In MiB, instead of the total of each case. */
    total: { type: 'string' },
    enforce: { type: 'boolean', default: false },
    /** Prints every sample. */
    verbose: { type: 'boolean', default: false },
    set: { type: 'string', multiple: true, default: [] },
  },
});
const MiB = 2 ** 20;
const TOTALS_MIB: Readonly<Record<string, number>> = { disk: 512, bucket: 1024 };
const PRODUCERS_PER_PROTOCOL = 4;
const MESSAGES_IN_FLIGHT = 1024;
const LAGGING_BYTES_PER_SECOND = 64 * 1024;
const MAX_ATTEMPTS = 10;
const NUMBER_BYTES = 10;
const BODY = Buffer.from(randomBytes(Number(flags.bytes)).toString('base64').slice(0, Number(flags.bytes)));

console.log(await machineFacts(tmpdir()));
process.on('SIGTERM', () => process.exit(1));
let hasPassed = true;
for (const name of flags.cases.split(',')) hasPassed = (await runCase(name)) && hasPassed;
process.exit(hasPassed ? 0 : 1);

async function runCase(name: string): Promise<boolean> {
  if (!(name in TOTALS_MIB)) throw new Error(`the cases are ${Object.keys(TOTALS_MIB).join(' and ')}`);
  const total = Number(flags.total ?? TOTALS_MIB[name]);
  await using cleanup = new AsyncDisposableStack();
  const folder = await mkdtemp(join(tmpdir(), 'robust-memory-'));
  cleanup.defer(() => rm(folder, { recursive: true }));
  const sets = ['brokers.amqp.keepAcknowledgedMs=never', ...flags.set];
  const cgroup = flags.enforce ? cleanup.use(await memoryCgroup(folder, total * MiB)) : undefined;
  if (cgroup === undefined) sets.unshift(`memory.totalBytes=${total}MiB`);
  else cleanup.defer(async () => console.log(`  killed by the kernel: ${await cgroup.kills()} times`));
  if (name === 'bucket') sets.push(...(await startBucket(folder, cleanup)));
  const node = new ServerProcess({ data: join(folder, 'data'), sets, amqp: true, rocketmq: true, bin: cgroup?.bin });
  process.on('exit', () => void node.kill());
  cleanup.defer(() => node.kill());
  cleanup.defer(() => console.log(node.log.match(/.*\b(warn|error)\b.*/gi)?.join('\n') ?? '  no warnings'));
  await node.ready();

  let highest = await memoryParts(node.ports.admin, MiB);
  console.log(`\n${name}, given ${total} MiB\n  idle, MiB: ${describeParts(highest)}`);
  const sampler = setInterval(async () => {
    const parts = await memoryParts(node.ports.admin, MiB).catch(() => highest);
    if (flags.verbose) console.log(`    ${describeParts(parts)}`);
    if (parts.resident > highest.resident) highest = parts;
  }, 1000);
  cleanup.defer(() => clearInterval(sampler));

  const consumers = Math.ceil(Number(flags.consumers) / 4);
  const loads = Object.entries(loadsOf(node.ports, consumers));
  const runs = await Promise.all(loads.map(([, load]) => prepare(load, consumers)));
  const results = await Promise.all(runs.map((run) => run()));
  let lost = 0;
  for (const [at, [protocol, load]] of loads.entries()) {
    const { sent, errors, slowed, seconds } = results[at];
    const missing = await countMissing(node, load, sent);
    const rate = ((sent * BODY.length) / 1e6 / seconds).toFixed(1);
    console.log(`  ${protocol}: ${sent} messages at ${rate} MB/s, ${missing} lost, ${slowed} slow consumers`);
    if (errors.length > 0) console.log(`    ${errors.length} sends were retried: ${errors[0]}`);
    if (name === 'bucket' && protocol === 'mqtt') await waitForRows(node, sent);
    lost += missing;
  }
  const peak = Number(/VmHWM:\s*(\d+)/.exec(await readFile(`/proc/${node.pid}/status`, 'utf8'))?.[1]) / 1024;
  console.log(`  ${await processorTimes(node)}`);
  console.log(`  highest sample, MiB: ${describeParts(highest)}`);
  console.log(`  peak: ${peak.toFixed(0)} of ${total} MiB${peak < total ? '' : ', EXCEEDED'}`);
  // a cgroup is not charged for the program's files that another process has read first
  return (cgroup !== undefined || peak < total) && lost === 0;
}

/** Kafka's topic is stored in the bucket, RocketMQ's is archived there, and MQTT's has a table there. */
async function startBucket(folder: string, cleanup: AsyncDisposableStack): Promise<string[]> {
  const minio = await startMinio({ dir: join(folder, 'minio') });
  process.on('exit', () => void minio.kill());
  cleanup.defer(() => minio.stop());
  await minio.createBucket('bucket');
  const { endpoint, region, accessKeyId, secretAccessKey } = minio;
  const engine = { use: 's3', bucket: 'bucket', endpoint, region, accessKeyId, secretAccessKey };
  const topics = [
    { match: 'kafka', engine: 'bucket' },
    { match: 'rocketmq', segment: { ms: '5s' }, archive: { to: 'bucket', after: '1s', keepLocal: 0 } },
    { match: 'mqtt', table: { to: 'bucket', every: '10s' } },
  ];
  return [`engines.bucket=${JSON.stringify(engine)}`, `topics=${JSON.stringify(topics)}`];
}

/** Connects the clients. @returns a function that produces for the duration, and then disconnects the consumers */
async function prepare(load: Load, consumers: number) {
  const producers: Awaited<ReturnType<Load['producer']>>[] = [];
  while (producers.length < PRODUCERS_PER_PROTOCOL) producers.push(await load.producer());
  const links = [await slowLink(load.port, 0), await slowLink(load.port, LAGGING_BYTES_PER_SECOND)];
  await Promise.all(Array.from({ length: consumers }, (_, index) => load.consumer(links[index % 2].port, index)));
  return async () => {
    const startedAt = performance.now();
    const seconds = (): number => (performance.now() - startedAt) / 1000;
    let sent = 0;
    const errors: unknown[] = [];
    const nextBody = (): Buffer => Buffer.from(BODY).fill(`${sent++}`.padEnd(NUMBER_BYTES), 0, NUMBER_BYTES);
    const lanes = producers.flatMap((send) =>
      Array.from({ length: MESSAGES_IN_FLIGHT / load.messagesPerSend }, async () => {
        while (seconds() < Number(flags.seconds))
          await retried(send, Array.from({ length: load.messagesPerSend }, nextBody), errors);
      }),
    );
    await Promise.race(lanes);
    await inTime('the last acknowledgements', Promise.all(lanes));
    for (const link of links) link.close();
    return { sent, errors, seconds: seconds(), slowed: links[0].slowed() + links[1].slowed() };
  };
}

async function retried(send: (bodies: Buffer[]) => Promise<unknown>, bodies: Buffer[], errors: unknown[]) {
  for (let attempt = 1; attempt < MAX_ATTEMPTS; attempt++)
    try {
      return await send(bodies);
    } catch (error) {
      errors.push(error);
      await sleep(1000);
    }
  return await send(bodies);
}

async function countMissing(node: ServerProcess, { topics }: Load, sent: number): Promise<number> {
  const isMissing = new Uint8Array(sent).fill(1);
  for (const topic of topics)
    await readBack(node.ports.kafka, topic, (body) => {
      if (BODY.subarray(NUMBER_BYTES).equals(body.subarray(NUMBER_BYTES)))
        isMissing[Number(String.fromCharCode(...body.subarray(0, NUMBER_BYTES)))] = 0;
    });
  return isMissing.reduce((sum, one) => sum + one, 0);
}

async function processorTimes(node: ServerProcess): Promise<string> {
  const text = await (await fetch(`http://127.0.0.1:${node.ports.admin}/metrics`)).text();
  const lines = text.matchAll(/^(?:process_cpu_seconds_total|nodejs_gc_duration_seconds_sum\{kind="(\w+)"\}) (.+)$/gm);
  return [...lines].map(([, kind, sum]) => `${kind ? `${kind} GC` : 'CPU'} ${Number(sum).toFixed(1)} s`).join(', ');
}

function waitForRows(node: ServerProcess, sent: number): Promise<void> {
  return until(`${sent} rows in the table`, async () => {
    const table = await (await fetch(`http://127.0.0.1:${node.ports.admin}/api/v1/tables/mqtt`)).json();
    return table.rows === sent || JSON.stringify(table);
  });
}
