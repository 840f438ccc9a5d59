/** Holds a store or an engine for its parent, which limits, traces and kills this process. */
import { openSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { type EngineDefinition, openInstance } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { type Item, type ItemStore, MISSING, sizeOf } from '../items/item.ts';
import { segmentItems } from '../items/segment-items.ts';
import { type MetaReply, RemoteMeta } from '../process/remote-meta.ts';
import { connect, contextOf, type Target } from '../stores/connect.ts';
import { declaredStore } from '../stores/ports.ts';
import { MARK_PREFIX } from './system-calls.ts';

export interface Commands {
  pid(): number;
  open(module: string, target: Target): Promise<void>;
  fit(item: Item): Item;
  write(item: Item, version: number): Promise<void>;
  read(item: Item): Promise<number>;
  has(item: Item): Promise<boolean>;
  /** Kills this process as soon as the start of the item can be read. */
  dieOnSight(item: Item): Promise<void>;
  /** Lets the kernel kill this process when a write exceeds the file size limit. */
  dieAtLimit(): void;
  close(): Promise<void>;
}

export interface Command {
  readonly id: number;
  readonly name: keyof Commands;
  readonly args: readonly unknown[];
}

export type Answer = { readonly id: number } & ({ readonly value: unknown } | { readonly error: string });

const meta = new RemoteMeta((message) => process.send?.(message));
let store: ItemStore;

const commands: Commands = {
  pid: () => process.pid,
  async open(module, target) {
    const definition: EngineDefinition = (await import(module)).default;
    store =
      declaredStore(definition) === undefined
        ? segmentItems(await openInstance(definition, { ...contextOf(target), meta }), definition.capabilities.append)
        : await connect(definition, target);
  },
  fit: (item) => store.fit(item),
  async write(item, version) {
    mark('begin');
    try {
      await store.write(item, version);
    } catch (error) {
      mark('failed');
      throw error;
    }
    mark(String(version === MISSING ? 0 : sizeOf(item)));
  },
  read: (item) => store.read(item),
  has: (item) => store.has(item),
  async dieOnSight(item) {
    while (!(await store.has(item))) await setImmediate();
    process.kill(process.pid, 'SIGKILL');
  },
  dieAtLimit() {
    // Node ignores this signal, but removing its last listener restores the default action
    process.on('SIGXFSZ', () => {}).removeAllListeners('SIGXFSZ');
  },
  close: () => store.close(),
};

process.once('disconnect', () => process.kill(process.pid, 'SIGKILL'));
// some libraries reject further promises of their own after a failed write; only the call's result is judged here
process.on('unhandledRejection', () => {});
process.on('message', async (message: Command | MetaReply) => {
  if ('request' in message) return meta.heard(message);
  const { id, name, args } = message;
  try {
    const value: unknown = await Reflect.apply(commands[name], commands, args);
    process.send?.({ id, value });
  } catch (error) {
    process.send?.({ id, error: errorMessage(error) });
  }
});

function mark(text: string): void {
  try {
    openSync(MARK_PREFIX + text, 'r');
  } catch {
    // it always fails, and only has to appear in the trace
  }
}
