import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parentPort, Worker, workerData } from 'node:worker_threads';
import { encodeBatch } from '@robustmq/core';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';

/**
 * Produces one record at a time to its own topic. It runs in its own thread so that a case's work does not delay it.
 */
export class OtherClient {
  readonly #worker: Worker;

  static async start(port: number): Promise<OtherClient> {
    const worker = new Worker(import.meta.filename, { workerData: port });
    await once(worker, 'message');
    return new OtherClient(worker);
  }

  private constructor(worker: Worker) {
    this.#worker = worker;
  }

  /** The longest wait since the last call, including the record in flight. */
  async longestWaitMs(): Promise<number> {
    this.#worker.postMessage('report');
    const [ms] = await once(this.#worker, 'message');
    return ms;
  }

  async stop(): Promise<void> {
    await this.#worker.terminate();
  }
}

if (parentPort !== null) {
  const wire = await KafkaWire.open(workerData);
  await wire.createTopic('other', 1);
  let isReportRequested = true;
  parentPort.on('message', () => {
    isReportRequested = true;
  });
  for (let longestMs = 0; ; await sleep(1)) {
    const batch = encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.from('v') }]);
    const began = performance.now();
    assert.equal((await wire.produce('other', 0, batch)).error, 0);
    longestMs = Math.max(longestMs, performance.now() - began);
    if (!isReportRequested) continue;
    parentPort.postMessage(longestMs);
    [isReportRequested, longestMs] = [false, 0];
  }
}
