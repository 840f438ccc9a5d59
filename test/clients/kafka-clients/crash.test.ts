import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Broker } from './broker.ts';
import { CLIENTS } from './clients.ts';
import { read } from './group-reading.ts';
import type { Program } from './program.ts';
import { type StartedBroker, startBroker } from './start-broker.ts';

const TOPIC = 'crash';
/** The clients that have reliably continued after a kill. */
const RESUMING_CLIENTS = [...CLIENTS.node, ...CLIENTS.go].filter(({ name }) =>
  ['kafkajs', 'sarama', 'kafka-go'].includes(name),
);
/** Generous, because the machine may be busy. */
const START_TIMEOUT_MS = 300_000;

describe('a group member continues after its broker is killed with -9 and restarted', () => {
  const programs = new Map<string, Program>();
  let node: StartedBroker;
  let address: string;

  /** Sends one value to each of the two partitions. */
  const send = async (...values: string[]): Promise<void> => {
    const broker = new Broker(address);
    await broker.connect();
    await broker.create(TOPIC, values.length);
    await broker.send(TOPIC, values);
    await broker.disconnect();
  };

  beforeAll(async () => {
    node = await startBroker();
    address = `127.0.0.1:${node.port}`;
    await send('before 0', 'before 1');
    await Promise.all(
      RESUMING_CLIENTS.map(async ({ name, start }) => {
        const program = start(address);
        programs.set(name, program);
        await program.do('join', { group: name, topic: TOPIC });
        await read(program, 2, AbortSignal.timeout(START_TIMEOUT_MS));
      }),
    );
    await node.restart();
    await send('after 0', 'after 1');
  }, START_TIMEOUT_MS);

  afterAll(async () => {
    await Promise.all([...programs.values()].map((program) => program.end()));
    await node.stop();
  });

  test.each(RESUMING_CLIENTS)('$name', async ({ name }) => {
    const program = programs.get(name);
    const got = new Set<unknown>();
    // some clients report the outage to their program, and uncommitted records are delivered again
    const readMore = async (): Promise<unknown[]> => {
      const values = await program?.do('read', { count: 1, ms: 500 });
      for (const value of values as string[]) got.add(value);
      return [...got];
    };
    await expect.poll(readMore, { timeout: 100_000 }).toEqual(expect.arrayContaining(['after 0', 'after 1']));
  });
});
