import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { test } from 'vitest';
import { BUILT, stepsOf } from './program.ts';

const SOURCES = join(import.meta.dirname, 'python');
const COMMAND = [join(BUILT, 'python/bin/python3'), join(SOURCES, 'main.py')];
process.env.PYTHONDONTWRITEBYTECODE = '1';

// biome-ignore format: a table
stepsOf('pika', COMMAND, [
  ['a work queue with confirms, prefetch and a nack', 'work_queue', [['a', false], ['b', false], ['b', true], ['c', false]]],
  ['headers keep their types', 'headers', []],
  ['returns, nacks and closed channels are its exceptions', 'refusals', ['UnroutableError', 'ok', 'NackError', 'ChannelClosedByBroker', 'ok']],
  ['a transaction', 'transaction', 'b'],
]);

stepsOf('celery', COMMAND, [
  ['a worker is started', 'start_worker', null],
  ['results of a task, a chain and a group', 'results', [3, 12, [0, 2, 4, 6, 8]]],
  ['a task is retried, and one fails', 'retries', [2, "ValueError('as asked')"]],
  ['the task of a process that dies comes again', 'lost_process', 'redelivered'],
  ['tasks that wait for their ETA do not hold up others', 'waiting_tasks', 5],
  ['the worker answers remote control', 'ping', [{ 'worker@test': { ok: 'pong' } }]],
]);

test('the Python programs are formatted and linted', async () => {
  for (const words of [['format', '--check'], ['check']])
    await promisify(execFile)(join(BUILT, 'python/bin/ruff'), [...words, '--no-cache'], { cwd: SOURCES });
});
