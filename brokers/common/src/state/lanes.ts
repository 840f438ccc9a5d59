/**
 * Routes commands to a coordinator's machines on any node of a cluster. A command runs locally if this node owns the
 * shard of its id, and on the owner otherwise. While the shard has no owner or the owner does not respond, the command
 * waits and its sender sees no error.
 *
 * An owner runs a request once, however often it is resent. A new owner may rerun what the previous one stored, so
 * commands must be idempotent.
 */

import { type Clock, isStorageError, type Logger, type Nodes, type Random, StorageError } from '@robustmq/core';
import { BYTES_CODEC, Service } from '@robustmq/core/internal/cluster';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import type { Coordinator } from './coordinator.ts';
import type { CoordinatorHost } from './coordinator-host.ts';
import { type CommandWithReply, Lane, type Outcome, runAll } from './lane.ts';
import { decodeValue, encodeValue, VALUE_CODEC } from './values.ts';

/** How long commands wait for state to load before they are resent. */
const LOAD_TIMEOUT_MS = 10_000;
/** How long the response to a lane's last request is cached. */
const RESPONSE_CACHE_MS = 60_000;
const CLOSE_TIMEOUT_MS = 5000;

export interface LanesOptions<Command extends CommandWithReply> {
  readonly coordinator: Pick<Coordinator<unknown, Command, unknown>, 'loading' | 'run' | 'shardOf'>;
  readonly host: Pick<CoordinatorHost<unknown, Command, unknown>, 'callOwner'>;
  readonly nodes: Nodes;
  /** The service name for calls between nodes. */
  readonly service: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  bytesOf(command: Command): number;
  /** Serializes a command to plain values and bytes, without `to`. */
  pack(command: Command): unknown;
  /** The inverse of `pack`. @throws the error to return to the sender */
  unpack(packed: unknown): Promise<Omit<Command, 'to'>>;
}

interface Request {
  readonly lane: string;
  readonly number: number;
  readonly id: string;
  readonly commands: readonly unknown[];
}

interface CachedResponse {
  readonly number: number;
  readonly answer: Promise<Uint8Array>;
  /** Monotonic ms. */
  readonly until: number;
}

export class Lanes<Command extends CommandWithReply> {
  readonly #options: LanesOptions<Command>;
  readonly #process: string;
  #count = 0;
  readonly #running = new Set<Promise<void>>();
  /** The last request of each remote lane, oldest first. */
  readonly #responses = new Map<string, CachedResponse>();
  /** Responses are encoded here, because they are cached as bytes. */
  readonly #service: Service<Request, Uint8Array>;
  readonly #unregisterService: () => void;
  #isClosed = false;

  constructor(options: LanesOptions<Command>) {
    this.#options = options;
    this.#process = options.random.uuid();
    this.#service = new Service(options.nodes, options.service, {
      request: VALUE_CODEC,
      response: BYTES_CODEC,
    });
    this.#unregisterService = this.#service.serve((request) => this.#handleRequest(request));
  }

  open(id: string): Lane<Command> {
    const { clock, logger, bytesOf } = this.#options;
    const name = `${this.#process}.${++this.#count}`;
    const isClosed = (): boolean => this.#isClosed;
    return new Lane<Command>({
      clock,
      logger,
      bytesOf,
      get isClosed() {
        return isClosed();
      },
      running: (until) => {
        this.#running.add(until);
        void until.then(() => this.#running.delete(until));
      },
      ask: (number, commands) => this.#call({ lane: name, number, id }, commands),
    });
  }

  /** Waits a limited time for requests in flight. */
  async close(): Promise<void> {
    await settlesWithin(this.#options.clock, CLOSE_TIMEOUT_MS, Promise.all(this.#running));
    this.#isClosed = true;
    this.#unregisterService();
  }

  async #call(
    request: Omit<Request, 'commands'>,
    commands: readonly Command[],
  ): Promise<readonly Outcome[] | 'none' | 'unknown'> {
    const { host, service, logger, pack } = this.#options;
    try {
      return await host.callOwner(request.id, {
        local: () => this.#run(request.id, commands),
        service: this.#service,
        request: () => ({ ...request, commands: commands.map(pack) }),
        // the cast is safe because `#handleRequest` encoded the response
        answerOf: (response) => decodeValue(response) as readonly Outcome[],
      });
    } catch (err) {
      logger.debug({ err, service }, 'no response from the owner; retrying');
      return isStorageError(err) && err.outcome === 'none' ? 'none' : 'unknown';
    }
  }

  async #run(id: string, commands: readonly Omit<Command, 'to'>[]): Promise<readonly Outcome[]> {
    const { coordinator } = this.#options;
    await coordinator.loading(coordinator.shardOf(id), LOAD_TIMEOUT_MS);
    return runAll<Command>(commands, (command) => coordinator.run(id, command));
  }

  async #handleRequest({ lane, number, id, commands }: Request): Promise<Uint8Array> {
    const last = this.#responses.get(lane);
    if (last?.number === number) return last.answer;
    if (last !== undefined && number < last.number)
      throw new StorageError('ABORTED', 'the sender has already sent a newer request', { where: lane });
    const now = this.#options.clock.monotonic();
    for (const [name, { until }] of this.#responses) {
      if (until > now) break;
      this.#responses.delete(name);
    }
    const answer = this.#runPacked(id, commands).then(encodeValue);
    this.#responses.delete(lane);
    this.#responses.set(lane, { number, answer, until: now + RESPONSE_CACHE_MS });
    return answer;
  }

  async #runPacked(id: string, packed: readonly unknown[]): Promise<readonly Outcome[]> {
    try {
      return await this.#run(id, await Promise.all(packed.map((each) => this.#options.unpack(each))));
    } catch (error) {
      const failure =
        error instanceof StorageError ? error : new StorageError('IO_ERROR', String(error), { cause: error });
      return packed.map(() => ({ failure }));
    }
  }
}
