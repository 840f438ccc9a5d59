import { type ChildProcess, fork } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { type Meta, systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { withDeadline } from '../deadline.ts';
import type { Item, ItemStore, Series } from '../items/item.ts';
import type { ItemLedger } from '../items/item-ledger.ts';
import { type MetaRequest, serveMeta } from '../process/remote-meta.ts';
import type { Target } from '../stores/connect.ts';
import type { Answer, Command, Commands } from './item-child.ts';

/** The storage of one check, which child processes and this process open in turn. */
export interface Site {
  readonly series: Series;
  readonly module: string;
  readonly target: Target;
  readonly meta: Meta;
  readonly ledger: ItemLedger;
  /** Opens the storage in this process, and closes it at the next call or when the check ends. */
  open(): Promise<ItemStore>;
}

const CHILD = new URL(import.meta.url.endsWith('.ts') ? './item-child.ts' : './item-child.js', import.meta.url);
const COMMAND_TIMEOUT_MS = 60_000;
const EXIT_TIMEOUT_MS = 5000;

/** Opens the site in a child process, which is killed with -9 after `use`. `wrapper` is a command that runs Node. */
export async function withProcess<T>(
  site: Site,
  use: (child: ItemProcess) => Promise<T>,
  wrapper: readonly string[] = [],
): Promise<T> {
  await mkdir(site.target.dir, { recursive: true });
  const child = new ItemProcess(site, wrapper);
  try {
    child.pid = await child.call('pid');
    await child.open();
    return await use(child);
  } finally {
    await child.kill();
  }
}

/** Opens the site after its process was killed, and compares it with the ledger. */
export async function verifySite(site: Site, when: string): Promise<ItemStore> {
  const store = await site.open().catch((cause: unknown) => {
    throw new Error(`open() failed ${when}`, { cause });
  });
  await site.ledger.verify(store, when);
  return store;
}

export class ItemProcess {
  /** Of Node, also under a wrapper. */
  pid: number | undefined;
  hasEnded = false;
  readonly #site: Site;
  readonly #process: ChildProcess;
  readonly #ended: Promise<Error>;
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  #items = 0;

  constructor(site: Site, wrapper: readonly string[]) {
    this.#site = site;
    const [execPath = process.execPath, ...execArgv] = [...wrapper, process.execPath];
    this.#process = fork(CHILD, [], {
      execPath,
      execArgv,
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      serialization: 'advanced',
      env: { ...process.env, UV_USE_IO_URING: '0' },
    });
    let stderr = '';
    this.#process.stderr?.on('data', (text: Buffer) => {
      stderr = `${stderr}${text}`.slice(-2000);
    });
    this.#ended = new Promise<Error>((resolve) => {
      this.#process.on('error', resolve);
      this.#process.once('exit', (code, signal) =>
        resolve(new Error(`the process ended with ${signal ?? code}: ${stderr}`)),
      );
    }).finally(() => {
      this.hasEnded = true;
    });
    this.#process.on('message', async (message: Answer | MetaRequest) => {
      if ('request' in message) this.#process.send(await serveMeta(site.meta, message), () => {});
      else this.#waiting.get(message.id)?.(message);
    });
  }

  open(): Promise<void> {
    return this.call('open', this.#site.module, this.#site.target);
  }

  newItem(parts: number, partBytes: number): Promise<Item> {
    return this.call('fit', { name: `item-${this.pid}-${this.#items++}`, parts, partBytes });
  }

  write(item: Item, version: number): Promise<void> {
    return this.call('write', item, version);
  }

  read(item: Item): Promise<number> {
    return this.call('read', item);
  }

  async call<Name extends keyof Commands>(
    name: Name,
    ...args: Parameters<Commands[Name]>
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    const command: Command = { id: this.#waiting.size, name, args };
    const answered = new Promise<Answer>((resolve) => this.#waiting.set(command.id, resolve));
    this.#process.send(command, () => {}); // a failed send shows as an ended process
    const late = (ms: number): string => `${name} did not end within ${ms} ms`;
    const answer = await withDeadline(Promise.race([answered, this.#ended]), COMMAND_TIMEOUT_MS, late);
    if (answer instanceof Error) throw answer;
    if ('error' in answer) throw new Error(answer.error);
    return answer.value as Awaited<ReturnType<Commands[Name]>>; // the child ran that command
  }

  async kill(): Promise<void> {
    if (this.pid !== undefined && this.pid !== this.#process.pid && this.#process.connected) {
      try {
        process.kill(this.pid, 'SIGKILL');
      } catch {
        // it has just ended
      }
      // the wrapper finishes its output
      await settlesWithin(systemClock, EXIT_TIMEOUT_MS, this.#ended);
    }
    this.#process.kill('SIGKILL');
    await this.#ended;
    this.#process.stderr?.destroy();
  }
}
