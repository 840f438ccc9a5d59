import type { Broker } from './broker.ts';
import type { Program } from './program.ts';

/** How long a member reads before it reports what it has received. */
const READ_MS = 500;

/** Sends records to a topic's partitions, and tracks which group member reads each. */
export class GroupReading {
  readonly #broker: Broker;
  readonly #topic: string;
  readonly #partitions: number;
  readonly #signal: AbortSignal;
  readonly #sent: string[][] = [];
  readonly #readers = new Map<string, Program>();

  constructor(broker: Broker, topic: string, partitions: number, signal: AbortSignal) {
    this.#broker = broker;
    this.#topic = topic;
    this.#partitions = partitions;
    this.#signal = signal;
  }

  get sent(): string[] {
    return this.#sent.flat();
  }

  /** Sends rounds of one record per partition, until one round is split evenly between these members. */
  async untilShared(...members: Program[]): Promise<void> {
    const share = this.#partitions / members.length;
    const isShared = (values: readonly string[]): boolean =>
      members.every((one) => values.filter((value) => this.#readers.get(value) === one).length === share);
    const first = this.#sent.length;
    while (!this.#sent.slice(first).some(isShared)) {
      const values = Array.from({ length: this.#partitions }, (_, i) => `record ${this.#sent.length} to ${i}`);
      this.#sent.push(values);
      await this.#broker.send(this.#topic, values);
      await Promise.all(members.map((one) => this.#read(one, this.#partitions)));
    }
  }

  /** Reads until every record sent has been read by some member. */
  async untilAllRead(...members: Program[]): Promise<void> {
    while (this.#readers.size < this.sent.length) await Promise.all(members.map((one) => this.#read(one, 1)));
  }

  async #read(member: Program, count: number): Promise<void> {
    for (const value of await readFor(member, count, this.#signal)) this.#readers.set(value, member);
  }
}

/** Reads until the member has received `count` records. */
export async function read(member: Program, count: number, signal: AbortSignal): Promise<string[]> {
  const values: string[] = [];
  while (values.length < count) values.push(...(await readFor(member, count - values.length, signal)));
  return values;
}

async function readFor(member: Program, count: number, signal: AbortSignal): Promise<string[]> {
  signal.throwIfAborted();
  return (await member.do('read', { count, ms: READ_MS })) as string[];
}
