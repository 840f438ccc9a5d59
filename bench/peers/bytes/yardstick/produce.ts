import { BATCH, checkBatch } from './batch.ts';
import { RING_BYTES } from './log.ts';
import type { Partition } from './partition.ts';
import type { Store } from './store.ts';
import { type Answer, Reader, Writer } from './wire.ts';

/** Produce version 3. The request is copied into the log at once, and its batches are checked and numbered there. */
export function produce(store: Store, received: Reader, end: number, id: number, answer: Answer): void {
  const { log } = store;
  const { ring } = log;
  const position = log.append(received.bytes, received.at, end);
  const request = new Reader(ring, position % RING_BYTES);
  const ringStart = position - request.at;
  request.string(); // transactional id
  request.skip(6); // acks and timeout
  if (request.int32() !== 1) throw new Error('a Produce request must have one topic');
  const name = request.string();
  const topic = store.topic(name);
  const count = request.int32();
  const response = new Writer(id, Buffer.allocUnsafe(32 + name.length + 22 * count)).int32(1).string(name).int32(count);
  const partitions: Partition[] = [];
  while (partitions.length < count) {
    const index = request.int32();
    const bytes = request.int32();
    const at = request.skip(bytes);
    const partition = topic[index];
    checkBatch(ring, at, request.at);
    const records = ring.readInt32BE(at + BATCH.count);
    const producer = ring.readInt32BE(at + BATCH.producer);
    const sequence = ring.readInt32BE(at + BATCH.sequence);
    if (producer >= 0 && (partition.sequences.get(producer) ?? sequence) !== sequence)
      throw new Error('a batch is out of sequence');
    partition.sequences.set(producer, sequence + records);
    ring.writeInt32BE(partition.nextOffset, at + BATCH.offset);
    response.int32(index).int16(0).int64(partition.nextOffset).int64(-1);
    partition.add(ringStart + at, bytes, records);
    partitions.push(partition);
  }
  store.answerWhenDurable({ end: log.head, partitions, response: response.int32(0).finish(), answer });
}
