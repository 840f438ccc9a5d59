/**
 * Sends seeded, mutated requests directly to the broker's connections, without sockets, over core on the memory engine.
 * A valid request follows each one, and must be answered unless the connection closes. Frame N of a seed is always the
 * same, but the state left by earlier frames is not.
 */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { type Logger, type Storage, systemClock } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { openNode } from '../../../../core/test/storage/harness.ts';
import type { ConnectionServices } from '../../src/connection.ts';
import { CoreClient, framed, settled } from '../support/core-client.ts';
import { useGroups, useTopics } from './correct-client.ts';
import { damage } from './damage.ts';
import { FuzzConnection } from './fuzz-connection.ts';
import { anyRequest, TOPICS } from './requests.ts';

export interface MutateReport {
  readonly frames: number;
  /** Number of frames after which the connection stayed open. */
  readonly survived: number;
  /** The failures, each with the frame that was being processed. */
  readonly faults: readonly string[];
  /** Memory in use after each round, in MiB, measured once all topics and groups are deleted. */
  readonly heap: readonly number[];
}

const CONCURRENCY = 32;
const FRAMES_PER_ROUND = 20_000;
const POLL_INTERVAL_MS = 10;
/** The longest allowed event loop turn, in microseconds of CPU time. */
const MAX_TURN_US = 2_000_000;
const MAX_FAULTS = 20;
/** Short timeouts, so that silent members and their pending requests expire quickly. */
const SETTINGS = { groupInitialRebalanceDelayMs: 0, groupMinSessionTimeoutMs: 1, groupMaxSessionTimeoutMs: 100 };
/** Number of warm-up rounds. After them, the memory that the broker holds temporarily has reached a steady state. */
const WARM_ROUNDS = 10;
const MAX_GROWTH_MIB = 20;

export async function mutate(options: { readonly frames: number; readonly seed: number }): Promise<MutateReport> {
  const run = new Run(options.seed);
  await run.open();
  for (let done = 0; done < options.frames && run.faults.length < MAX_FAULTS; done += FRAMES_PER_ROUND)
    await run.round(done, Math.min(done + FRAMES_PER_ROUND, options.frames));
  await run.close();
  return run;
}

class Run implements MutateReport {
  frames = 0;
  survived = 0;
  readonly faults: string[] = [];
  readonly heap: number[] = [];
  readonly #seed: number;
  readonly #connections = new Set<FuzzConnection>();
  #storage!: Storage;
  #client!: CoreClient<Storage>;
  #close!: () => Promise<void>;

  constructor(seed: number) {
    this.#seed = seed;
  }

  async open(): Promise<void> {
    const logger = this.#faultLogger(() => 'in the background');
    const { storage, close } = await openNode({ logger, defaults: { retention: { ms: -1, bytes: 1024 * 1024 } } });
    this.#storage = storage;
    this.#client = new CoreClient({ settings: SETTINGS, logger }, { storage, clock: systemClock });
    this.#close = close;
  }

  async close(): Promise<void> {
    this.#client.connection.close('client');
    await this.#client.coordinators.release();
    await this.#client.services.patterns.close();
    await this.#close();
  }

  /** Sends frames up to `end`, then checks the broker with a valid client. */
  async round(start: number, end: number): Promise<void> {
    const ids: string[] = [];
    for (const name of TOPICS) ids.push((await this.#storage.createTopic(name, { overrides: { shards: 3 } })).id);
    let next = start;
    let before = process.cpuUsage();
    const pollTimer = setInterval(() => {
      const { user } = process.cpuUsage(before);
      before = process.cpuUsage();
      if (user > MAX_TURN_US) this.#fault(`the event loop was blocked for ${user} µs`, `before frame ${next}`);
      for (const connection of this.#connections)
        if (connection.isOpen) connection.poll();
        else this.#connections.delete(connection);
    }, POLL_INTERVAL_MS);
    const work = async (): Promise<void> => {
      let connection: FuzzConnection | undefined;
      while (next < end) {
        const random = new SeededRandom(this.#seed * 0x1000_0000 + next++);
        const { apiKey, version, message } = anyRequest(random, random.next() < 0.5 ? 0 : random.next() / 4, ids);
        const good = this.#client.frame(apiKey, version, message);
        const mutations = Math.floor(random.next() * 3);
        // occasionally the size prefix is mutated too
        const hasValidSize = random.next() > 0.02;
        let frame = hasValidSize ? good.subarray(4) : good;
        for (let i = 0; i < mutations; i++) frame = damage(frame, random);
        if (!connection?.isOpen) connection = this.#connect();
        if (await connection.send(hasValidSize ? framed(frame) : frame, hasValidSize)) this.survived++;
        this.frames++;
        // as with a socket, the next frame arrives in a later event loop iteration
        await settled();
      }
      connection?.hangUp();
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    clearInterval(pollTimer);
    this.#connections.clear();
    await this.#check(`after frame ${end - 1}`);
  }

  #connect(): FuzzConnection {
    const connection = new FuzzConnection(
      this.#client.services as ConnectionServices,
      this.#faultLogger(() => connection.frameDescription),
    );
    this.#connections.add(connection);
    return connection;
  }

  async #check(when: string): Promise<void> {
    const client = this.#client;
    // let the remaining members and waits expire
    await sleep(3 * SETTINGS.groupMaxSessionTimeoutMs);
    const { memory, output } = client.services;
    try {
      assert.equal(memory.used, 0, 'request memory is released');
      assert.equal(output.held, 0, 'response memory is released');
      await useTopics(client);
      await useGroups(client);
    } catch (error) {
      this.#fault(error, when);
    }
    for (const { name } of [...this.#storage.topics()])
      if (!name.startsWith('__')) await this.#storage.deleteTopic(name);
    this.heap.push(heapMiB());
    const before = Math.max(...this.heap.slice(0, WARM_ROUNDS));
    const now = this.heap.at(-1) ?? 0;
    if (now > before + MAX_GROWTH_MIB) this.#fault(`the heap has grown from ${before} to ${now} MiB`, when);
  }

  /** Returns a logger that records every logged error as a broker fault. */
  #faultLogger(describeContext: () => string): Logger {
    const fault = (fields: object): void => this.#fault('err' in fields ? fields.err : fields, describeContext());
    return {
      debug: () => {},
      info: () => {},
      warn: () => {},
      error: fault,
      child: () => this.#faultLogger(describeContext),
    };
  }

  #fault(what: unknown, when: string): void {
    const text = what instanceof Error ? what.stack : JSON.stringify(what);
    if (this.faults.length < MAX_FAULTS) this.faults.push(`${text}\n  ${when}`);
  }
}

function heapMiB(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  const { heapUsed, external } = process.memoryUsage();
  return Math.round((heapUsed + external) / 1024 / 1024);
}
