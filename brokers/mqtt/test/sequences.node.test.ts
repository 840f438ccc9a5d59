import { beforeAll, describe, expect, test } from 'vitest';
import { referencePath } from '../../../test/support/reference-files.ts';
import { KNOWN_DIFFERENCES } from './sequences/known-differences.ts';
import { BROKER_LIMITS, loadSequences } from './sequences/load.ts';
import { play } from './sequences/run.ts';
import { startBroker } from './start-broker.ts';

const folder = referencePath('ROBUSTMQ_MQTT_SEQUENCES');
const sequences = folder === undefined ? [] : loadSequences(folder);
const PARALLEL_BROKERS = 12;

describe.skipIf(sequences.length === 0)('packet exchanges of the Mosquitto suite', () => {
  const problems = new Map<string, string | undefined>();

  beforeAll(async () => {
    // run on several brokers in parallel, one sequence at a time on each, because sequences share client ids and topics
    await Promise.all(
      Array.from({ length: PARALLEL_BROKERS }, async (_, lane) => {
        const { broker, port } = await startBroker(BROKER_LIMITS, { outsideTest: true });
        for (const [at, sequence] of sequences.entries())
          if (at % PARALLEL_BROKERS === lane) problems.set(sequence.id, await play(sequence, port));
        await broker.close();
      }),
    );
  }, 120_000);

  test('sequence names are unique, and the exclusion list names only existing ones', () => {
    expect(new Set(sequences.map(({ id }) => id)).size).toBe(sequences.length);
    const names = new Set(sequences.map(({ id }) => id));
    expect(Object.keys(KNOWN_DIFFERENCES).filter((id) => !names.has(id))).toEqual([]);
  });

  const expectedToPass = sequences.filter(({ id }) => KNOWN_DIFFERENCES[id] === undefined);
  test.each(expectedToPass.map(({ id }) => [id]))('%s', (id) => {
    expect(problems.get(id)).toBeUndefined();
  });

  test.each(Object.entries(KNOWN_DIFFERENCES))('known difference: %s (%s)', (id) => {
    expect(problems.get(id), 'this sequence now passes: remove it from KNOWN_DIFFERENCES').toBeDefined();
  });
});
