import { connect } from 'node:net';
import type { Message } from '../../../brokers/kafka/test/support/core-client.ts';
import { RawClient } from '../../../brokers/kafka/test/support/raw-client.ts';
import { Fields } from '../../../test/support/kafka-fields.ts';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { type BatchShape, batchOf, producer, TOPIC } from './batches.ts';
import { type Case, type Cases, MIB, repeated, times } from './case.ts';

/** The broker's limit on array elements per request, minus an allowance for the enclosing arrays. */
const ELEMENTS = 99_990;
const names = (count = ELEMENTS): string[] => times(count, (at) => `name-${at}`);

export const kafka: Cases = {
  'Produce, a million records': produce({ records: 1_000_000 }),
  'Produce, a million headers': produce({ records: 100, headers: 10_000 }),
  'Produce, 8 MiB uncompressed': produce({ records: 1, valueBytes: 8 * MIB, codec: 'none' }),
  'Produce, 64 MiB in gzip': produce({ records: 64, valueBytes: MIB - 100, codec: 'gzip' }),
  'Produce, 64 MiB in lz4': produce({ records: 64, valueBytes: MIB - 100, codec: 'lz4' }),
  'Produce, 64 MiB in snappy': produce({ records: 64, valueBytes: MIB - 100, codec: 'snappy' }),
  'Fetch, 100,000 partitions': request(1, 11, () => ({
    maxWaitMs: 0,
    minBytes: 1,
    maxBytes: 50 * MIB,
    isolationLevel: 0,
    forgottenTopicsData: [],
    topics: [
      {
        topic: TOPIC,
        partitions: times(ELEMENTS, (partition) => ({ partition, fetchOffset: 0, partitionMaxBytes: MIB })),
      },
    ],
  })),
  'Metadata, 100,000 topics': request(3, 9, () => ({
    topics: names().map((name) => ({ name })),
    allowAutoTopicCreation: false,
  })),
  'OffsetFetch, 100,000 partitions': request(9, 5, () => ({
    groupId: 'g',
    topics: [{ name: TOPIC, partitionIndexes: times(ELEMENTS, (at) => at) }],
  })),
  'DescribeGroups, 100,000 groups': request(15, 4, () => ({ groups: names() })),
  'DescribeConfigs, 20,000 resources': request(32, 2, () => ({
    resources: times(20_000, () => ({ resourceType: 2, resourceName: TOPIC, configurationKeys: null })),
  })),
  '50,000 pipelined ApiVersions': {
    async prepare(ports) {
      const one = new Fields().bytes(new Fields().int16(18).int16(0).int32(1).string(null).toBuffer()).toBuffer();
      const socket = connect(ports.kafka, '127.0.0.1');
      return async () => {
        socket.write(repeated(50_000, one));
        let missing: number | undefined;
        for await (const chunk of socket) {
          missing = (missing ?? 50_000 * (4 + chunk.readInt32BE())) - chunk.length;
          if (missing === 0) return;
        }
        throw new Error('the connection was closed');
      };
    },
  },
};

function produce(shape: BatchShape): Case {
  return { prepare: (ports) => producer(ports, batchOf(shape)) };
}

function request(apiKey: number, version: number, message: () => Message): Case {
  return {
    async prepare(ports) {
      await (await KafkaWire.open(ports.kafka)).createTopic(TOPIC, 1);
      const client = await RawClient.connect(ports.kafka);
      return () => {
        client.send(apiKey, version, message());
        return client.frame();
      };
    },
  };
}
