import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ServerProcess } from '../../support/server-process.ts';
import { type ApacheKafka, startApacheKafka } from '../../support/servers/apache-kafka.ts';
import { prepare } from './prepare.ts';
import { RawBrokerClient } from './raw-broker-client.ts';
import { TABLE } from './table.ts';
import type { Prepared } from './wrong-request.ts';

interface PreparedBroker {
  readonly broker: RawBrokerClient;
  readonly at: Prepared;
}

let data: string;
let server: ServerProcess | undefined;
let kafka: ApacheKafka | undefined;
/** Both brokers, each with its prepared state. */
let ours: PreparedBroker;
let theirs: PreparedBroker;

beforeAll(async () => {
  data = await mkdtemp(join(tmpdir(), 'robust-errors-'));
  // Use the same maximum message size as Apache Kafka's default.
  server = new ServerProcess({ data, sets: ['defaults.maxMessageBytes=1048588'] });
  kafka = await startApacheKafka();
  await server.ready();
  ours = await connectAndPrepare(server.ports.kafka, '__groups');
  theirs = await connectAndPrepare(kafka.port, '__consumer_offsets');
});

afterAll(async () => {
  ours?.broker.close();
  theirs?.broker.close();
  await server?.kill();
  await kafka?.stop();
  await rm(data, { recursive: true });
});

async function connectAndPrepare(port: number, internalTopic: string): Promise<PreparedBroker> {
  const broker = new RawBrokerClient(port);
  return { broker, at: await prepare(broker, internalTopic) };
}

describe('an invalid request gets the same error code as from Apache Kafka 4.1', () => {
  test.each(TABLE)('$api $version: $about', async (row) => {
    const [our, their] = await Promise.all([ours, theirs].map(({ broker, at }) => broker.errors(row, at)));
    if (row.differs === undefined) expect(our).toEqual(their);
    else
      expect(our, `both brokers answer the same, so remove this listed difference: ${row.differs}`).not.toEqual(their);
  });
});
