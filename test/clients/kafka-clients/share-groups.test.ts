/**
 * Tests share groups with the two clients that support them. Their programs have these extra steps:
 *
 * | step | |
 * | --- | --- |
 * | `share`: group, topic, mode | joins the group; returns its process id |
 * | `take`: ms | returns `VALUE DELIVERIES` for the records of one poll |
 * | `settle`: values | sends an outcome for each record; returns when the broker has answered |
 * | `unshare` | closes the consumer |
 */
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { Broker } from './broker.ts';
import { CLIENTS, startJava } from './clients.ts';
import type { Program } from './program.ts';
import { type StartedBroker, startRobust } from './start-broker.ts';

const WAIT_OPTIONS = { timeout: 60_000 };
/** So long that no redelivery within a test is caused by a lock timeout. */
const LONG_LOCK = 'share.record.lock.duration.ms=600000';

let node: StartedBroker;
let address: string;
/** The Java program, which produces the records and runs the command line tools. */
let java: Program;

// Apache Kafka 4.1 has share groups as a preview, without dead letters and with other limits
describe.skipIf(process.env.KAFKA === 'apache')('share groups', () => {
  beforeAll(async () => {
    // These tests start their own node, because one of them kills it.
    node = await startRobust(['defaults.deadLetterTopic=dead']);
    address = `127.0.0.1:${node.port}`;
    java = startJava(address);
  });

  afterAll(async () => {
    await java.end();
    await node.stop();
  });

  describe.each([...CLIENTS.java, ...CLIENTS.go.filter(({ name }) => name === 'franz-go')])('$name', (client) => {
    const named = (what: string): string => `${what}-${client.name.replaceAll(' ', '-')}`;
    let one: Program;

    beforeAll(() => {
      one = client.start(address);
    });

    afterAll(() => one.end());

    test('gets each committed record once, of all codecs and partitions', async () => {
      const topic = await createShareTopic(named('all'), LONG_LOCK, 3);
      const sent = client.codecs.map((codec) => Array.from({ length: 700 }, (_, at) => `${codec}-${at}`));
      await java.do('transact', { topic, values: ['first', 'aborted', 'last'] });
      for (const [at, codec] of client.codecs.entries()) await produce(topic, sent[at] ?? [], codec);
      await one.do('share', { group: topic, topic });
      const expected = ['first', 'last', ...sent.flat()].map((value) => `${value} 1`);
      expect((await takeAndSettle(one, expected.length)).sort()).toEqual(expected.sort());
      await one.do('unshare');
    });

    test('gets released records again; records rejected or released too often become dead letters', async () => {
      const topic = await createShareTopic(named('outcomes'), `${LONG_LOCK},share.delivery.count.limit=3`);
      await produce(topic, ['accept', 'release', 'reject'].map(named));
      await one.do('share', { group: topic, topic });
      const got = await takeAndSettle(one, 5, (record) => record.split('-')[0] ?? '');
      const released = [1, 2, 3].map((count) => `${named('release')} ${count}`);
      expect(got.sort()).toEqual([`${named('accept')} 1`, `${named('reject')} 1`, ...released]);
      const deadLetters = async (): Promise<string[]> =>
        (await new Broker(address).records('dead'))
          .map((line) => line.split(' ')[1] ?? '')
          .filter((value) => value.endsWith(named('')));
      await vi.waitFor(async () => expect(await deadLetters()).toEqual(['reject', 'release'].map(named)), WAIT_OPTIONS);
      await one.do('unshare');
    });

    test('gets the records of a killed member, and releases its own when it closes', async () => {
      const topic = await createShareTopic(named('gone'), LONG_LOCK);
      const other = client.start(address);
      onTestFinished(() => other.end());
      await produce(topic, ['a']);
      const pid = Number(await other.do('share', { group: topic, topic }));
      expect(await take(other)).toEqual(['a 1']);
      await one.do('share', { group: topic, topic });
      process.kill(pid, 'SIGKILL');
      expect(await take(one)).toEqual(['a 2']);
      await one.do('unshare');
      await one.do('share', { group: topic, topic });
      // A fetch that was in flight may have acquired the record once more, so the delivery count is 3 or 4.
      expect(await takeAndSettle(one, 1)).toEqual([expect.stringMatching(/^a [34]$/)]);
      await one.do('unshare');
    });

    test('loses a record to another member when its lock expires, and gets an error', async () => {
      const topic = await createShareTopic(
        named('late'),
        'share.record.lock.duration.ms=300,share.delivery.count.limit=100',
      );
      await produce(topic, ['a']);
      await java.do('share', { group: topic, topic });
      expect(await take(java)).toEqual(['a 1']);
      await one.do('share', { group: topic, topic });
      expect(await take(one)).toEqual([expect.stringMatching(/^a (?!1$)/)]);
      await expect(java.do('settle', { values: ['accept'] })).rejects.toThrow('InvalidRecordStateException');
      await Promise.all([java.do('unshare'), one.do('unshare')]);
    });

    test('continues after kill -9 of the node, without redelivery of accepted records', async () => {
      const topic = await createShareTopic(named('crash'), LONG_LOCK);
      await produce(topic, ['done']);
      await one.do('share', { group: topic, topic });
      expect(await takeAndSettle(one, 1)).toEqual(['done 1']);
      await node.restart();
      await produce(topic, ['after']);
      expect(await takeAndSettle(one, 1)).toEqual(['after 1']);
      await one.do('unshare');
    });
  });

  test('the Java client accepts implicitly, by its next poll', async () => {
    const topic = await createShareTopic('implicit', LONG_LOCK);
    await java.do('share', { group: topic, topic, mode: 'implicit' });
    for (const value of ['a', 'b']) {
      await produce(topic, [value]);
      expect(await take(java)).toEqual([`${value} 1`]);
    }
    await java.do('unshare');
    await java.do('share', { group: topic, topic });
    expect(await takeAndSettle(java, 1)).toEqual([expect.stringMatching(/^b [23]$/)]);
    await java.do('unshare');
  });

  test('kafka-console-share-consumer reads, and kafka-share-groups lists, describes and deletes its group', async () => {
    const topic = await createShareTopic('tools', LONG_LOCK);
    const groups = (...words: string[]): Promise<string> =>
      tool('org.apache.kafka.tools.consumer.group.ShareGroupCommand', ...words);
    const group = ['--group', topic];
    expect(await configs(topic, '--describe')).toContain(LONG_LOCK);
    await expect(configs(topic, '--alter', '--add-config', 'share.auto.offset.reset=x')).rejects.toThrow(/earliest/);
    await produce(topic, ['line 0', 'line 1']);
    const reader = 'org.apache.kafka.tools.consumer.ConsoleShareConsumer';
    expect(await tool(reader, ...group, '--topic', topic, '--max-messages', '2')).toContain('line 0\nline 1\n');
    expect(await groups('--list')).toMatch(/^tools$/m);
    // The columns are group, topic, partition and start offset.
    expect(await groups('--describe', ...group)).toMatch(/tools +tools +0 +2/);
    await java.do('share', { group: topic, topic });
    await produce(topic, ['line 2']);
    await takeAndSettle(java, 1);
    expect(await groups('--describe', ...group, '--members')).toMatch(/127\.0\.0\.1.* tools:0/);
    expect(await groups('--describe', ...group, '--state')).toMatch(/Stable +1/);
    expect(await groups('--delete', ...group).catch(String)).toMatch(/not EMPTY|GroupNotEmpty/);
    await java.do('unshare');
    expect(await groups('--delete-offsets', ...group, '--topic', topic)).toMatch(/tools +Successful/);
    expect(await groups('--delete', ...group)).toContain('successful');
    expect(await groups('--list')).not.toMatch(/^tools$/m);
  });
});

async function tool(main: string, ...words: string[]): Promise<string> {
  return String(await java.do('tool', { class: main, words: ['--bootstrap-server', address, ...words], input: '' }));
}

function configs(group: string, ...words: string[]): Promise<string> {
  return tool('kafka.admin.ConfigCommand', '--entity-type', 'groups', '--entity-name', group, ...words);
}

/** Creates a topic, and a share group of the same name that starts from its first record. */
async function createShareTopic(topic: string, config: string, partitions = 1): Promise<string> {
  await java.do('create', { topic, partitions });
  await configs(topic, '--alter', '--add-config', `share.auto.offset.reset=earliest,${config}`);
  return topic;
}

async function produce(topic: string, values: readonly string[], codec = 'none'): Promise<void> {
  await java.do('produce', { topic, values, codec, idempotent: true });
}

async function take(member: Program): Promise<string[]> {
  const records = (await member.do('take', { ms: WAIT_OPTIONS.timeout })) as string[];
  expect(records, member.log).not.toEqual([]);
  return records;
}

/** Takes and settles records until it has received `count`. */
async function takeAndSettle(
  member: Program,
  count: number,
  outcomeOf = (_record: string) => 'accept',
): Promise<string[]> {
  const got: string[] = [];
  while (got.length < count) {
    const records = await take(member);
    await member.do('settle', { values: records.map(outcomeOf) });
    got.push(...records);
  }
  return got;
}
