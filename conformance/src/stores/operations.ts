import type { EngineTrial } from '../check.ts';
import type { CallFault } from '../faults-net/error-replies.ts';
import { contentOf, describeVersion, type Item, METHODS, MISSING, type Series } from '../items/item.ts';
import { ItemLedger } from '../items/item-ledger.ts';
import { binary, callForEach, OVER_ONE_PAGE, shown } from './calls.ts';
import type { Client } from './client.ts';
import { KeyValueClient } from './key-value-client.ts';
import { ObjectClient } from './object-client.ts';

/** Describes a wrong result, if there was one. */
type Finding = Promise<string | undefined>;

/** One use of a store's method, which is repeated under many faults. */
export interface Operation {
  prepare?(): Promise<unknown>;
  call(when: string): Finding;
  /** Runs once the fault is over. */
  verify(): Finding;
  /** Selects the faults of an expensive operation. */
  wants?(fault: CallFault, requests: number): boolean;
}

/** Clients split larger objects into several requests. */
const MULTIPART_BYTES = 17 * 1024 * 1024;
const BLOCKS_BYTES = 9 * 1024 * 1024;

/** @param withPages adds a listing of several pages */
export function operationsOf(store: Client, series: Series, trial: EngineTrial, withPages: boolean): Operation[] {
  const methods = METHODS[series];
  const ledger = new ItemLedger(methods);
  const itemOf = (name: string, parts = 3, partBytes = 500): Item => store.fit({ name, parts, partBytes });
  const writing = (item: Item, version?: number): Operation => ({
    call: (when) => ledger.write(store, item, when, version).then(() => undefined),
    verify: () => ledger.verify(store, 'afterwards', [item]).then(() => undefined),
  });
  const readingOf = (item: Item): Operation =>
    reading(
      () => store.write(item, 1),
      async () => {
        const found = await store.read(item);
        return found === 1 ? undefined : `${methods.read} returned ${describeVersion(found)}`;
      },
    );
  const deleted = itemOf('deleted');
  const operations: Operation[] = [
    writing({ ...itemOf('written'), isMixed: true }),
    readingOf(itemOf('read')),
    { ...writing(deleted, MISSING), prepare: () => ledger.write(store, deleted) },
  ];
  if (store instanceof KeyValueClient) {
    operations.push(getting(store));
    if (store.canClear) operations.push(clearing(store, itemOf('cleared')));
    if (trial.definition.capabilities.placement === 'cluster') operations.push(swapping(store));
    const [written, read] = [itemOf('many-written', OVER_ONE_PAGE, 20), itemOf('many-read', 1000, 20)];
    operations.push({ ...writing(written), wants: fewFaults }, { ...readingOf(read), wants: fewFaults });
  }
  if (store instanceof ObjectClient) {
    operations.push(gettingRange(store, itemOf('ranged')), listing(store, 5));
    if (withPages) operations.push(listing(store, OVER_ONE_PAGE));
    operations.push(
      { ...writing(itemOf('large', 1, MULTIPART_BYTES)), wants: transferFaults },
      { ...readingOf(itemOf('large-read', 1, BLOCKS_BYTES)), wants: transferFaults },
    );
  }
  return operations;
}

/** The small operations have covered each status, and calls of one request. */
function fewFaults({ fault: { http = 500 } }: CallFault, requests: number): boolean {
  return requests > 1 && (http === 500 || http === 'truncate');
}

/** Large transfers often have their own retries, even in one request. */
function transferFaults({ nth, fault: { http = 500 } }: CallFault, requests: number): boolean {
  return (nth === 2 || nth === requests) && (http === 500 || http === 'truncate');
}

function reading(write: () => Promise<unknown>, call: () => Finding): Operation {
  let isWritten = false;
  return {
    async prepare() {
      if (!isWritten) await write();
      isWritten = true;
    },
    call,
    verify: () => call().then((wrong) => wrong && `${wrong} after an earlier call had failed`),
  };
}

function wrongBytes(found: Uint8Array | undefined, expected: Buffer): string | undefined {
  return found && expected.equals(found) ? undefined : `get() returned ${shown(found)} instead of ${shown(expected)}`;
}

function getting(store: KeyValueClient): Operation {
  return reading(
    () => store.batch([['value', binary(500)]]),
    async () => wrongBytes(await store.get('value'), binary(500)),
  );
}

function clearing(store: KeyValueClient, item: Item): Operation {
  let isCleared = false;
  return {
    prepare: () => store.write(item, 1),
    async call() {
      isCleared = false;
      await store.clear(`${item.name}/`, `${item.name}0`);
      isCleared = true;
      return undefined;
    },
    verify: async () =>
      (await store.read(item)) !== MISSING && isCleared ? 'clear() resolved but left keys' : undefined,
  };
}

/** A batch whose condition holds. */
function swapping(store: KeyValueClient): Operation {
  let swaps = 0;
  let isApplied = false;
  return {
    prepare: () => store.batch([[`owner-${++swaps}`, binary(1)]]),
    async call() {
      isApplied = false;
      isApplied = await store.batch([[`owner-${swaps}`, binary(2)]], [`owner-${swaps}`, binary(1)]);
      return isApplied ? undefined : 'batch() returned false although its condition held,';
    },
    verify: async () =>
      (await store.get(`owner-${swaps}`))?.length !== 2 && isApplied
        ? 'batch() with a condition resolved but changed nothing'
        : undefined,
  };
}

function gettingRange(store: ObjectClient, item: Item): Operation {
  return reading(
    () => store.write(item, 1),
    async () => wrongBytes(await store.get(item.name, 7, 20), contentOf(item, 1).subarray(7, 27)),
  );
}

function listing(store: ObjectClient, count: number): Operation {
  const keys = Array.from({ length: count }, (_, i) => `list-${count}/${i}`);
  const list = async (): Finding => {
    const entries = await store.list(`list-${count}/`);
    const found = new Set(entries.map(({ key }) => key));
    if (!keys.every((key) => found.has(key))) return `list() ended after ${found.size} of ${count} objects`;
    return entries.every(({ size }) => size === 1) ? undefined : 'list() yielded a wrong size';
  };
  return {
    ...reading(() => callForEach(keys, (key) => store.put(key, binary(1))), list),
    wants: (fault, requests) =>
      count < OVER_ONE_PAGE || ([2, requests].includes(fault.nth) && (requests < 50 || fewFaults(fault, requests))),
  };
}
