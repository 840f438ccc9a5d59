import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { test } from 'vitest';
import { BUILD_DIR, testSteps } from './program.ts';

const SOURCES = join(import.meta.dirname, 'python');
const COMMAND = [join(BUILD_DIR, 'python/bin/python3'), join(SOURCES, 'main.py')];
process.env.PYTHONDONTWRITEBYTECODE = '1';

// biome-ignore format: a table
testSteps('pika', COMMAND, [
  ['a work queue with confirms, prefetch and a nack', 'work_queue', [['a', false], ['b', false], ['b', true], ['c', false]]],
  ['headers keep their types', 'headers', []],
  ['returns, nacks and closed channels raise its exceptions', 'refusals', ['UnroutableError', 'ok', 'NackError', 'ChannelClosedByBroker', 'ok']],
  ['a transaction', 'transaction', 'b'],
]);

testSteps('celery', COMMAND, [
  ['a worker is started', 'start_worker', null],
  ['results of a task, a chain and a group', 'results', [3, 12, [0, 2, 4, 6, 8]]],
  ['a task is retried, and one fails', 'retries', [2, "ValueError('as asked')"]],
  ['the task of a process that dies is redelivered', 'lost_process', 'redelivered'],
  ['tasks that wait for their ETA do not hold up others', 'waiting_tasks', 5],
  ['the worker answers remote control', 'ping', [{ 'worker@test': { ok: 'pong' } }]],
]);

test('the Python programs are formatted and linted', async () => {
  for (const words of [['format', '--check'], ['check']])
    await promisify(execFile)(join(BUILD_DIR, 'python/bin/ruff'), [...words, '--no-cache'], { cwd: SOURCES });
});
