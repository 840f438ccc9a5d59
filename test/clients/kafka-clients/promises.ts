import { afterAll, beforeAll, describe, expect, inject, onTestFinished, test } from 'vitest';
import { Broker } from './broker.ts';
import type { Client } from './clients.ts';
import { GroupReading, read } from './group-reading.ts';
import type { Program } from './program.ts';

const PARTITIONS = 4;

/** Defines a test for each feature that this client supports. */
export function defineClientTests({ name, codecs, lacks, start }: Client): void {
  describe(name, () => {
    const broker = new Broker(inject('kafka'));
    const topicOf = (what: string): string => `${name.replaceAll(/\W+/g, '-')}-${what}`;
    let program: Program;

    beforeAll(async () => {
      program = start(broker.address);
      await broker.connect();
    });

    afterAll(async () => {
      await Promise.all([program.end(), broker.disconnect()]);
    });

    if (!lacks.includes('create'))
      test('creates topics', async () => {
        await program.do('create', { topic: topicOf('created'), partitions: 3 });
        await broker.untilPartitions(topicOf('created'), 3);
      });

    test('lists topics', async () => {
      await broker.create(topicOf('listed'));
      expect(await program.do('topics')).toContain(topicOf('listed'));
    });

    test.each(codecs)('produces with acks=all, compressed with %s', async (codec) => {
      const topic = topicOf(codec);
      const values = numbered(codec, 200);
      await broker.create(topic);
      await program.do('produce', { topic, values, codec, idempotent: false });
      expect(await broker.records(topic)).toEqual(values.map((value, offset) => `${offset} ${value}`));
    });

    if (!lacks.includes('idempotence'))
      test('produces idempotently', async () => {
        const topic = topicOf('idempotent');
        const values = numbered('once', 200);
        await broker.create(topic);
        await program.do('produce', { topic, values, codec: 'none', idempotent: true });
        expect(await broker.records(topic)).toEqual(values.map((value, offset) => `${offset} ${value}`));
      });

    if (!lacks.includes('transactions'))
      test('commits and aborts transactions, and reads what is committed', async ({ signal }) => {
        const topic = topicOf('transactions');
        const values = ['first', 'aborted', 'last'];
        await broker.create(topic);
        await program.do('transact', { topic, values });
        expect(await broker.records(topic, 'read_uncommitted')).toEqual(['0 first', '2 aborted', '4 last']);
        await program.do('join', { group: topic, topic });
        expect(await read(program, 2, signal)).toEqual(['first', 'last']);
        await program.do('leave');
      });

    test('reads in a group, and resumes from its commits after the program restarts', async ({ signal }) => {
      const topic = topicOf('resumed');
      const [before, after] = [numbered('before', PARTITIONS), numbered('after', PARTITIONS)];
      await broker.create(topic, PARTITIONS);
      await broker.send(topic, before);
      await program.do('join', { group: topic, topic });
      expect((await read(program, PARTITIONS, signal)).sort()).toEqual(before);
      await program.do('leave');
      await program.end();

      await broker.send(topic, after);
      program = start(broker.address);
      await program.do('join', { group: topic, topic });
      expect((await read(program, PARTITIONS, signal)).sort()).toEqual(after);
      await program.do('leave');
    });

    test('shares partitions with a second member, and takes them back when it leaves', async ({ signal }) => {
      const topic = topicOf('shared');
      await broker.create(topic, PARTITIONS);
      const reading = new GroupReading(broker, topic, PARTITIONS, signal);
      const second = start(broker.address);
      onTestFinished(() => second.end());
      await program.do('join', { group: topic, topic });
      await reading.untilShared(program);
      await second.do('join', { group: topic, topic });
      await reading.untilShared(program, second);
      await second.do('leave');
      await reading.untilShared(program);
      await reading.untilAllRead(program);
      await program.do('leave');
    });

    if (!lacks.includes('alter'))
      test('alters configs', async () => {
        const topic = topicOf('altered');
        await broker.create(topic);
        await program.do('alter', { topic, name: 'retention.ms', value: '86400000' });
        await broker.untilConfig(topic, 'retention.ms', '86400000');
      });

    if (!lacks.includes('grow'))
      test('adds partitions', async () => {
        const topic = topicOf('grown');
        await broker.create(topic, 2);
        await program.do('grow', { topic, partitions: 5 });
        await broker.untilPartitions(topic, 5);
      });

    if (!lacks.includes('trim'))
      test('deletes records', async () => {
        const topic = topicOf('trimmed');
        await broker.create(topic);
        for (const value of ['a', 'b', 'c']) await broker.send(topic, [value]);
        await program.do('trim', { topic, before: 2 });
        expect(await broker.records(topic)).toEqual(['2 c']);
      });

    if (!lacks.includes('groups'))
      test('lists groups', async ({ signal }) => {
        const topic = topicOf('grouped');
        await broker.create(topic);
        await program.do('join', { group: topic, topic });
        await broker.send(topic, ['a']);
        await read(program, 1, signal);
        await program.do('leave');
        expect(await program.do('groups')).toContain(topic);
      });
  });
}

const numbered = (what: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${what} ${i}`);
