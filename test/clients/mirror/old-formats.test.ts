import { expect, onTestFinished, test } from 'vitest';
import { timedBatch } from '../../../brokers/kafka/test/mirror/raw-records.ts';
import { Side, startMirror } from '../../../brokers/kafka/test/mirror/sides.ts';
import { startApacheKafka } from '../../support/servers/apache-kafka.ts';
import { until } from '../../support/wait.ts';
import { untilEqual } from './logs.ts';
import { recordsOf } from './readers.ts';
import { Writer } from './writer.ts';

const format = (version) => ({ 'message.format.version': version });
const COMPACTED = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0', 'segment.bytes': '400' };
const TOPICS = {
  zero: format('0.9.0'),
  one: format('0.10.2'),
  appended: { ...format('0.10.2'), 'message.timestamp.type': 'LogAppendTime' },
  'compacted-zero': { ...format('0.9.0'), ...COMPACTED },
  'compacted-one': { ...format('0.10.2'), ...COMPACTED },
  downgraded: {},
};

test('librdkafka reads the same records from old segments of Apache Kafka 2.8 and from their copy', async () => {
  const settings = { 'log.cleaner.backoff.ms': 200, 'log.cleaner.dedupe.buffer.size': 2 ** 21, 'log.retention.ms': -1 };
  const kafka = await startApacheKafka({ release: '2.8', settings });
  onTestFinished(() => kafka.stop());
  using writer = await Writer.open(kafka.port);
  await until('a broker', async () => (await writer.call('Metadata', {}, { version: 4 })).brokers.length > 0);
  const configsOf = (all) => Object.entries(all).map(([name, value]) => ({ name, value }));
  // each batch has fewer keys than the one before it, so compaction leaves a part of each
  const write = async (name) => {
    for (const attributes of [1, 2, 3, 0, 0]) {
      const times = [1_700_000_000_123_456_789n, 2n ** 63n - 1n, 5n, 6n, 7n, 8n, 9n].slice(0, 8 - (attributes || 4));
      const topicData = [{ name, partitionData: [{ records: [timedBatch(0, times, { attributes })] }] }];
      await writer.call('Produce', { acks: -1, timeoutMs: 60_000, topicData }, { version: 7 });
    }
  };
  for (const [name, configs] of Object.entries(TOPICS)) {
    await writer.create(name, 1, configs);
    await write(name);
    if (name.startsWith('compacted'))
      await until('compaction', async () => (await recordsOf(kafka.port, name)).length < 26);
  }
  await writer.deleteBefore('one', 2);
  const target = await Side.open();
  const expectCopy = async () => {
    const mirror = startMirror(kafka, target);
    for (const name of Object.keys(TOPICS)) {
      await mirror.reaches(name, { shards: [{ end: await writer.endOf(name) }] });
      await untilEqual(name, kafka.port, target.port, (port) => contentOf(port, name));
    }
    expect((await mirror.status()).topics.flatMap(({ stop }) => stop ?? [])).toEqual([]);
    await mirror.close();
  };
  await expectCopy();
  for (const version of ['0.10.2', '2.8']) {
    const resources = [{ resourceType: 2, resourceName: 'downgraded', configs: configsOf(format(version)) }];
    await writer.call('AlterConfigs', { resources }, { version: 1 });
    for (const name of Object.keys(TOPICS)) await write(name);
    await expectCopy();
  }
});

async function contentOf(port, name) {
  // format 0 has no timestamps. librdkafka shows 0 for them, whereas Java shows -1, as the copy does
  const lines = (await recordsOf(port, name)).map((line) => line.replace(/^(0 \d+) 0 /, '$1 -1 '));
  return name.startsWith('compacted')
    ? [...new Map(lines.map((line) => [line.split(' ')[4], line])).values()].sort()
    : lines;
}
