import { crc32c } from '@node-rs/crc32';
import { encodeBatch } from '@robustmq/core';
import { Fields } from '../../../test/support/kafka-fields.ts';
import { KafkaWire, takePartition } from '../../../test/support/kafka-wire.ts';
import { eventually } from '../../../test/support/wait.ts';
import { Counter, type Message, type Protocol } from './clients.ts';

/** Byte positions in a record batch. `markerType` is in the key of a control batch's record. */
const AT = { length: 8, crc: 17, attributes: 21, lastOffsetDelta: 23, sequence: 53, count: 57, markerType: 68 };
const [TRANSACTIONAL, CONTROL, COMMIT] = [0x10, 0x20, 1];
const [ADD_PARTITIONS_TO_TXN, END_TXN] = [24, 26];
const CONCURRENT_TRANSACTIONS = 51;

/** A burst is one batch from an idempotent producer. Neither client encodes or decodes each record. */
export const kafka: Protocol = {
  burst: 1000,
  errors: { denied: /error 29$/, invalid: /error 87$/ },
  // clients connect to the owner
  lacks: ['forwarding'],
  async connect(ports, topic, { isFiltered, isTransactional = false }) {
    const [wire, consumer] = [await KafkaWire.open(ports.kafka), await KafkaWire.open(ports.kafka)];
    const received = new Counter();
    consume(consumer, isFiltered ? `${topic}?region=eu` : topic, received).catch((error) => received.fail(error));
    const transactionalId = isTransactional ? topic : null;
    const { id, epoch } = await eventually(
      () => wire.initProducerId(transactionalId),
      ({ error }) => error === 0,
    );
    const transaction = (): Fields => new Fields().string(transactionalId).int64(id).int16(epoch);
    let last: { message: Message; batch: Buffer } | undefined;
    let sequence = 0;

    function nextBatch(message: Message, copies: number): Buffer {
      if (last?.message !== message || last.batch.readInt32BE(AT.count) !== copies) {
        const headers = [{ key: 'region', value: Buffer.from(message.region) }];
        const records = Array(copies).fill({ timestamp: Date.now(), key: null, value: message.body, headers });
        const options = { producer: { id, epoch, sequence }, transactional: isTransactional };
        last = { message, batch: Buffer.from(encodeBatch(records, options)) };
      }
      last.batch.writeInt32BE(sequence, AT.sequence);
      last.batch.writeUInt32BE(crc32c(last.batch.subarray(AT.attributes)), AT.crc);
      sequence += copies;
      return last.batch;
    }

    async function begin(): Promise<void> {
      const reply = await wire.request(
        ADD_PARTITIONS_TO_TXN,
        0,
        transaction().int32(1).string(topic).int32(1).int32(0),
      );
      reply.takeInt32(); // throttle
      const error = takePartition(reply, () => reply.takeInt16());
      return error === CONCURRENT_TRANSACTIONS ? begin() : check(error);
    }

    return {
      received,
      async send(message, copies, outcome) {
        if (isTransactional) await begin();
        check((await wire.produce(topic, 0, nextBatch(message, copies), transactionalId)).error);
        if (!isTransactional) return;
        const reply = await wire.request(END_TXN, 0, transaction().int8(outcome === 'commit' ? 1 : 0));
        reply.takeInt32(); // throttle
        check(reply.takeInt16());
      },
    };
  },
};

/** Counts the records of a transaction when its commit marker arrives. */
async function consume(wire: KafkaWire, topic: string, received: Counter): Promise<never> {
  for (let [offset, uncommitted] = [0, 0]; ;) {
    const { error, records } = await wire.fetch(topic, 0, offset, 1 << 20, 20_000);
    check(error);
    let batch = Buffer.from(records.buffer, records.byteOffset, records.length);
    for (; batch.length > 0; batch = batch.subarray(AT.length + 4 + batch.readInt32BE(AT.length))) {
      offset = Number(batch.readBigInt64BE()) + batch.readInt32BE(AT.lastOffsetDelta) + 1;
      const attributes = batch.readInt16BE(AT.attributes);
      if (attributes & CONTROL) {
        if (batch.readInt16BE(AT.markerType) === COMMIT) received.add(uncommitted);
        uncommitted = 0;
      } else if (attributes & TRANSACTIONAL) uncommitted += batch.readInt32BE(AT.count);
      else received.add(batch.readInt32BE(AT.count));
    }
  }
}

function check(error: number): void {
  if (error !== 0) throw new Error(`Kafka error ${error}`);
}
