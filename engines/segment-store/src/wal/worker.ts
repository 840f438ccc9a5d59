/**
 * The thread that writes the WAL. It sleeps until entries are published, writes them all as one group and reports
 * progress.
 */
import { type MessagePort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import type { SyncFileSystem } from '@robustmq/core/internal/runtime';
import { withoutPageCache } from '../uncached/log-files.ts';
import { CONTROL, type FromWorker, type ToWorker, type WorkerStart } from './channel.ts';
import { GroupWriter, NoSpaceError } from './group-writer.ts';

const start: WorkerStart & { readonly port: MessagePort } = workerData;
const control = new Int32Array(start.control);

const module: { createSyncFileSystem(options: unknown): SyncFileSystem | Promise<SyncFileSystem> } = await import(
  start.fs.module
);
const fs = await module.createSyncFileSystem(start.fs.options);
const writer = new GroupWriter(start.bypassesCache ? withoutPageCache(fs) : fs, start);
let published = 0;
let messageCount = 0;
/** While true, the worker cannot proceed until it receives a message. */
let waitsForMessage = false;
/** While true, the file in use has failed, and published entries are discarded until `resume`. */
let failed = false;
let running = true;

while (running) {
  const wake = Atomics.load(control, CONTROL.wake);
  readMessages();
  const ready = Atomics.load(control, CONTROL.published);
  if (running && ready !== published && !waitsForMessage && !failed) commit(ready);
  else if (running) sleep(wake);
}
writer.close();
post({ kind: 'stopped' });
start.port.close();

function commit(ready: number): void {
  const bytes = (ready - published) | 0;
  try {
    try {
      writer.ensureSpace(bytes);
    } finally {
      const completed = writer.takeCompleted();
      if (completed !== undefined) post({ kind: 'left', ...completed });
    }
    writer.write(bytes);
    published = ready;
    progress();
  } catch (error) {
    if (error instanceof NoSpaceError) {
      waitsForMessage = true;
      if (error.detail !== undefined) post({ kind: 'full', detail: error.detail });
      return;
    }
    failed = true;
    const { code, message } = error as { code?: string; message: string };
    post({ kind: 'failed', code: code ?? 'EIO', detail: message, sequence: writer.sequence });
    writer.abandonFile();
  }
}

function readMessages(): void {
  const count = Atomics.load(control, CONTROL.mail);
  if (count === messageCount) return;
  messageCount = count;
  waitsForMessage = false;
  for (let got = receiveMessageOnPort(start.port); got !== undefined; got = receiveMessageOnPort(start.port)) {
    const message: ToWorker = got.message;
    if (message.kind === 'file') writer.grant(message.file);
    else if (message.kind === 'leave') writer.leave(message.sequence);
    else if (message.kind === 'stop') running = false;
    else if (message.kind === 'resume') {
      failed = false;
      published = message.published;
      writer.resume(message.position, message.address);
    }
  }
}

/**
 * The worker sets `CONTROL.sleeping` before its last check, and the main thread reads that flag after publishing, so no
 * wake-up is lost.
 */
function sleep(wake: number): void {
  Atomics.store(control, CONTROL.sleeping, 1);
  const idle = waitsForMessage || failed || Atomics.load(control, CONTROL.published) === published;
  if (idle && Atomics.load(control, CONTROL.mail) === messageCount) Atomics.wait(control, CONTROL.wake, wake);
  Atomics.store(control, CONTROL.sleeping, 0);
}

/**
 * The main thread clears `CONTROL.told` before its last poll, so it is notified of any progress that it has not seen.
 */
function progress(): void {
  Atomics.add(control, CONTROL.turn, 1);
  Atomics.store(control, CONTROL.durable, published);
  Atomics.store(control, CONTROL.sequence, writer.sequence);
  Atomics.store(control, CONTROL.offset, writer.offset);
  Atomics.add(control, CONTROL.turn, 1);
  if (Atomics.exchange(control, CONTROL.told, 1) === 0) post({ kind: 'progress' });
}

function post(message: FromWorker): void {
  start.port.postMessage(message);
}
