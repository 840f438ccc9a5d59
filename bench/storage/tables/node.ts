import { readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';

export const MEMORY_MIB = 256;
const POLL_MS = 1000;
const WAIT_MS = 120_000;

/** A node in its own process, with its log and its tables on the local disk. */
export class BenchNode {
  readonly server: ServerProcess;
  readonly #wire: KafkaWire;
  /** Acknowledged records, by topic. */
  readonly #records = new Map<string, number>();

  private constructor(server: ServerProcess, wire: KafkaWire) {
    this.server = server;
    this.#wire = wire;
  }

  static async run<Result>(work: (node: BenchNode) => Promise<Result>): Promise<Result> {
    const data = await mkdtemp(join(tmpdir(), 'robust-bench-'));
    const server = new ServerProcess({ data, sets: [`tables.memoryBytes=${MEMORY_MIB}MiB`] });
    try {
      await server.ready();
      const wire = await KafkaWire.open(server.ports.kafka);
      return await work(new BenchNode(server, wire)).finally(() => wire.close());
    } finally {
      await server.kill();
      await rm(data, { recursive: true });
    }
  }

  /** Resident memory. */
  get peakMib(): number {
    return Math.round(
      Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${this.server.pid}/status`, 'latin1'))?.[1]) / 1024,
    );
  }

  async totalsOf(topic: string): Promise<{ rows: number; files: number }> {
    return (await this.#admin('GET', 'tables')).tables.find((table) => table.topic === topic) ?? { rows: 0, files: 0 };
  }

  async createTopic(name: string, settings: object = {}): Promise<void> {
    await this.#admin('POST', 'topics', { name, settings });
  }

  async enableTable(topic: string, everySeconds: number): Promise<void> {
    await this.#admin('PATCH', `topics/${topic}`, { settings: { table: { every: `${everySeconds}s` } } });
  }

  /** @returns the number of records in the topic */
  async produce(topic: string, batch: Uint8Array, records: number): Promise<number> {
    const { error } = await this.#wire.produce(topic, 0, batch);
    if (error !== 0) throw new Error(`Produce failed with ${error}`);
    const total = (this.#records.get(topic) ?? 0) + records;
    this.#records.set(topic, total);
    return total;
  }

  /** Reads a topic once, as a table does. */
  async consume(topic: string, batches: number, records: number): Promise<void> {
    for (let at = 0; at < batches; at++) {
      const { error } = await this.#wire.fetch(topic, 0, at * records, 1);
      if (error !== 0) throw new Error(`Fetch failed with ${error}`);
    }
  }

  /** Polls the tables' row counts until `isDone` accepts them. */
  async pollRows(isDone: (rows: ReadonlyMap<string, number>) => boolean): Promise<void> {
    for (const until = performance.now() + WAIT_MS; performance.now() < until; await sleep(POLL_MS)) {
      const rows = new Map<string, number>();
      for (let after: string | undefined = ''; after !== undefined;) {
        const page = await this.#admin('GET', `tables?limit=1000&after=${after}`);
        for (const table of page.tables) rows.set(table.topic, table.rows);
        after = page.next;
      }
      if (isDone(rows)) return;
    }
    throw new Error(`the tables are still behind after ${WAIT_MS / 1000} s`);
  }

  caughtUp(topics: readonly string[]): Promise<void> {
    return this.pollRows((rows) => topics.every((topic) => rows.get(topic) === this.#records.get(topic)));
  }

  async #admin(method: string, path: string, body?: object) {
    const request = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    const answer = await fetch(`http://127.0.0.1:${this.server.ports.admin}/api/v1/${path}`, request);
    if (!answer.ok) throw new Error(await answer.text());
    return await answer.json();
  }
}
