#!/usr/bin/env node
/**
 * What one Node event loop can do: a Kafka broker with only the work that no broker may leave out. It checks each
 * batch's CRC, record lengths and sequence, syncs before it answers, and serves consumers that keep up. It has no
 * recovery, rights, sessions or limits. It starts like `robust-server start --json`, so it works as `--beside`.
 */
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { crc32c } from '@node-rs/crc32';
import { type Append, type Partition, Store } from './store.ts';
import { Reader, Writer } from './wire.ts';

type Answer = (response: Buffer) => void;

const [PRODUCE, FETCH, LIST_OFFSETS, METADATA, API_VERSIONS, CREATE_TOPICS, INIT_PRODUCER_ID] = [
  0, 1, 2, 3, 18, 19, 22,
];
/** The one version of each request. */
const VERSIONS = Object.entries({ 0: 3, 1: 4, 2: 1, 3: 4, 18: 3, 19: 2, 22: 0 });

const store = new Store(process.argv[process.argv.indexOf('--data') + 1]);
let producerIds = 0;
let port = 0;
const server = createServer({ noDelay: true }, serve).listen(0, '127.0.0.1', () => {
  ({ port } = server.address() as AddressInfo);
  console.log(JSON.stringify({ listeners: [{ protocol: 'kafka', port }] }));
});

function serve(socket: Socket): void {
  const slots: { response?: Buffer }[] = [];
  let chunks: Buffer[] = [];
  let [received, needed] = [0, 4];
  socket.on('error', () => {});
  socket.on('data', (chunk: Buffer) => {
    chunks.push(chunk);
    received += chunk.length;
    if (received < needed) return;
    let data = chunks.length === 1 ? chunk : Buffer.concat(chunks, received);
    for (;;) {
      needed = data.length < 4 ? 4 : 4 + data.readInt32BE(0);
      if (data.length < needed) break;
      const slot: (typeof slots)[number] = {};
      slots.push(slot);
      handle(new Reader(data.subarray(4, needed)), (response) => {
        slot.response = response;
        for (; slots[0]?.response; slots.shift()) socket.write(slots[0].response);
      });
      data = data.subarray(needed);
    }
    received = data.length;
    chunks = received > 0 ? [data] : [];
  });
}

function handle(request: Reader, answer: Answer): void {
  const [key, version, id] = [request.int16(), request.int16(), request.int32()];
  request.string(); // client id
  if (key === PRODUCE) produce(request, id, answer);
  else if (key === FETCH) fetch(request, id, answer);
  else answer(describe(key, version, request, new Writer(id, 1 << 18)).finish());
}

function produce(request: Reader, id: number, answer: Answer): void {
  const response = new Writer(id, request.bytes.length);
  const append: Append = {
    frame: request.bytes,
    partitions: [],
    batches: [],
    done: () => answer(response.int32(0).finish()),
  };
  request.string(); // transactional id
  request.skip(6); // acks and timeout
  forEachPartition(request, response, (partition) => {
    const batch = request.bytes.subarray(request.skip(request.int32()), request.at);
    checkBatch(batch);
    const [producer, sequence, records] = [batch.readInt32BE(47), batch.readInt32BE(53), batch.readInt32BE(57)];
    if (producer >= 0 && (partition.sequences.get(producer) ?? sequence) !== sequence) throw new Error('sequence');
    partition.sequences.set(producer, sequence + records);
    batch.writeInt32BE(partition.next, 4);
    response.int16(0).int64(partition.next).int64(-1);
    partition.next += records;
    append.partitions.push(partition);
    append.batches.push(batch);
  });
  store.append(append);
}

function checkBatch(batch: Buffer): void {
  if (crc32c(batch.subarray(21)) !== batch.readUInt32BE(17)) throw new Error('CRC');
  // compressed records are not checked
  if ((batch[22] & 7) !== 0) return;
  let at = 61;
  for (let left = batch.readInt32BE(57); left > 0; left--) {
    let length = 0;
    for (let shift = 0, byte = 128; byte > 127; shift += 7) {
      byte = batch[at++];
      length |= (byte & 127) << shift;
    }
    at += length >>> 1;
  }
  if (at !== batch.length) throw new Error('record lengths');
}

function fetch(request: Reader, id: number, answer: Answer): void {
  request.skip(4); // replica id
  const maxWaitMs = request.int32();
  request.skip(9); // minimum and maximum bytes, isolation
  const topicsAt = request.at;
  const positions: { partition: Partition; from: number; first: number }[] = [];
  forEachPartition(request, undefined, (partition) => {
    positions.push({ partition, from: request.int64(), first: 0 });
    request.skip(4);
  });
  let timer: NodeJS.Timeout | undefined;
  const respond = (): void => {
    clearTimeout(timer);
    let size = 2 * request.bytes.length;
    for (const one of positions) {
      const { ends, batches, waiters } = one.partition;
      if (timer !== undefined) waiters.delete(respond);
      for (one.first = ends.length; one.first > 0 && ends[one.first - 1] > one.from;)
        size += batches[--one.first].length;
    }
    const response = new Writer(id, size).int32(0);
    let next = 0;
    request.at = topicsAt;
    forEachPartition(request, response, ({ committed, batches }) => {
      request.skip(12);
      const { at } = response.int16(0).int64(committed).int64(committed).int32(-1).int32(0);
      for (let i = positions[next++].first; i < batches.length; i++)
        response.at += batches[i].copy(response.bytes, response.at);
      response.bytes.writeInt32BE(response.at - at, at - 4);
    });
    answer(response.finish());
  };
  if (positions.some(({ partition, from }) => partition.committed > from)) respond();
  else {
    timer = setTimeout(respond, maxWaitMs);
    for (const { partition } of positions) partition.waiters.add(respond);
  }
}

/** Copies the topics' names and the partitions' numbers to the response. `visit` does the rest of each partition. */
function forEachPartition(request: Reader, response: Writer | undefined, visit: (partition: Partition) => void): void {
  let topics = request.int32();
  for (response?.int32(topics); topics > 0; topics--) {
    const name = request.string();
    const topic = store.topic(name);
    let left = request.int32();
    for (response?.string(name).int32(left); left > 0; left--) {
      const index = request.int32();
      response?.int32(index);
      visit(topic[index]);
    }
  }
}

function describe(key: number, version: number, request: Reader, response: Writer): Writer {
  if (key === INIT_PRODUCER_ID) return response.int32(0).int16(0).int64(producerIds++).int16(0);
  if (key === API_VERSIONS) {
    // UNSUPPORTED_VERSION, in version 0
    if (version > 3) return response.int16(35).int32(1).int16(API_VERSIONS).int16(0).int16(3);
    response.int16(0).int8(VERSIONS.length + 1);
    for (const [api, only] of VERSIONS) response.int16(Number(api)).int16(only).int16(only).int8(0);
    return response.int32(0).int8(0);
  }
  if (key === CREATE_TOPICS) {
    request.skip(4);
    const name = request.string();
    store.topic(name, request.int32());
    return response.int32(0).int32(1).string(name).int16(0).int16(-1);
  }
  if (key === LIST_OFFSETS) {
    request.skip(4);
    forEachPartition(request, response, ({ committed }) => {
      const isEarliest = request.int64() === -2;
      response.int16(0).int64(-1);
      response.int64(isEarliest ? 0 : committed);
    });
    return response;
  }
  return key === METADATA ? describeTopics(version, request, response) : response.int32(0).int32(0);
}

/** The benchmarks' own client asks in version 1. */
function describeTopics(version: number, request: Reader, response: Writer): Writer {
  const names = Array.from({ length: Math.max(0, request.int32()) }, () => request.string());
  if (version > 1) response.int32(0);
  response.int32(1).int32(1).string('127.0.0.1').int32(port).int16(-1);
  if (version > 1) response.string('yardstick');
  response.int32(1).int32(names.length);
  for (const name of names) {
    const { length } = store.topic(name);
    response.int16(0).string(name).int8(0).int32(length);
    for (let index = 0; index < length; index++)
      response.int16(0).int32(index).int32(1).int32(1).int32(1).int32(1).int32(1);
  }
  return response;
}
