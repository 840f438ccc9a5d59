/** Runs before each plain `*.test.ts`, and fails a test that starts a process, a thread, a listener or a real timer. */
import { ChildProcess } from 'node:child_process';
import { syncBuiltinESMExports } from 'node:module';
import { Server } from 'node:net';
import timers from 'node:timers/promises';
import threads from 'node:worker_threads';
import { afterAll, afterEach } from 'vitest';

const violations: Error[] = [];

Object.assign(ChildProcess.prototype, { spawn: forbid('starts a process') });
Object.assign(Server.prototype, { listen: forbid('listens on a socket') });
Object.assign(threads, { Worker: forbid('starts a thread') });
Object.assign(timers, { setTimeout: forbid('sets a real timer') });
Object.assign(globalThis, { setTimeout: forbid('sets a real timer'), setInterval: forbid('sets a real timer') });
syncBuiltinESMExports();

// Rethrow the violation after the test, because the code under test may have caught the error.
for (const after of [afterEach, afterAll])
  after(() => {
    const [first] = violations.splice(0);
    if (first !== undefined) throw first;
  });

function forbid(what: string): () => never {
  return function refuse(): never {
    const error = new Error(`This test ${what}. Use VirtualClock or a fake, or name the file *.node.test.ts.`);
    violations.push(error);
    throw error;
  };
}
