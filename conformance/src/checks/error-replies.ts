import assert from 'node:assert/strict';
import { systemClock } from '@robustmq/core';
import { type Check, durable, type EngineTrial, NotClaimed, NotTested } from '../check.ts';
import { withDeadline } from '../deadline.ts';
import { shuffled } from '../faults/shuffled.ts';
import {
  type CallFault,
  errorReplies,
  FaultedCalls,
  linkOf,
  NO_TRAFFIC,
  NOT_HTTP,
} from '../faults-net/error-replies.ts';
import { describeVersion, type Item, METHODS, MISSING } from '../items/item.ts';
import { ItemLedger } from '../items/item-ledger.ts';
import { segmentItems } from '../items/segment-items.ts';
import { eventually } from '../stores/calls.ts';
import { declaredStore } from '../stores/ports.ts';

/** Multiplied by the effort. */
const TIME_BUDGET_MS = 15_000;
const HANG_MS = 90_000;
/** The versions that `segmentItems` appends and ingests. */
const [APPENDED, INGESTED] = [1, 3];

export const errorReplyChecks: readonly Check[] = [
  {
    id: 'SHARD-313',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise: 'never take an HTTP error or a truncated reply for success, for data or for a missing segment',
    why: 'Most HTTP clients do not throw for a status such as 503, so code that only catches exceptions acknowledges writes that the service refused.',
    timeoutMs: 300_000,
    isLong: true,
    claimed: durable,
    run: answerWithErrors,
  },
];

/** Runs the call under test. @returns `undefined` if it failed */
type Attempt = <T>(call: () => Promise<T>) => Promise<T | undefined>;
type Scenario = (item: Item, attempt: Attempt, when: string) => Promise<unknown>;

async function answerWithErrors(trial: EngineTrial): Promise<void> {
  const { definition, harness, random, effort } = trial;
  if (declaredStore(definition) !== undefined) throw new NotClaimed('the checks of its store cover this');
  const calls = new FaultedCalls(linkOf(trial));
  const ledger = new ItemLedger(METHODS.SHARD);
  const instance = {
    get engine() {
      return harness.engine;
    },
    close: async () => {},
  };
  const store = segmentItems(instance, definition.capabilities.append);
  const restart = (): Promise<void> => harness.reopen({ crash: harness.canCrash });
  const reading =
    (version: number, failsOpen: boolean): Scenario =>
    async (item, attempt, when) => {
      await ledger.write(store, item, `before a read that failed ${when}`, version);
      if (!failsOpen) await restart();
      else if (!(await attempt(() => restart().then(() => true)))) return;
      const look = async (): Promise<number> => ((await store.has(item)) ? await store.read(item) : MISSING);
      const found = (await (failsOpen ? look().catch(() => undefined) : attempt(look))) ?? version;
      const methods = failsOpen ? 'open()' : 'list(), recover() or read()';
      assert.ok(found === version, `${methods} found ${describeVersion(found)} ${when}; it must throw`);
    };
  const scenarios: Scenario[] = [
    (item, attempt, when) => attempt(() => ledger.write(store, item, when, APPENDED)),
    (item, attempt, when) => attempt(() => ledger.write(store, item, when, INGESTED)),
    (item, attempt, when) =>
      ledger.write(store, item).then(() => attempt(() => ledger.write(store, item, when, MISSING))),
    reading(APPENDED, false),
    reading(INGESTED, false),
    reading(APPENDED, true),
  ];
  let runs = 0;
  const run = async (scenario: Scenario, attempt: Attempt, when: string): Promise<void> => {
    const item = { name: `item-${runs++}`, parts: 2, partBytes: 2000 };
    await withDeadline(scenario(item, attempt, when), HANG_MS, () => `a call never settled ${when}`);
    await eventually(`open() did not work again after a failure ${when}`, restart);
    await ledger.verify(store, 'after a restart', [item]);
    await store.write(item, MISSING);
  };

  const cases: { scenario: Scenario; fault: CallFault; turn: number }[] = [];
  for (const scenario of scenarios) {
    const count: Attempt = async (call) => {
      const faults = shuffled(errorReplies(await calls.countRequests(call)), random);
      cases.push(...faults.map((fault, turn) => ({ scenario, fault, turn })));
      return undefined;
    };
    await run(scenario, count, 'without a fault');
  }
  if (cases.length === 0) throw new NotTested(NO_TRAFFIC);
  const until = systemClock.monotonic() + TIME_BUDGET_MS * effort;
  let tried = 0;
  for (const { scenario, fault, turn } of cases.sort((a, b) => a.turn - b.turn)) {
    if (turn > 1 && (calls.replies === 0 || systemClock.monotonic() > until)) break;
    await run(scenario, (call) => calls.run(fault, call), fault.when);
    tried++;
  }
  if (calls.replies === 0) throw new NotTested(NOT_HTTP);
  trial.note({ errorReplies: { tried, of: cases.length } });
}
