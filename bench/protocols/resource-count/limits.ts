import assert from 'node:assert/strict';
import amqplib from 'amqplib';
import mqtt from 'mqtt';
import { joinGroup } from '../../../test/support/group-wire.ts';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { RemotingWire } from '../../../test/support/remoting-wire.ts';
import type { Ports } from '../../../test/support/server-process.ts';
import { each } from './job.ts';

const MEMBER_ID_REQUIRED = 79;
const COORDINATOR_LOADING = 14;

/**
 * Requests that each just exceed a default limit from the manual. Each function returns the error that the client gets.
 */
export const LIMITS: Readonly<Record<string, (ports: Ports) => Promise<string>>> = {
  async '10,001 partitions'(ports) {
    const error = await (await KafkaWire.open(ports.kafka)).createTopic('wide', 10_001);
    assert.notEqual(error, 0);
    return `error ${error}`;
  },

  async 'more than 2,000 pending members of a Kafka group'(ports) {
    const wire = await KafkaWire.open(ports.kafka);
    for (let members = 0; members <= 2001;) {
      const { error } = await joinGroup(wire, { group: 'large', memberId: '' }, ['wide'], 1_800_000);
      if (error === MEMBER_ID_REQUIRED) members++;
      else if (error !== COORDINATOR_LOADING) return `error ${error} after ${members}`;
    }
    return assert.fail('all members were accepted');
  },

  async '10,001 subscriptions of an MQTT client'(ports) {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, {
      protocolVersion: 5,
      reconnectPeriod: 0,
    });
    await client.subscribeAsync(Array.from({ length: 10_000 }, (_, at) => `device/${at}`));
    return rejectionMessage(client.subscribeAsync('one/more'));
  },

  async '10,001 consumers of an AMQP connection'(ports) {
    const connection = await amqplib.connect(`amqp://127.0.0.1:${ports.amqp}?heartbeat=0`, { noDelay: true });
    const channel = await connection.createChannel();
    const errorMessage = new Promise<string>((resolve) => {
      for (const one of [connection, channel]) one.on('error', ({ message }) => resolve(message));
    });
    await channel.assertQueue('jobs');
    await each(10_000, () => channel.consume('jobs', () => {}));
    await rejectionMessage(channel.consume('jobs', () => {}));
    return errorMessage;
  },

  '10,001 queues of a RocketMQ topic': (ports) =>
    rejectionMessage(new RemotingWire(ports.remoting).setTopic('wide', 10_001)),
};

function rejectionMessage(request: Promise<unknown>): Promise<string> {
  return request.then(
    () => assert.fail('the request was accepted, but should have been rejected'),
    (error: Error) => error.message,
  );
}
