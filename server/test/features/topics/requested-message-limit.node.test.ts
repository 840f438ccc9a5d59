import { Kafka, logLevel } from 'kafkajs';
import { expect, test } from 'vitest';
import { command, portOf, withNode } from '../../support/node-fixture.ts';

test('topic describe shows the effective limit beside a max.message.bytes that the engine cannot honor', async () => {
  await withNode({}, async (node) => {
    const admin = new Kafka({ brokers: [`127.0.0.1:${portOf(node, 'kafka')}`], logLevel: logLevel.NOTHING }).admin();
    const configEntries = [{ name: 'max.message.bytes', value: '104857600' }];
    await admin.createTopics({ topics: [{ topic: 't', configEntries }] }).finally(() => admin.disconnect());
    const described = async () => (await command(['topic', 'describe', 't'], { node })).out;
    expect(await described()).toMatch(/maxMessageBytes +16MiB +the engine's limit; 100MiB was requested/);

    await command('topic alter t --max-message-bytes 2MiB'.split(' '), { node });
    expect(await described()).toMatch(/maxMessageBytes +2MiB +topic/);
  });
});
