import kafkajs from 'kafkajs';
import { afterAll, beforeAll, describe, expect, inject, test } from 'vitest';
import { Broker } from './broker.ts';
import { CLIENTS } from './clients.ts';
import { read } from './group-reading.ts';

const { CompressionTypes, Kafka, logLevel } = kafkajs;

const TOPIC = 'filtered-orders';
const QUERY_STYLE_NAME = `${TOPIC}?region=eu`;
const UNDERSCORE_STYLE_NAME = `${TOPIC}__where__region__is__eu`;
/** Clients that reject a name containing `?` before contacting the broker. */
const CLIENTS_REJECTING_QUERY_STYLE: readonly string[] = ['kafka-python'];
/** The number of consecutive non-matching records: several times a client's fetch size. */
const NON_MATCHING_RECORDS = 3000;

describe.skipIf(process.env.KAFKA === 'apache')('a topic with a filter in its name', () => {
  const broker = new Broker(inject('kafka'));
  const kafka = new Kafka({ brokers: [broker.address], logLevel: logLevel.NOTHING });
  const admin = kafka.admin();
  const live = kafka.producer();
  const record = (region: string, value: string) => ({ value, headers: { region } });

  beforeAll(async () => {
    const producer = kafka.producer({ transactionalId: TOPIC, maxInFlightRequests: 1 });
    await Promise.all([broker.connect(), admin.connect(), live.connect(), producer.connect()]);
    await broker.create(TOPIC);
    const others = Array.from({ length: 100 }, () => record('us', 'x'.repeat(1000)));
    for (const [value, end] of [
      ['first', 'commit'],
      ['aborted', 'abort'],
      ['second', 'commit'],
    ] as const) {
      const transaction = await producer.transaction();
      const messages = [record('us', 'before'), record('eu', value), record('us', 'behind')];
      await transaction.send({ topic: TOPIC, messages, compression: CompressionTypes.GZIP });
      for (let sent = 0; sent < NON_MATCHING_RECORDS; sent += others.length)
        await transaction.send({ topic: TOPIC, messages: others });
      await transaction[end]();
    }
    await producer.disconnect();
  });

  afterAll(() => Promise.all([broker.disconnect(), admin.disconnect(), live.disconnect()]));

  test('is read by kcat to its end, with the offsets of the topic', async () => {
    expect(await broker.records(QUERY_STYLE_NAME)).toEqual(['1 first', '6009 second']);
    expect(await broker.records(UNDERSCORE_STYLE_NAME, 'read_uncommitted')).toEqual([
      '1 first',
      '3005 aborted',
      '6009 second',
    ]);
    expect(await broker.records(`${TOPIC}?region=mars`)).toEqual([]);
  });

  test.concurrent.for(Object.values(CLIENTS).flat())('is read in a group by $name', async (client, { signal }) => {
    const groupId = `filtered-${client.name.replaceAll(/\W+/g, '-')}`;
    const topic = CLIENTS_REJECTING_QUERY_STYLE.includes(client.name)
      ? `${UNDERSCORE_STYLE_NAME}__or__${groupId}`
      : `${QUERY_STYLE_NAME},${groupId}&key!=*`;
    const program = client.start(broker.address);
    try {
      await program.do('join', { group: groupId, topic });
      // kafka-go's program also reads uncommitted records
      const expected = client.lacks.includes('idempotence') ? ['first', 'aborted', 'second'] : ['first', 'second'];
      expect(await read(program, expected.length, signal)).toEqual(expected);
      expect(await program.do('read', { count: 1, ms: 500 })).toEqual([]);
      await live.send({
        topic: TOPIC,
        messages: [record('us', 'before'), record(groupId, 'live'), record('us', 'behind')],
      });
      expect(await read(program, 1, signal)).toEqual(['live']);
      await program.do('leave');
    } finally {
      await program.end();
    }
    const [committed, ...others] = await admin.fetchOffsets({ groupId });
    expect([committed?.topic, ...others]).toEqual([topic]);
    expect(Number(committed?.partitions[0]?.offset)).toBeGreaterThan(3 * NON_MATCHING_RECORDS);
  });
});
