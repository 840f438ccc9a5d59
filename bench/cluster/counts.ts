/** Counts the work of nodes, in all their threads. The nodes import this file too. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promiseHooks } from 'node:v8';
import { getEnvironmentData, isMainThread, setEnvironmentData, threadName } from 'node:worker_threads';

const NAMES = ['promises', 'socket writes', 'syncs of Raft', 'syncs of the WAL', 'other syncs', 'file opens'] as const;
const SAVE_INTERVAL_MS = 100;

/**
 * Makes the nodes that start from now on count.
 * @returns a function that describes their work since its last call, for each of `count` shards
 */
export function countIn(folder: string): (count: number) => Promise<string> {
  fs.mkdirSync(folder);
  process.env.ROBUST_BENCH_COUNTS = folder;
  process.env.NODE_OPTIONS = `--import ${import.meta.filename}`;
  let before = NAMES.map(() => 0);
  return async (count) => {
    await sleep(2 * SAVE_INTERVAL_MS);
    const files = fs.readdirSync(folder).map((name) => fs.readFileSync(join(folder, name)));
    const now = NAMES.map((_, at) => files.reduce((sum, bytes) => sum + bytes.readUInt32LE(4 * at), 0));
    const each = NAMES.map((name, at) => `${Number(((now[at] - before[at]) / count).toPrecision(2))} ${name}`);
    before = now;
    return each.join(', ');
  };
}

const folder = process.env.ROBUST_BENCH_COUNTS;
if (folder !== undefined && isMainThread && process.argv.includes('--data')) {
  const shared = new Uint32Array(new SharedArrayBuffer(4 * NAMES.length));
  const file = fs.openSync(join(folder, `${process.pid}`), 'w');
  const save = (): void => void fs.writeSync(file, shared, 0, shared.byteLength, 0);
  save();
  setInterval(save, SAVE_INTERVAL_MS).unref();
  process.on('exit', save);
  setEnvironmentData('counts', shared);
}
const counts = getEnvironmentData('counts');
if (counts instanceof Uint32Array) {
  const counter = (name: (typeof NAMES)[number]) => () => void Atomics.add(counts, NAMES.indexOf(name), 1);
  const countCalls = (owner: object, methods: readonly string[], count: () => void): void => {
    for (const method of methods) {
      const apply = (original: () => unknown, self: unknown, args: unknown[]): unknown => {
        count();
        return Reflect.apply(original, self, args);
      };
      Reflect.set(owner, method, new Proxy(Reflect.get(owner, method), { apply }));
    }
  };
  promiseHooks.onInit(counter('promises'));
  countCalls(Socket.prototype, ['_writeGeneric'], counter('socket writes'));
  // both logs are opened with O_DSYNC
  countCalls(fs, ['writevSync'], counter(threadName?.endsWith('meta') ? 'syncs of Raft' : 'syncs of the WAL'));
  countCalls(fs, ['fsync', 'fdatasync', 'fsyncSync', 'fdatasyncSync'], counter('other syncs'));
  countCalls(fs, ['open', 'openSync'], counter('file opens'));
  syncBuiltinESMExports();
}
