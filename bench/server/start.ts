/**
 * `npm run bench -- start [--starts 10 --idle 5 --beside OTHER/bin/robust-server]`: the time from process start to the
 * first accepted connection and to the ready line, with a fresh and with an existing data directory. Also reports the
 * node's resident memory after `--idle` seconds, the time of `topic ls`, and that of `node -e 0` as the floor. With
 * `--beside`, two checkouts take turns. The first round is not counted, because it fills the compile cache.
 */
import { execFile } from 'node:child_process';
import { mkdtempDisposable, readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { freePorts } from '../../test/support/free-port.ts';
import { BIN, ServerProcess } from '../../test/support/server-process.ts';
import { median } from '../support/closed-loop.ts';
import { machineFacts } from '../support/machine.ts';

const { values: flags } = parseArgs({
  options: {
    starts: { type: 'string', default: '10' },
    idle: { type: 'string', default: '5' },
    beside: { type: 'string' },
  },
});
const starts = Number(flags.starts);
const idleMs = Number(flags.idle) * 1000;
const checkouts = Object.entries({ node: BIN, ...(flags.beside !== undefined && { beside: flags.beside }) });
/** The values of each figure, by checkout. */
const figures = new Map<string, Map<string, number[]>>();

await using directory = await mkdtempDisposable(join(tmpdir(), 'robust-bench-'));
console.log(await machineFacts(directory.path));
for (let round = 0; round <= starts; round++) {
  for (const [name, bin] of round % 2 === 0 ? checkouts : checkouts.toReversed()) {
    const data = join(directory.path, `${name}-${round}`);
    const fresh = await start(bin, data);
    const existing = await start(bin, data);
    if (round === 0) continue;
    record(name, 'node -e 0, ms', await timeCommand(process.execPath, '-e', '0'));
    record(name, 'topic ls, ms', existing.commandMs);
    for (const [kind, { acceptedMs, readyMs, rssMiB }] of Object.entries({ fresh, existing })) {
      record(name, `${kind} data directory: first accepted connection, ms`, acceptedMs);
      record(name, `${kind} data directory: ready line, ms`, readyMs);
      record(name, `${kind} data directory: resident when idle, MiB`, rssMiB);
    }
  }
}
print();

interface Measurement {
  readonly acceptedMs: number;
  readonly readyMs: number;
  readonly rssMiB: number;
  readonly commandMs: number;
}

async function start(bin: string, data: string): Promise<Measurement> {
  const [kafka = 0, mqtt = 0, admin = 0] = await freePorts(3);
  const began = performance.now();
  const server = new ServerProcess({ bin, data, ports: { kafka, mqtt, admin } });
  try {
    const ready = server.ready().then(() => performance.now() - began);
    await Promise.race([firstAccepted(kafka), ready.then(() => firstAccepted(kafka))]);
    const acceptedMs = performance.now() - began;
    const readyMs = await ready;
    await sleep(idleMs);
    const status = await readFile(`/proc/${server.pid}/status`, 'utf8');
    const rssMiB = Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1] ?? Number.NaN) / 1024;
    const url = `http://127.0.0.1:${admin}`;
    // wait for the node's garbage collection after startup, so that it does not count towards the command's time
    await (await fetch(`${url}/api/v1/topics`)).arrayBuffer();
    return { acceptedMs, readyMs, rssMiB, commandMs: await timeCommand(bin, 'topic', 'ls', '--admin', url) };
  } finally {
    await server.stop();
  }
}

async function firstAccepted(port: number): Promise<void> {
  while (!(await accepts(port))) await sleep(2);
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    const answer = (accepted: boolean) => {
      socket.destroy();
      resolve(accepted);
    };
    socket.on('connect', () => answer(true));
    socket.on('error', () => answer(false));
  });
}

async function timeCommand(file: string, ...args: string[]): Promise<number> {
  const began = performance.now();
  await promisify(execFile)(file, args);
  return performance.now() - began;
}

function record(checkout: string, figure: string, value: number): void {
  const byCheckout = figures.get(figure) ?? new Map<string, number[]>();
  figures.set(figure, byCheckout.set(checkout, [...(byCheckout.get(checkout) ?? []), value]));
}

function print(): void {
  const cache = process.env.NODE_DISABLE_COMPILE_CACHE === undefined ? 'a warm' : 'no';
  console.log(`Medians (and maximums) of ${starts} rounds, with ${cache} compile cache:`);
  for (const [figure, byCheckout] of figures) {
    const cells = checkouts.map(([name]) => {
      const values = byCheckout.get(name) ?? [];
      return `${name} ${median(values).toFixed(0)} (${Math.max(...values).toFixed(0)})`.padEnd(22);
    });
    console.log(`  ${figure.padEnd(58)}${cells.join('').trimEnd()}`);
  }
}
