import assert from 'node:assert';
import { read } from 'node:fs';
import { checkCrcs } from './batch.ts';
import type { Log } from './log.ts';
import type { Partition } from './partition.ts';
import type { Store } from './store.ts';
import { type Answer, type Reader, Writer } from './wire.ts';

interface Wanted {
  readonly index: number;
  readonly partition: Partition;
  readonly offset: number;
  readonly maxBytes: number;
}

const RESPONSE_BYTES = 8 << 20;
const PARTITION_HEADER_BYTES = 30;
const freeBuffers: Buffer[] = [];

/** Fetch version 4. */
export function fetch(store: Store, request: Reader, id: number, answer: Answer): void {
  request.skip(4); // replica id
  const maxWaitMs = request.int32();
  request.skip(9); // minimum and maximum bytes, isolation
  if (request.int32() !== 1) throw new Error('a Fetch request must have one topic');
  const name = request.string();
  const topic = store.topic(name);
  const wanted: Wanted[] = [];
  for (let left = request.int32(); left > 0; left--) {
    const index = request.int32();
    wanted.push({ index, partition: topic[index], offset: request.int64(), maxBytes: request.int32() });
  }
  if (wanted.some(({ partition, offset }) => partition.highWatermark > offset)) {
    respond(store.log, name, wanted, id, answer);
    return;
  }
  const wake = (): void => {
    clearTimeout(timer);
    for (const { partition } of wanted) partition.waiters.splice(partition.waiters.indexOf(wake), 1);
    respond(store.log, name, wanted, id, answer);
  };
  const timer = setTimeout(wake, maxWaitMs);
  for (const { partition } of wanted) partition.waiters.push(wake);
}

/** Copies recent batches from the ring, and reads older ones from files, into a reused buffer. */
function respond(log: Log, topic: string, wanted: readonly Wanted[], id: number, answer: Answer): void {
  const buffer = freeBuffers.pop() ?? Buffer.alloc(RESPONSE_BYTES);
  const response = new Writer(id, buffer).int32(0).int32(1).string(topic).int32(wanted.length);
  let unfinished = 1;
  const finishOne = (): void => {
    if (--unfinished === 0) answer(response.finish(), () => freeBuffers.push(buffer));
  };
  for (const { index, partition, offset, maxBytes } of wanted) {
    const { highWatermark, committed, written } = partition;
    const first = partition.batchAt(offset);
    const isInRing = first >= written || log.isRecent(partition.positionOf(first));
    const room = RESPONSE_BYTES - PARTITION_HEADER_BYTES * wanted.length - response.at;
    const end = partition.endWithin(first, isInRing ? committed : written, Math.min(maxBytes, room));
    const start = partition.startOf(first);
    const bytes = partition.startOf(end) - start;
    const { at } = response.int32(index).int16(0).int64(highWatermark).int64(highWatermark).int32(-1).int32(bytes);
    response.at += bytes;
    if (isInRing) partition.copy(log.ring, first, end, buffer, at);
    else if (bytes > 0) {
      unfinished++;
      readBatches(partition.readFile, start, buffer, at, bytes, finishOne);
    }
  }
  finishOne();
}

function readBatches(file: number, start: number, target: Buffer, at: number, bytes: number, done: () => void): void {
  read(file, target, at, bytes, start, (error, bytesRead) => {
    assert.ifError(error);
    assert(bytesRead === bytes, 'the file is too short');
    checkCrcs(target, at, at + bytes);
    done();
  });
}
