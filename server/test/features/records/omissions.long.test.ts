import { encodeBatch } from '@robustmq/core';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { expect, test } from 'vitest';
import { writeCrc } from '../../../../core/src/batch/check.ts';
import { KafkaWire } from '../../../../test/support/kafka-wire.ts';
import { command, portOf, urlOf, withNode } from '../../support/node-fixture.ts';

const batchOf = (value, headers = []) =>
  Buffer.from(encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.from(value), headers }]));

test('what consumers of other protocols do not get is counted, and shown by status', () =>
  withNode({ sets: ['brokers.kafka.checkRecords=none', 'brokers.amqp.port=0'] }, async (node) => {
    const wire = await KafkaWire.open(portOf(node, 'kafka'));
    await command(['topic', 'create', 'events'], { node });
    const subscriber = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`);
    await subscriber.subscribeAsync('events');
    const got = [];
    subscriber.on('message', (_, payload) => got.push(String(payload)));
    expect(node.status().warnings).toEqual([]);

    const notGzip = batchOf('lost');
    notGzip[22] |= 1;
    writeCrc(notGzip);
    for (const batch of [notGzip, batchOf('large', [{ key: 'h', value: Buffer.alloc(70_000, 'x') }]), batchOf('good')])
      expect((await wire.produce('events', 0, batch)).error).toBe(0);
    await expect.poll(() => got).toEqual(['large', 'good']);
    await subscriber.publishAsync('creates/the/catch-all', 'x', { qos: 1 });
    expect((await wire.produce('mqtt', 0, batchOf('without a key'))).error).toBe(0);

    const connection = await amqp.connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
    const channel = await connection.createChannel();
    await channel.assertQueue('jobs');
    await wire.produce('jobs', 0, batchOf('job', [{ key: 'k'.repeat(256), value: null }]));
    const { properties } = await new Promise((resolve) => channel.consume('jobs', resolve));
    expect(properties.headers).toBeUndefined();
    await expect.poll(() => node.status().warnings).toHaveLength(3);
    await Promise.all([connection.close(), subscriber.endAsync(), wire.close()]);

    const { out } = await command(['status'], { node });
    expect(out).toMatch(/batches were skipped.*topic events.*without the headers.*over MQTT.*topic mqtt/s);
    const metrics = await (await fetch(`${urlOf(node)}/metrics`)).text();
    expect(metrics.match(/^robust_read_omissions_total.* [1-9]$/gm)).toHaveLength(3);
  }));
