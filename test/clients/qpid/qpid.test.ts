/** Apache Qpid's clients for AMQP 1.0. A 0-9-1 client declares their queues and answers their requests. */
import { join } from 'node:path';
import amqp from 'amqplib';
import { beforeAll, inject } from 'vitest';
import { testSteps } from '../amqp-clients/program.ts';
import { SMALL_JVM } from '../kafka-clients/program.ts';

const BUILT = join(import.meta.dirname, '../../../.cache/qpid');
const JAVA = ['java', ...SMALL_JVM, '-cp', `${BUILT}/java/classes:${BUILT}/java/lib/*`, 'Jms'];
const PYTHON = [`${BUILT}/python/bin/python3`, '-B', join(import.meta.dirname, '../amqp-clients/python/main.py')];
process.env.PYTHONPATH = import.meta.dirname;

beforeAll(async () => {
  const connection = await amqp.connect(inject('amqp'));
  const channel = await connection.createChannel();
  for (const name of ['service', 'dead']) await channel.assertQueue(name);
  await channel.assertQueue('work', { deadLetterExchange: '', deadLetterRoutingKey: 'dead' });
  await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
  const answer = ({ content, properties: { replyTo, correlationId } }) =>
    channel.sendToQueue(replyTo, Buffer.from(`re: ${content}`), { correlationId, contentType: 'text/plain' });
  await channel.consume('service', answer, { noAck: true });
  return () => connection.close();
});

// biome-ignore format: a table
testSteps('proton', PYTHON, [
  ['bodies, properties and annotations arrive unchanged', 'values', [true, true, true, true]],
  ['a message is released, modified and rejected', 'outcomes', [[0, 0, 1], 'busy', 'rejected', ['work']]],
  ['a 0-9-1 service answers to a dynamic address', 'request', 're: ping'],
  ['a stream is read from an offset', 'stream', 'b'],
  ['a selector, browsing and a missing queue are refused', 'refusals', ['amqp:not-implemented', 'amqp:not-implemented', 'amqp:not-found']],
]);

// biome-ignore format: a table
testSteps('Qpid JMS', JAVA, [
  ['bodies and properties arrive unchanged', 'bodies', '[text, {k=1}, 5, 3000000, 3, order, 7]'],
  ['the redelivery policy gives up on a poison message', 'redelivery', '[poison 1, poison 2, poison 3, next 1]'],
  ['messages that were only prefetched are not redeliveries', 'prefetched', '[a 1, b 1, c 1]'],
  ['receiveNoWait finds a waiting message', 'polling', '[null, a, null, b]'],
  ['a 0-9-1 service answers to a temporary queue', 'request', '[re: ping, 7]'],
  ['each subscriber of a topic gets a copy', 'topics', '[news, news]'],
  ['a durable subscription keeps messages until it is unsubscribed', 'durable', '[missed, new]'],
  ['unsupported features throw, and consume nothing', 'refusals', `[${'refused, '.repeat(6)}kept 1]`],
]);
