import assert from 'node:assert/strict';
import type { SegmentWriter, StorageEngine } from '@robustmq/core';
import { batch, bodyOf, logOf, readAll } from '../batches.ts';
import type { EngineTrial } from '../check.ts';
import { BYPASSES_CTX_FS, NotTested } from '../check.ts';
import { assertReads, chunks, ingestOptions, open } from '../checks/segments.ts';
import { assertHolds } from '../expect.ts';
import { pause } from '../resources.ts';
import { environmentFor } from './every-step.ts';
import type { FaultEnvironment } from './fault-environment.ts';
import { withTimeout } from './ledger.ts';

const LATE_BY_MS = 10;
/** How long to wait after an I/O step is blocked. A call that does not wait for that step settles within this time. */
const SETTLES_WITHIN_MS = 60;
const HOLD_TIMEOUT_MS = 2000;

/**
 * Delays one in `every` I/O steps. Nothing fails, so all calls must succeed in order and with the correct visibility.
 */
export async function delaySteps(trial: EngineTrial, every: number): Promise<void> {
  const environment = environmentFor(trial, every);
  try {
    const engine = await withTimeout('open', environment.open());
    const late = environment.arm(1, { how: 'late', every, forMs: LATE_BY_MS });
    const writers = await Promise.all(
      ['a', 'b', 'c'].map((name) =>
        withTimeout('create', open(engine, { id: `${environment.prefix}${name}`, base: 5 })),
      ),
    );
    const bodies = await Promise.all(writers.map((writer, i) => appendAndVerify(writer, `${i}`)));
    const sealed = await Promise.all(writers.map((writer) => withTimeout('seal', writer.seal())));
    assert.deepEqual(
      sealed.map(({ end }) => end),
      bodies.map(({ length }) => 5 + length),
    );
    await withTimeout('ingest', ingest(engine, `${environment.prefix}in`));
    if (late() === 0) throw new NotTested(BYPASSES_CTX_FS);
    await withTimeout('close', engine.close());
    environment.heal();
    const again = await withTimeout('open', environment.reopen(false));
    for (const [i, name] of ['a', 'b', 'c'].entries()) {
      await assertReads(again, `${environment.prefix}${name}`, bodies[i] ?? [], 5);
    }
    await withTimeout('close', again.close());
  } finally {
    await environment.dispose();
  }
}

/** Appends in bursts and verifies the log each time an append settles. */
async function appendAndVerify(writer: SegmentWriter, tag: string): Promise<Buffer[]> {
  const bodies: Buffer[] = [];
  const settled: number[] = [];
  for (let round = 0; round < 3; round++) {
    const base = 5 + bodies.length;
    const made = [0, 1, 2].map((i) => batch({ base: base + i, tag: `${tag}-${base + i}`, valueBytes: 200 }));
    bodies.push(...made.map(bodyOf));
    const verify = async (at: number, next: number): Promise<void> => {
      settled.push(at);
      const { committed } = writer.offsets();
      assert.equal(next, at + 1);
      assert.ok(committed >= next, `the append at ${at} has settled, and committed is ${committed}`);
      const found = await readAll(logOf(writer));
      // more may have been committed during the read
      assert.ok(found.length >= committed - 5, `${found.length} batches were read, but committed is ${committed}`);
      assertHolds(found, 5, bodies.slice(0, found.length));
    };
    await Promise.all(
      made.map(async (bytes, i) => {
        const at = base + i;
        const { next } = await withTimeout('append', writer.append([bytes], { base: at }));
        await verify(at, next);
      }),
    );
  }
  assert.deepEqual(
    settled,
    [...settled].sort((one, other) => one - other),
    'appends must settle in call order',
  );
  return bodies;
}

/**
 * Holds every I/O step that makes data durable. No call that requires durability may settle until the step is released,
 * and all must settle afterwards. Calls that do no such I/O are not checked.
 */
export async function holdDurableSteps(trial: EngineTrial): Promise<void> {
  const environment = environmentFor(trial, 0);
  try {
    const engine = await withTimeout('open', environment.open());
    const id = (name: string): string => `${environment.prefix}${name}`;
    const [one, two] = [await open(engine, { id: id('one') }), await open(engine, { id: id('two') })];
    const first = batch({ base: 0 });
    await withTimeout('append', one.append([first], { base: 0 }));
    await withTimeout('append', two.append([first], { base: 0 }));
    const held = [
      await assertWaitsForSync(
        environment,
        'an append',
        async () => {
          await one.append([batch({ base: 1 })], { base: 1 });
        },
        () => assert.equal(one.offsets().committed, 1, 'an append is committed before it is durable'),
      ),
      await assertGroupWaitsForSync(environment, one),
      await assertWaitsForSync(environment, 'create', () => open(engine, { id: id('three') })),
      await assertWaitsForSync(environment, 'ingest', () => ingest(engine, id('in'))),
      await assertWaitsForSync(environment, 'seal', () => one.seal()),
      await assertWaitsForSync(environment, 'recover', () => engine.recover(id('two'), { epoch: 2 })),
    ];
    await withTimeout('close', engine.close());
    if (!held.includes(true)) throw new NotTested(BYPASSES_CTX_FS);
  } finally {
    environment.heal();
    await environment.dispose();
  }
}

/** @returns false if the call made no step that can be held */
async function assertWaitsForSync(
  environment: FaultEnvironment,
  what: string,
  call: () => Promise<unknown>,
  verify: () => void = () => {},
): Promise<boolean> {
  const before = environment.steps();
  const hits = environment.arm(1, { how: 'held', of: ['durable'], every: 1 });
  let settled = false;
  const calling = call().finally(() => {
    settled = true;
  });
  calling.catch(() => {});
  for (let waited = 0; hits() === 0 && !settled && waited < HOLD_TIMEOUT_MS; waited += 5) await pause(5);
  if (!settled) await pause(SETTLES_WITHIN_MS);
  const early = settled && environment.steps() > before;
  if (!settled) verify();
  environment.heal();
  await withTimeout(what, calling);
  assert.ok(!early, `${what} settled though no sync or synchronous write had completed`);
  return hits() > 0;
}

/**
 * Appends that arrive during a sync share the next one. This function blocks that second sync too, with as many appends
 * waiting as under real load, because an engine may sync small groups but miss large ones.
 * @returns false if the first append did no I/O that can be blocked
 */
async function assertGroupWaitsForSync(environment: FaultEnvironment, writer: SegmentWriter): Promise<boolean> {
  const { end } = writer.offsets();
  const first = environment.arm(1, { how: 'held', of: ['durable'], every: 1 });
  let settled = 0;
  const append = async (base: number): Promise<void> => {
    await writer.append([batch({ base })], { base });
    settled++;
  };
  const ahead = append(end);
  ahead.catch(() => {});
  const waitFor = async (hits: () => number, before: number): Promise<void> => {
    for (let waited = 0; hits() === 0 && settled <= before && waited < HOLD_TIMEOUT_MS; waited += 5) await pause(5);
  };
  await waitFor(first, 0);
  // arming again resets the count
  const wasHeld = first() > 0;
  environment.heal();
  const second = environment.arm(1, { how: 'held', of: ['durable'], every: 1 });
  // append after arming, so that no engine thread can sync them while nothing is held
  const concurrent = Promise.all(Array.from({ length: CONCURRENT_APPENDS }, (_, i) => append(end + 1 + i)));
  concurrent.catch(() => {});
  // the first append may settle now, but none after it
  await waitFor(second, 1);
  await pause(SETTLES_WITHIN_MS);
  const early = wasHeld ? settled - 1 : 0;
  environment.heal();
  await withTimeout('appends', Promise.all([ahead, concurrent]));
  assert.ok(
    early <= 0,
    `${early} of ${CONCURRENT_APPENDS} concurrent appends settled before a sync covering them had completed`,
  );
  return wasHeld;
}

/** Enough to form a larger commit group than any other check does. */
const CONCURRENT_APPENDS = 256;

function ingest(engine: StorageEngine, id: string): Promise<unknown> {
  const made = [0, 1, 2].map((base) => batch({ base, valueBytes: 300 }));
  return engine.ingest(id, ingestOptions(3), chunks(...made));
}
