import { spawnSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { Fields } from '../../../test/support/kafka-fields.ts';
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { until } from '../../../test/support/wait.ts';
import type { Leader, System } from '../../support/systems.ts';

const DELETE_TOPICS = 20;
/** With all replicas. */
const MAX_STORED_BYTES = 4e9;
/** How much of a deleted topic may still be on the disk when the next turn starts, or never have left a log. */
const SLACK_BYTES = 1e9;

/**
 * A side's topic for one workload. It is deleted after the turn that fills it, and the next turn gets a new one.
 * Retention would need small segments on 1,000 partitions, and would add its own work to the turns.
 */
export class BoundedTopic {
  readonly #system: System;
  readonly #prefix: string;
  readonly #partitionsEach: number;
  readonly #folder: string;
  #leaders: readonly Leader[] = [];
  #generation = 0;
  #storedBytes = 0;

  /** @param folder contains the data of all sides */
  constructor(system: System, prefix: string, partitions: number, folder: string) {
    this.#system = system;
    this.#prefix = prefix;
    this.#partitionsEach = partitions / system.pids.length;
    this.#folder = folder;
  }

  /** Creates the topic if there is none. */
  async leaders(): Promise<readonly Leader[]> {
    if (this.#leaders.length > 0) await this.#system.place?.(this.#leaders[0].topic, this.#partitionsEach);
    else this.#leaders = await this.#system.topic(`${this.#prefix}-${++this.#generation}`, this.#partitionsEach);
    return this.#leaders;
  }

  async addWritten(bytes: number): Promise<void> {
    this.#storedBytes += bytes * this.#system.pids.length;
    if (this.#storedBytes > MAX_STORED_BYTES) await this.delete();
  }

  /** Brokers delete files in the background, so this waits for the space. */
  async delete(): Promise<void> {
    if (this.#leaders.length === 0) return;
    const [{ port, topic }] = this.#leaders;
    const targetBytes = bytesIn(this.#folder) - this.#storedBytes + SLACK_BYTES;
    await deleteTopic(port, topic);
    await until(`the files of ${topic} to be deleted`, async () => {
      await sleep(1000);
      return bytesIn(this.#folder) <= targetBytes;
    });
    this.#leaders = [];
    this.#storedBytes = 0;
  }
}

async function deleteTopic(port: number, topic: string): Promise<void> {
  const wire = await KafkaWire.open(port);
  const body = new Fields().int32(1).string(topic).int32(60_000);
  const reply = await wire.request(DELETE_TOPICS, 1, body).finally(() => wire.close());
  reply.takeInt32(); // throttle time
  reply.takeInt32(); // one topic
  reply.takeString();
  const error = reply.takeInt16();
  if (error !== 0) throw new Error(`deleting ${topic}: error ${error}`);
}

/** `du` exits with 1 if a file vanishes meanwhile, but still prints the sum. */
function bytesIn(folder: string): number {
  return 1024 * Number.parseInt(spawnSync('du', ['-sk', folder], { encoding: 'utf8' }).stdout, 10);
}
