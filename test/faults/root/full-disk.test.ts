import { execFile } from 'node:child_process';
import { mkdtemp, rm, unlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Kafka, logLevel } from 'kafkajs';
import { expect, test } from 'vitest';
import { Clients } from '../../support/clients.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { eventually } from '../../support/wait.ts';
import { takeLastByte, waitForBallast } from './last-byte.ts';

const run = promisify(execFile);
const DISK_BYTES = 256 * 1024 * 1024;
/** The default of `node.drainTimeoutMs`. */
const DRAIN_TIMEOUT_MS = 10_000;

/** Provides a small temporary file system. */
async function onSmallDisk(use: (mount: string) => Promise<void>): Promise<void> {
  const mount = await mkdtemp(join(tmpdir(), 'robust-full-'));
  await run('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES}`, 'tmpfs', mount]);
  try {
    await use(mount);
  } finally {
    await run('umount', ['-l', mount]);
    await rm(mount, { recursive: true });
  }
}

async function fillUnder(server: ServerProcess, mount: string): Promise<void> {
  await waitForBallast(join(mount, 'data'));
  await server.pause();
  await takeLastByte(join(mount, 'ballast'));
  server.resume();
}

interface Ready {
  readonly status: number;
  readonly body: string;
}

async function readyz(clients: Clients): Promise<Ready> {
  const answer = await fetch(`${clients.admin}/readyz`);
  return { status: answer.status, body: await answer.text() };
}

test('on a full disk appends are rejected before anything is written, /readyz reports it, and the node recovers when space is freed', () =>
  onSmallDisk(async (mount) => {
    const server = new ServerProcess({ data: join(mount, 'data') });
    try {
      await server.ready();
      const clients = new Clients(server.ports);
      const kafka = new Kafka({
        brokers: [`127.0.0.1:${server.ports.kafka}`],
        logLevel: logLevel.NOTHING,
        retry: { retries: 0 },
      });
      const producer = kafka.producer();
      await producer.connect();
      let acknowledged = 0;
      const send = async (): Promise<void> => {
        const value = `${acknowledged}:${'x'.repeat(500_000)}`;
        await producer.send({ topic: 'full', acks: -1, messages: [{ value }] });
        acknowledged++;
      };
      for (let i = 0; i < 3; i++) await send();

      await fillUnder(server, mount);
      const failure = await eventually(
        () =>
          send().then(
            () => undefined,
            (error: unknown) => String(error),
          ),
        (error) => error !== undefined,
      );
      expect(failure).toMatch(/storage|disk|KAFKA_STORAGE_ERROR/i);
      const full = await eventually(
        () => readyz(clients),
        ({ status }) => status === 503,
      );
      expect(full.body).toMatch(/DISK_FULL/);
      const published = await clients.robust('pub', 'full', 'x').catch((error: { stderr: string }) => error.stderr);
      expect(published).toMatch(/DISK_FULL/);
      // acknowledged records stay readable while the disk is full
      const keysOf = async (): Promise<string[]> =>
        (await clients.kcatAll('full', '%o %s\n')).map((line) => line.split(':')[0] ?? '');
      const expected = (): string[] => Array.from({ length: acknowledged }, (_, i) => `${i} ${i}`);
      expect(await keysOf()).toEqual(expected());

      await unlink(join(mount, 'ballast'));
      await eventually(
        () => readyz(clients),
        ({ status }) => status === 200,
      );
      await eventually(
        () =>
          send().then(
            () => true,
            () => false,
          ),
        (sent) => sent,
      );
      expect((await keysOf()).at(-1)).toMatch(new RegExp(` ${acknowledged - 1}$`));
      await producer.disconnect();
      expect(await server.stop()).toBe(0);
    } finally {
      await server.kill();
    }
  }));

test.each(['producers', 'another program'])(
  'a node on a disk that %s filled stops within its timeout while producers retry, and keeps its records',
  (filler) =>
    onSmallDisk(async (mount) => {
      let server = new ServerProcess({ data: join(mount, 'data') });
      try {
        await server.ready();
        const clients = new Clients(server.ports);
        await clients.robust('topic', 'create', 'full', '--shards', '16');
        const brokers = [`127.0.0.1:${server.ports.kafka}`];
        const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 0 } }).producer();
        await producer.connect();
        const value = Buffer.alloc(300_000);
        const acknowledged: string[] = [];
        let sent = 0;
        const send = async (partition: number): Promise<void> => {
          const key = String(sent++);
          await producer.send({ topic: 'full', messages: [{ key, value, partition }] });
          if (partition === 0) acknowledged.push(key);
        };
        const shards = [...Array(16).keys()];
        await Promise.all(shards.map(send));
        if (filler === 'another program') await fillUnder(server, mount);
        const producing = shards.map(async (partition) => {
          while (server.running) await send(partition).catch(() => setImmediate());
        });
        await eventually(
          () => readyz(clients),
          ({ body }) => body.includes('DISK_FULL'),
        );
        // this also takes the reserve that the node has released
        if (filler === 'another program') await takeLastByte(join(mount, 'more'));

        const began = performance.now();
        expect(await server.stop(), server.log).toBe(0);
        expect(performance.now() - began).toBeLessThan(DRAIN_TIMEOUT_MS);
        await Promise.all(producing);
        await producer.disconnect();

        await run('mount', ['-o', `remount,size=${2 * DISK_BYTES}`, mount]);
        server = new ServerProcess({ data: join(mount, 'data') });
        await server.ready();
        expect(await new Clients(server.ports).kcatAll('full', '%k\n', 0)).toEqual(
          expect.arrayContaining(acknowledged),
        );
      } finally {
        await server.kill();
      }
    }),
);

test('appends that were accepted before the node noticed the full disk complete without the whole reserve', () =>
  onSmallDisk(async (mount) => {
    const server = new ServerProcess({ data: join(mount, 'data') });
    try {
      await server.ready();
      const clients = new Clients(server.ports);
      await clients.robust('topic', 'create', 'burst', '--shards', '4');
      const brokers = [`127.0.0.1:${server.ports.kafka}`];
      const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 0 } }).producer();
      await producer.connect();
      const shards = [0, 1, 2, 3];
      const send = (value: Buffer) =>
        producer.send({ topic: 'burst', messages: shards.map((partition) => ({ partition, value })) });
      await send(Buffer.alloc(1));
      await fillUnder(server, mount);
      // more than the write-ahead log has allocated
      expect(await send(Buffer.alloc(900_000))).toHaveLength(4);
      await producer.disconnect();
      for (const shard of shards) expect(await clients.kcatAll('burst', '%S\n', shard)).toEqual(['1', '900000']);
    } finally {
      await server.kill();
    }
  }));

test('groups and persistent sessions read from a node that producers have filled, and keep their positions across a restart', () =>
  onSmallDisk(async (mount) => {
    let server = new ServerProcess({ data: join(mount, 'data') });
    try {
      await server.ready();
      let clients = new Clients(server.ports);
      const subscribePersistently = async (...words: string[]): Promise<string> => {
        const session = ['-h', '127.0.0.1', '-p', String(server.ports.mqtt), '-c', '-i', 'kept', '-q', '1'];
        return (await run('mosquitto_sub', [...session, '-t', 'few', ...words], { timeout: 60_000 })).stdout;
      };
      await clients.robust('topic', 'create', 'few');
      await clients.kcatPublish('few', ['before']);
      await subscribePersistently('-E');
      await clients.kcatPublish('few', ['waits']);

      // many shards with little data each: what they buffer in memory needs disk space later
      await clients.robust('topic', 'create', 'many', '--shards', '64');
      const brokers = [`127.0.0.1:${server.ports.kafka}`];
      const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 0 } }).producer();
      await producer.connect();
      const value = Buffer.alloc(300_000);
      const fill = async (): Promise<void> => {
        for (let i = 0; ; i++) await producer.send({ topic: 'many', messages: [{ value, partition: i % 64 }] });
      };
      await eventually(
        () => fill().catch(() => readyz(clients)),
        (ready) => ready?.status === 503,
      );
      await producer.disconnect();
      // Use up part of the reserved disk space too. At the very edge of the reserve, a restarted node would find space
      // for one more append.
      await writeFile(join(mount, 'ballast'), Buffer.alloc(8 * 1024 * 1024));

      expect(await clients.kcatGroup('g', 'few', '%s\n')).toEqual(['before', 'waits']);
      expect(await subscribePersistently('-C', '1')).toBe('waits\n');
      await server.kill();
      server = new ServerProcess({ data: join(mount, 'data') });
      await server.ready();
      clients = new Clients(server.ports);
      expect(await clients.kcatGroup('g', 'few', '%s\n')).toEqual([]);
      await subscribePersistently('-E');
      expect((await readyz(clients)).body).toMatch(/DISK_FULL/);
      await clients.robust('topic', 'delete', 'many');
      await eventually(
        () => readyz(clients),
        ({ status }) => status === 200,
      );
    } finally {
      await server.kill();
    }
  }));

test('a node started on a full disk reports the problem, and starts once there is space', () =>
  onSmallDisk(async (mount) => {
    const first = new ServerProcess({ data: join(mount, 'data') });
    await first.ready();
    await new Clients(first.ports).robust('pub', 'kept', 'record');
    await first.kill();
    await writeFile(join(mount, 'ballast'), Buffer.alloc(DISK_BYTES)).catch(() => {});
    const second = new ServerProcess({ data: join(mount, 'data') });
    const started = await second.ready().then(
      () => true,
      () => false,
    );
    // either is fine: the node refuses to start with a clear message, or it serves reads and reports DISK_FULL
    if (started)
      expect(
        (
          await eventually(
            () => readyz(new Clients(second.ports)),
            ({ status }) => status === 503,
          )
        ).body,
      ).toMatch(/DISK_FULL/);
    else expect(second.log).toMatch(/DISK_FULL|DATA_UNUSABLE|no space|META_UNAVAILABLE/i);
    await second.kill();
    await unlink(join(mount, 'ballast'));
    const third = new ServerProcess({ data: join(mount, 'data') });
    try {
      await third.ready();
      expect(await new Clients(third.ports).robust('sub', 'kept', '--from', 'start', '--no-follow')).toBe('record\n');
    } finally {
      await third.kill();
    }
  }));
