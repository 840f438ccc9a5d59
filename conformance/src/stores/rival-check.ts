import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { type FaultedCalls, interruptions } from '../faults-net/error-replies.ts';
import { DAMAGED, describeVersion, type Item, METHODS, MISSING, type Series } from '../items/item.ts';
import { succeeds } from '../items/item-ledger.ts';
import { binary, eventually } from './calls.ts';
import type { Client } from './client.ts';
import { KeyValueClient, type Write } from './key-value-client.ts';
import { ObjectClient } from './object-client.ts';

/** The rival may be waiting for a lock that the interrupted call holds. */
const RIVAL_WAIT_MS = 200;
/** Long enough for a client that reconnects by itself. */
const RECONNECT_MS = 300;
const [OLD, RIVAL, OWN, STALE] = [1, 2, 3, 4];

/** A call, and another node's write to the same item. */
interface Contest {
  prepare?(): Promise<unknown>;
  call(): Promise<unknown>;
  rival(): Promise<unknown>;
  /** @param result `undefined` if the call threw */
  verify(result: unknown, hasRivalWritten: boolean, when: string): Promise<void>;
}

interface Setup {
  readonly store: Client;
  readonly rival: Client;
  readonly series: Series;
  readonly calls: FaultedCalls;
  /** How long a late request or reply is held back, unless its call ends earlier. */
  readonly lateMs: number;
}

/** Pauses a read and a write at each request and reply, lets a rival write, and then injects each network fault. */
export async function contestCalls(setup: Setup): Promise<void> {
  const { store, rival, series, calls, lateMs } = setup;
  const neighbor = store.fit({ name: 'neighbor', parts: 1, partBytes: 500 });
  await store.write(neighbor, OLD);
  let count = 0;
  for (const { contestOf, withLate } of contestsOf(setup)) {
    const prepare = async (): Promise<Contest> => {
      // a new item each time, because a call that threw may still take effect
      const item = { ...neighbor, name: `contested-${count++}` };
      const contest = contestOf(item);
      await rival.write(item, OLD);
      await contest.prepare?.();
      await store.read(neighbor); // reconnects, so that a handshake does not count as a request of the call
      return contest;
    };
    const requests = await calls.withoutFault(async () => calls.countRequests((await prepare()).call));
    for (const { pauseAt, late, breaksOthers, ...fault } of interruptions(requests)) {
      if (late && !withLate.includes(late)) continue;
      const { when } = fault;
      const stuck = `the store did not work again after a call failed ${when}`;
      const contest = await eventually(stuck, prepare);
      let call: Promise<unknown> = Promise.resolve();
      let paused: Promise<void> | undefined;
      let rivalWrite: Promise<boolean> | undefined;
      let nextRead: Promise<number | undefined> | undefined;
      const pause = async (breakOthers?: () => void): Promise<void> => {
        rivalWrite = late === 'request' ? Promise.resolve(false) : succeeds(contest.rival());
        await settlesWithin(systemClock, RIVAL_WAIT_MS, rivalWrite);
        if (breaksOthers) {
          breakOthers?.();
          await setTimeout(RECONNECT_MS);
        }
        if (late && store instanceof ObjectClient) store.abortLastCall();
        if (late) await settlesWithin(systemClock, lateMs, succeeds(call));
        nextRead = store
          .read(neighbor)
          .catch((error) => (error instanceof assert.AssertionError ? DAMAGED : undefined));
      };
      const interrupted = {
        ...fault,
        fault: { ...fault.fault, [pauseAt]: (breakOthers?: () => void) => (paused = pause(breakOthers)) },
      };
      const result = await calls.run(interrupted, async () => {
        call = contest.call();
        await succeeds(call);
        await paused; // the end of this function releases the reply
        return await call;
      });
      const hasRivalWritten = (await rivalWrite) === true;
      for (const found of [(await nextRead) ?? OLD, await eventually(stuck, () => store.read(neighbor))])
        assert.ok(found === OLD, `${METHODS[series].read} returned the reply to another call, or no data, ${when}`);
      await eventually(stuck, () => contest.verify(result, hasRivalWritten, when));
    }
  }
}

/** A late request or reply takes seconds, so each method gets only those that can mislead it. */
function contestsOf({
  store,
  rival,
  series,
}: Setup): { contestOf(item: Item): Contest; withLate: readonly ('request' | 'reply')[] }[] {
  const read = (item: Item): Contest =>
    reading(
      METHODS[series].read,
      () => store.read(item),
      (version) => rival.write(item, version),
    );
  if (!(store instanceof KeyValueClient && rival instanceof KeyValueClient))
    return [
      { contestOf: (item) => putting(store, rival, item), withLate: ['request', 'reply'] },
      { contestOf: read, withLate: ['reply'] },
    ];
  const get = ({ name }: Item): Contest =>
    reading(
      'get()',
      async () => (await store.get(`${name}-value`))?.length ?? MISSING,
      (version) => rival.batch([[`${name}-value`, binary(version)]]),
    );
  return [
    { contestOf: (item) => takeover(store, rival, item, binary(OLD)), withLate: ['request', 'reply'] },
    { contestOf: (item) => takeover(store, rival, item, undefined), withLate: [] },
    { contestOf: read, withLate: ['reply'] },
    { contestOf: get, withLate: ['request'] },
  ];
}

/** An object has no condition, so either put may come last. */
function putting(store: Client, rival: Client, item: Item): Contest {
  return {
    call: () => store.write(item, OWN).then(() => true),
    rival: () => rival.write(item, RIVAL),
    async verify(result, hasRivalWritten, when) {
      const found = await rival.read(item);
      const isValid = found === OLD ? result === undefined && !hasRivalWritten : found > OLD;
      assert.ok(isValid, `put() left ${describeVersion(found)}, which neither node wrote last, ${when}`);
    },
  };
}

/** As in the library, the new owner writes without a condition. Whichever batch comes first, its row must remain. */
function takeover(store: KeyValueClient, rival: KeyValueClient, { name }: Item, before: Buffer | undefined): Contest {
  const [owner, row, mark] = [`${name}-owner`, `${name}-row`, `${name}-mark`];
  const put = (key: string, version: number): Write => [key, binary(version)];
  return {
    prepare: () => rival.batch([[owner, before]]),
    call: () => store.batch([put(owner, OWN), put(row, OWN), put(mark, OWN)], [owner, before]),
    rival: () => rival.batch([put(owner, RIVAL), put(row, RIVAL)]),
    async verify(result, hasRivalWritten, when) {
      assert.ok(
        !hasRivalWritten || (await rival.get(row))?.length === RIVAL,
        `batch() overwrote the data of a new owner although its condition no longer held, ${when}. The client must not resend a request, or continue a transaction, on a new connection; in ioredis, set autoResendUnfulfilledCommands and enableOfflineQueue to false`,
      );
      const isSeen = (await store.get(mark)) !== undefined;
      const isApplied = (await rival.get(mark)) !== undefined;
      assert.ok(
        isApplied || !isSeen,
        `get() returned data that another node cannot read, ${when}. Close a connection whose transaction has failed`,
      );
      assert.ok(
        result !== !isApplied,
        `batch() ${isApplied ? 'returned false but changed a key' : 'resolved but changed nothing'} ${when}; it must throw if it does not know the outcome`,
      );
    },
  };
}

function reading(method: string, read: () => Promise<number>, write: (version: number) => Promise<unknown>): Contest {
  return {
    // gives a client that falls back on its cache something outdated to return
    async prepare() {
      await write(STALE);
      await read();
      await write(OLD);
    },
    call: read,
    rival: () => write(RIVAL),
    async verify(result = OLD, hasRivalWritten, when) {
      assert.ok(result !== STALE, `${method} returned data that was replaced before the call, ${when}; it must throw`);
      assert.ok(result === OLD || result === RIVAL, `${method} returned ${describeVersion(Number(result))} ${when}`);
      assert.ok(!hasRivalWritten || (await read()) === RIVAL, `${method} kept returning old data ${when}`);
    },
  };
}
