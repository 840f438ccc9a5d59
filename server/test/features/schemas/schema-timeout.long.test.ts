import { SCHEMA_LIMITS } from '@robustmq/broker-common/internal/schema-parsers';
import { encodeBatch } from '@robustmq/core';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { KafkaWire } from '../../../../test/support/kafka-wire.ts';
import { CODES, RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { channelOn, http, send } from '../../protocols/amqp/clients.ts';
import { command, portOf, withNode } from '../../support/node-fixture.ts';

const sets = ['brokers.amqp.port=0', 'brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0'];
const BACKTRACKING_VALUE = `"${'a'.repeat(60)}!"`;
const [REQUEST_TIMED_OUT, IMPLEMENTATION_SPECIFIC, SERVICE_NOT_AVAILABLE] = [7, 0x83, 14];

test('a schema check that times out is a retryable error in each protocol, and nothing is stored', async () => {
  // no check in this test ever finishes, so a lower limit only saves time
  const { checkMs } = SCHEMA_LIMITS;
  SCHEMA_LIMITS.checkMs = 100;
  onTestFinished(() => {
    SCHEMA_LIMITS.checkMs = checkMs;
  });
  await withNode({ sets }, async (node) => {
    await command('schema add s - --type json'.split(' '), { node, stdin: '{"pattern":"^(a+)+$"}' });
    await command('topic create t --value-schema s'.split(' '), { node });

    const kafka = await KafkaWire.open(portOf(node, 'kafka'));
    onTestFinished(() => kafka.close());
    const batch = encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(BACKTRACKING_VALUE) }]);
    expect((await kafka.produce('t', 0, batch)).error).toBe(REQUEST_TIMED_OUT);

    const url = `mqtt://127.0.0.1:${portOf(node, 'mqtt')}`;
    const device = await mqtt.connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0 });
    onTestFinished(() => device.endAsync(true));
    await expect(device.publishAsync('t', BACKTRACKING_VALUE, { qos: 1 })).rejects.toMatchObject({
      code: IMPLEMENTATION_SPECIFIC,
    });

    const channel = await channelOn(node);
    await channel.assertQueue('t');
    await expect(send(channel, '', 't', BACKTRACKING_VALUE)).rejects.toThrow('nacked');
    await channel.hangUp();

    const rocketmq = new RemotingWire(portOf(node, 'rocketmq-remoting'));
    onTestFinished(() => rocketmq.close());
    expect((await rocketmq.ask(CODES.send, { topic: 't', queueId: 0 }, BACKTRACKING_VALUE)).code).toBe(
      SERVICE_NOT_AVAILABLE,
    );

    const answer = await http(node, 'POST v1/topics/t/records', { records: [{ value: BACKTRACKING_VALUE }] });
    expect(answer).toMatchObject({ status: 504, json: { code: 'TIMEOUT' } });

    expect((await command('sub t --from start --no-follow'.split(' '), { node })).out).toBe('');
    expect(await node.metrics.text()).toMatch(/robust_schema_refused_total 0\n.*robust_schema_timeouts_total 5\n/s);
  });
});
