/** Compares two brokers with librdkafka and kafkajs alone. */
import { isDeepStrictEqual } from 'node:util';
import kafkajs from 'kafkajs';
import { positionsOf, recordsOf } from '../readers.ts';

const SETTINGS = ['cleanup.policy', 'delete.retention.ms', 'message.timestamp.type', 'max.message.bytes'];

/**
 * Returns `TOPIC: what differs` for the topics that begin with the prefix, which is also the group's name.
 * @param keepsHistory whether a rule asks the copy to keep what the source deletes
 */
export async function differencesOf(
  source: number,
  copy: number,
  prefix: string,
  keepsHistory: (topic: string) => boolean,
): Promise<string[]> {
  const [theirs, ours] = await Promise.all([source, copy].map((port) => topicsOf(port, prefix)));
  const found = [];
  for (const topic of new Set([...theirs.keys(), ...ours.keys()])) {
    const [original, copied] = [theirs.get(topic), ours.get(topic)];
    if (!original || !copied) {
      found.push(`${topic}: only on one side`);
      continue;
    }
    const compare = (what, a, b) => isDeepStrictEqual(a, b) || found.push(`${topic}: ${what} ${a} and ${b}`);
    for (const what of ['ends', 'settings', 'positions']) compare(what, original[what], copied[what]);
    const isCompacted = original.settings.some((one) => one.includes('compact'));
    for (const isolation of isCompacted ? ['committed'] : ['committed', 'uncommitted']) {
      const [a, b] = await Promise.all(
        [source, copy].map(async (port) => {
          const all = (await recordsOf(port, topic, isolation)).map((line) => line.split(' '));
          const records = all.filter(
            ([partition, offset]) => !keepsHistory(topic) || Number(offset) >= original.starts[partition],
          );
          return new Set((isCompacted ? latestValues(records) : records).map((fields) => fields.join(' ')));
        }),
      );
      compare(isolation, [...a.difference(b)].slice(0, 2), [...b.difference(a)].slice(0, 2));
    }
  }
  return found;
}

export async function withAdmin<T>(port: number, use: (admin: kafkajs.Admin) => Promise<T>): Promise<T> {
  const admin = new kafkajs.Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: kafkajs.logLevel.NOTHING }).admin();
  await admin.connect();
  return use(admin).finally(() => admin.disconnect());
}

function topicsOf(port: number, prefix: string) {
  return withAdmin(port, async (admin) => {
    const topics = new Map();
    const positions = await positionsOf(port, prefix);
    for (const name of (await admin.listTopics()).filter((one) => one.startsWith(prefix))) {
      const offsets = (await admin.fetchTopicOffsets(name)).sort((a, b) => a.partition - b.partition);
      const resources = [{ type: kafkajs.ConfigResourceTypes.TOPIC, name, configNames: SETTINGS }];
      const [{ configEntries }] = (await admin.describeConfigs({ resources, includeSynonyms: false })).resources;
      topics.set(name, {
        starts: offsets.map(({ low }) => Number(low)),
        ends: offsets.map(({ high }) => high),
        settings: configEntries.map(({ configName, configValue }) => `${configName}=${configValue}`).sort(),
        positions: positions.filter((line) => line.startsWith(`${name} `)),
      });
    }
    return topics;
  });
}

function latestValues(records: string[][]): string[][] {
  return [...new Map(records.map((fields) => [`${fields[0]} ${fields[4]}`, fields])).values()].filter(
    (fields) => fields[5] !== '',
  );
}
