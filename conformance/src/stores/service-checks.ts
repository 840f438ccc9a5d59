import assert from 'node:assert/strict';
import { durable, type EngineTrial, Inconclusive, NO_RESTART, NotClaimed, NotTested } from '../check.ts';
import {
  brokenConnections,
  type CallFault,
  errorReplies,
  FaultedCalls,
  linkOf,
  NO_TRAFFIC,
  NOT_HTTP,
} from '../faults-net/error-replies.ts';
import { isBug } from '../inconclusive.ts';
import { METHODS, MISSING, type Series } from '../items/item.ts';
import { ItemLedger, succeeds } from '../items/item-ledger.ts';
import { eventually, Stuck } from './calls.ts';
import type { Client } from './client.ts';
import { type Operation, operationsOf } from './operations.ts';
import { contestCalls } from './rival-check.ts';
import { type Connections, type StoreCheck, shared } from './store-check.ts';

const COMMON = { area: 'faults', timeoutMs: 600_000, isLong: true } as const;
const RESTART_MS = 60_000;
const MAX_LATE_MS = 5000;

/** Checks of a store behind a network. */
export function serviceChecks(series: Series): StoreCheck<Client>[] {
  const checks: StoreCheck<Client>[] = [
    {
      ...COMMON,
      id: `${series}-014`,
      promise: 'never hide a broken connection, and work again afterwards, if it uses a service',
      why: 'A catch block that takes every error for "not found" turns a short outage into lost data.',
      async run(connections, trial) {
        const { store, calls } = await connectOnLink(connections, trial);
        for (const operation of operationsOf(store, series, trial, false))
          await tryFaults(calls, operation, brokenConnections);
      },
    },
    {
      ...COMMON,
      id: `${series}-015`,
      promise: 'never take an HTTP error or a truncated reply for success, data, a missing key or the end of a listing',
      why: 'Most HTTP clients do not throw for a status such as 503, so a write that the service refused gets acknowledged.',
      async run(connections, trial) {
        const { store, calls } = await connectOnLink(connections, trial);
        let tried = 0;
        for (const operation of operationsOf(store, series, trial, true)) {
          tried += await tryFaults(calls, operation, errorReplies);
          if (calls.replies === 0) throw new NotTested(NOT_HTTP);
        }
        trial.note({ errorReplies: { tried, of: tried } });
      },
    },
    {
      ...COMMON,
      id: `${series}-016`,
      area: 'durability',
      promise: 'keep completed writes and deletes when its service is restarted',
      why: 'A service that is set up as a cache, or that writes to disk once a second, passes every other check.',
      claimed: durable,
      async run(connections, { harness, definition, note }) {
        if (harness.restartService === undefined) {
          const isLocal = harness.link === undefined && definition.capabilities.placement !== 'cluster';
          throw isLocal ? new NotClaimed('it uses no service') : new NotTested(NO_RESTART);
        }
        const ledger = new ItemLedger(METHODS[series]);
        const store = await connections.open();
        for (let i = 0; i < 9; i++) {
          const item = store.fit({ name: `item-${i}`, parts: 3, partBytes: 1000 });
          await ledger.write(store, item);
          if (i % 2 === 1) await ledger.write(store, item, undefined, MISSING);
        }
        await harness.restartService();
        const reconnect = async (): Promise<Client> => {
          await connections.close().catch(() => {}); // their service is gone
          const again = await connections.open();
          await again.readVersions();
          return again;
        };
        const again = await eventually('the service did not answer after its restart', reconnect, RESTART_MS).catch(
          (error: Error) => Promise.reject(error instanceof Stuck ? Inconclusive.from(error) : error),
        );
        await ledger.verify(again, 'after a restart of the service');
        note({ storeRestart: 'shown' });
      },
    },
    {
      ...COMMON,
      id: `${series}-023`,
      promise: `${series === 'KV' ? 'keep the condition of a batch()' : 'keep objects whole'}, and match replies to calls, when another node writes during a network fault or before a late reply`,
      why: 'A client that reconnects and resends has lost its WATCH or transaction, and one that resumes a download joins two objects. A connection that is reused after a timeout delivers the reply to the previous call.',
      claimed: shared,
      async run(connections, trial) {
        const { store, calls } = await connectOnLink(connections, trial);
        const rival = await connections.open(2, await trial.harness.configOnLink?.());
        const { requestTimeoutMs = MAX_LATE_MS } = Object(connections.target().config);
        await contestCalls({ store, rival, series, calls, lateMs: Math.min(requestTimeoutMs, MAX_LATE_MS) });
      },
    },
  ];
  return checks.map((check) => ({
    ...check,
    run: (connections, trial) => check.run(connections, trial).catch((error) => findCulprit(error, connections)),
  }));
}

/** A new connection shows whether a store that keeps failing is stuck itself, or its service is out. */
async function findCulprit(error: unknown, connections: Connections<Client>): Promise<never> {
  if (!(error instanceof Stuck) || isBug(error)) throw error;
  const isServiceUp = await succeeds(connections.open(3).then((fresh) => fresh.readVersions()));
  // the service may have come back just now
  if (isServiceUp && !(await succeeds(error.retry())))
    throw Object.assign(new assert.AssertionError({ message: `${error.message}, although a new connection works` }), {
      cause: error.cause,
    });
  throw Inconclusive.from(error);
}

async function connectOnLink(
  connections: Connections<Client>,
  trial: EngineTrial,
): Promise<{ store: Client; calls: FaultedCalls }> {
  const calls = new FaultedCalls(linkOf(trial));
  const config = await trial.harness.configOnLink?.();
  if (config === undefined) throw new NotTested('the harness cannot connect a store to its link: use openServiceWorld');
  const store = await connections.open(1, config);
  if ((await calls.countRequests(() => store.writeVersion(1))) === 0) throw new NotTested(NO_TRAFFIC);
  return { store, calls };
}

/** @returns the number of faults */
async function tryFaults(
  calls: FaultedCalls,
  operation: Operation,
  faultsOf: (requests: number) => CallFault[],
): Promise<number> {
  const requests = await calls.withoutFault(async () => {
    await operation.prepare?.();
    return await calls.countRequests(async () => {
      const wrong = await operation.call('without a fault');
      assert.ok(wrong === undefined, `${wrong} without a fault`);
    });
  });
  const faults = faultsOf(requests).filter((fault) => operation.wants?.(fault, requests) ?? true);
  for (const fault of faults) {
    const { when } = fault;
    const stuck = `the store did not work again after a call failed ${when}`;
    await eventually(stuck, async () => await operation.prepare?.());
    const wrong = await calls.run(fault, () => operation.call(when));
    assert.ok(wrong === undefined, `${wrong} ${when}; it must throw`);
    const left = await eventually(stuck, () => operation.verify());
    assert.ok(left === undefined, `${left} ${when}`);
  }
  return faults.length;
}
