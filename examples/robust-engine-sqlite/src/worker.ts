import { parentPort, workerData } from 'node:worker_threads';
import { isCorruption } from './damage.ts';
import { NewerFormatError, Store } from './store.ts';
import type { Failure, FromWorker, Group } from './work.ts';

/** The writer thread. `node:sqlite` blocks while it syncs, which on the main thread would stall every broker. */
// as passed by database.ts
const { dir, incarnation } = workerData as { readonly dir: string; readonly incarnation: string };
const port = parentPort;
if (port === null) throw new Error('this module must run in a worker thread');
const send = (message: FromWorker): void => port.postMessage(message);

try {
  const store = new Store(dir, incarnation);
  port.on('message', (group: Group | 'close') => {
    if (group === 'close') {
      port.close();
      store.close();
      return;
    }
    try {
      send({ answers: store.run(group) });
    } catch (error) {
      send({ failed: failureOf(error) });
    }
  });
  send({ opened: { incarnation: store.incarnation } });
} catch (error) {
  send({ failed: failureOf(error) });
  port.close();
}

function failureOf(error: unknown): Failure {
  const code = error instanceof NewerFormatError ? 'FORMAT_TOO_NEW' : isCorruption(error) ? 'CORRUPT' : 'IO_ERROR';
  return { code, detail: error instanceof Error ? error.message : String(error) };
}
