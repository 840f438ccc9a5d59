import { openShardWorld, openWorld, type ShardHarness } from '@robustmq/conformance';
import type { EngineDefinition, SegmentWriter, StorageEngine } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import memory from '@robustmq/engine-memory';
import { expect, test } from 'vitest';
import { ShardModel } from '../../src/model/shard-model.ts';
import { checks } from '../../src/promises.ts';
import { runCheck } from '../../src/run-check.ts';
import { unfencedEngine } from './unfenced-engine.ts';

const correctEngine = memory as EngineDefinition; // opened with a config that matches its schema
const config = { limitBytes: 256 * 1024 * 1024 };
/**
 * A high effort. The search stops at its first failure, and with the usual time limit a busy machine might stop it
 * before it finds one.
 */
const SEARCH_EFFORT = 30;

test.each([
  [
    'truncates an acknowledged append during recovery',
    (engine: StorageEngine) => {
      const recover = engine.recover.bind(engine);
      engine.recover = async (id, options) => {
        const { end } = await recover(id, options);
        return { end: end > 3 ? end - 1 : end };
      };
    },
    /recovered to \d+, acknowledged up to \d+/,
  ],
  [
    'returns the newest batch for a timestamp instead of the first',
    (engine: StorageEngine) =>
      eachWriter(engine, (writer) => {
        const find = writer.offsetForTimestamp.bind(writer);
        writer.offsetForTimestamp = async (time) => {
          const found = await find(time);
          return found === undefined ? undefined : Math.max(found, writer.offsets().committed - 1);
        };
      }),
    /for time \d+, expected offset/,
  ],
  [
    'forgets a deletion',
    (engine: StorageEngine) => {
      const { delete: remove } = engine;
      engine.delete = async (id) => {
        if (!id.endsWith('.1-0')) await remove.call(engine, id);
      };
    },
    /ids in the list|expected SEGMENT_UNKNOWN or SEGMENT_LOST|remaining ids/,
  ],
  [
    'reports an applied append as failed',
    (engine: StorageEngine) =>
      eachWriter(engine, (writer) => {
        const append = writer.append.bind(writer);
        let appends = 0;
        writer.append = async (batches, options) => {
          const appended = await append(batches, options);
          if (++appends % 5 === 0) throw Object.assign(new Error('late'), { errno: -5 });
          return appended;
        };
      }),
    /append \d+ failed: IO_ERROR/,
  ],
] as const)(
  'the model detects an engine that %s, and its seed reproduces the failure',
  async (_, injectBug, message) => {
    const definition: EngineDefinition = {
      ...correctEngine,
      open: async (ctx) => {
        const engine = await correctEngine.open(ctx);
        injectBug(engine);
        return engine;
      },
    };
    const first = await failureOf(definition, 5);
    expect(first).toMatch(message);
    expect(first).toMatch(/\n {2}1\. \w+ \{/);
    const seed = Number(/Again: --seed (\d+)/.exec(first)?.[1]);
    const again = await failureOf(definition, seed);
    expect(sequenceOf(again)).toEqual(sequenceOf(first));
    expect(sequenceOf(first).length).toBeLessThan(10);
  },
);

test('the shard model detects an engine that lets a former owner keep writing', async () => {
  const definition = unfencedEngine();
  const stage = { kind: 'shard', open: () => openShardWorld(definition, { config: {} }) } as const;
  await expect(runCheck(checkOf('shard'), definition, stage, { seed: 3, effort: SEARCH_EFFORT })).rejects.toThrow(
    'SHARD-231 MUST',
  );
});

test('the shard model rolls by size, and the next owner continues on a correct engine', async () => {
  const harness = await openShardWorld(correctEngine, { config });
  const trial = { definition: correctEngine, harness, random: new SeededRandom(1), seed: 1, effort: 1, note: () => {} };
  // `defineProperty` adds `shard`
  const shardTrial = Object.defineProperty(trial, 'shard', { get: () => harness.shard }) as typeof trial & ShardHarness;
  const model = new ShardModel(shardTrial, 't');
  const before = harness.shard;
  const small = {
    do: 'append',
    slot: 0,
    batches: [{ records: 2, size: 100, ms: 1 }],
    wait: false,
    abort: 'no',
  } as const;
  for (const command of [small, { do: 'roll' }, small, { do: 'takeOver' }, small, { do: 'roll' }] as const)
    await model.run(command);
  await model.finish();
  expect(harness.shard).not.toBe(before);
  expect((await harness.shard.segments()).length).toBeGreaterThan(3);
  await harness.dispose();
});

test('model commands are counted for engines and shards', async () => {
  for (const kind of ['engine', 'shard'] as const) {
    const facts: { modelCommands?: number }[] = [];
    const stage =
      kind === 'engine'
        ? { kind, open: () => openWorld(correctEngine, { config }) }
        : { kind, open: () => openShardWorld(correctEngine, { config }) };
    await runCheck(checkOf(kind), correctEngine, stage, { effort: 0.1, onFacts: (fact) => facts.push(fact) });
    expect(facts[0]?.modelCommands).toBeGreaterThan(0);
  }
});

async function failureOf(definition: EngineDefinition, seed: number): Promise<string> {
  const stage = { kind: 'engine', open: () => openWorld(definition, { config }) } as const;
  try {
    await runCheck(checkOf('engine'), definition, stage, { seed, effort: SEARCH_EFFORT });
  } catch (error) {
    return String(error);
  }
  return 'it passed';
}

function sequenceOf(message: string): string[] {
  return message.split('\n').filter((line) => /^ {2}\d+\./.test(line));
}

function checkOf(subject: 'engine' | 'shard'): (typeof checks)[number] {
  const check = checks.find((each) => each.area === 'model' && each.subject === subject);
  if (check === undefined) throw new Error(`there is no model check for ${subject}`);
  return check;
}

function eachWriter(engine: StorageEngine, injectBug: (writer: SegmentWriter) => void): void {
  const create = engine.create.bind(engine);
  engine.create = async (id, options) => {
    const writer = await create(id, options);
    injectBug(writer);
    return writer;
  };
}
