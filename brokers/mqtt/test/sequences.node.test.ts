import { beforeAll, describe, expect, test } from 'vitest';
import { load, PROFILE, suiteFolder } from './sequences/load.ts';
import { NOT_YET } from './sequences/not-yet.ts';
import { play } from './sequences/run.ts';
import { startBroker } from './start-broker.ts';

const folder = suiteFolder();
const sequences = folder === undefined ? [] : load(folder);
const LANES = 12;

if (sequences.length === 0) console.warn('SKIPPED: no packet sequences; set ROBUSTMQ_MQTT_SEQUENCES to their folder');

describe.skipIf(sequences.length === 0)('packet exchanges of the Mosquitto suite', () => {
  const problems = new Map<string, string | undefined>();

  beforeAll(async () => {
    // each lane has its own broker, because sequences share client ids and topics
    await Promise.all(
      Array.from({ length: LANES }, async (_, lane) => {
        const { broker, port } = await startBroker(PROFILE);
        for (const [at, sequence] of sequences.entries())
          if (at % LANES === lane) problems.set(sequence.id, await play(sequence, port));
        await broker.close();
      }),
    );
  }, 120_000);

  test('sequence names are unique, and the exclusion list names only existing ones', () => {
    expect(new Set(sequences.map(({ id }) => id)).size).toBe(sequences.length);
    const names = new Set(sequences.map(({ id }) => id));
    expect(Object.keys(NOT_YET).filter((id) => !names.has(id))).toEqual([]);
  });

  const due = sequences.filter(({ id }) => NOT_YET[id] === undefined);
  test.each(due.map(({ id }) => [id]))('%s', (id) => {
    expect(problems.get(id)).toBeUndefined();
  });

  test.each(Object.entries(NOT_YET))('not yet: %s (%s)', (id) => {
    expect(problems.get(id), 'it passes now: take it off the list').toBeDefined();
  });
});
