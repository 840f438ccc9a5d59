import { settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import type { TableContext } from './context.ts';
import { OpenTable } from './open-table.ts';
import { keyOf, type TableHead } from './table-row.ts';

const TIMEOUT_MS = 3000;
const POLL_INTERVAL_MS = 50;

/** Closes the folder of a deleted topic's table before a new topic takes its name. */
export class NameReuse {
  readonly #context: TableContext;
  /** By table id, since many clients may create a topic at once. */
  readonly #closing = new Map<string, Promise<unknown>>();

  constructor(context: TableContext) {
    this.#context = context;
  }

  /** Never rejects. After a failure, the table's writer retries and raises a warning. */
  async prepare(name: string): Promise<void> {
    const heads = [...this.#context.rows.headsByTopic(name)];
    await Promise.all(heads.map((head) => this.#closing.get(head.id) ?? this.#start(head)));
  }

  #start(head: TableHead): Promise<unknown> {
    const { clock, logger } = this.#context;
    const closing = settlesWithin(clock, TIMEOUT_MS, head.isDropping ? this.#waitForDrop(head) : this.#close(head))
      .catch((err: unknown) => logger.warn({ topic: head.topic, err }, "a kept table's folder cannot be closed yet"))
      .finally(() => this.#closing.delete(head.id));
    this.#closing.set(head.id, closing);
    return closing;
  }

  /** The writer deletes the metadata first, so even a large table stops answering within the timeout. */
  async #waitForDrop({ id }: TableHead): Promise<void> {
    const { rows, clock, signal } = this.#context;
    const until = clock.monotonic() + TIMEOUT_MS;
    while (rows.headById(id) !== undefined && !signal.aborted && clock.monotonic() < until)
      await sleep(this.#context, POLL_INTERVAL_MS);
  }

  async #close(head: TableHead): Promise<void> {
    const { storage, rows } = this.#context;
    // this node may not have learned of the topic yet
    if (!(await storage.isDeleted(head.topicId))) return;
    await rows.update(keyOf(head), (row) => (row.isSuperseded ? undefined : { ...row, isSuperseded: true }));
    const stored = await rows.read(keyOf(head));
    if (stored?.row.id !== head.id) return;
    if (stored.row.isDropping) await this.#waitForDrop(head);
    else await (await OpenTable.open(this.#context, stored)).reconcile();
  }
}
