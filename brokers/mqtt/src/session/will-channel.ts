import { retryUntil } from '@robustmq/broker-common/internal/runtime';
import type { Reply } from '@robustmq/broker-common/internal/state';
import { type Clock, isStorageError, type Logger, RobustError, StorageError } from '@robustmq/core';
import type { Cleanups } from './cleanups.ts';
import type { ClientCommand, ConnectAnswer } from './commands.ts';
import type { ConnectRequest, SessionChannel } from './session-channel.ts';

export interface WillChannelOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * A stopping node waits for these, or its next start would publish the wills again. Those that hand a will over are
   * listed by client id, because the client's next connection would cancel the will if it came first.
   */
  readonly leaving: Cleanups;
  /** Builds and runs the command once the client's shard is loaded. */
  request<A>(client: string, command: (to: Reply<A>) => ClientCommand): Promise<A>;
}

/** On a single node, stores the will of a clean session, so that it survives a kill. */
export class WillChannel implements SessionChannel {
  readonly connection: string;
  /** Never rejects. */
  readonly registered: Promise<void>;
  readonly #options: WillChannelOptions;
  #isStored = false;
  #mayBeStored = false;
  #isOver = false;

  constructor(connection: string, request: ConnectRequest, options: WillChannelOptions) {
    this.connection = connection;
    this.#options = options;
    this.registered = this.#retry(() => this.#register(request));
  }

  isStored(): boolean {
    return this.#isStored;
  }

  abandon(): void {
    this.#isOver = true;
  }

  run(command: ClientCommand): void {
    if (command.type !== 'leave') return;
    this.#isOver = true;
    const leave = async (): Promise<void> => {
      if (this.#mayBeStored) await this.#options.request<void>(command.client, (to) => ({ ...command, to }));
    };
    this.#options.leaving.add(
      command.hasWill ? command.client : this.connection,
      this.registered.then(() => this.#retry(leave)),
    );
  }

  async #register(request: ConnectRequest): Promise<void> {
    if (this.#isOver) return;
    const before = this.#mayBeStored;
    try {
      await this.#options.request<ConnectAnswer>(request.client, (to) => {
        // a late command would end the session of the client's next connection
        if (this.#isOver) throw new StorageError('FENCED', 'the connection has ended');
        this.#mayBeStored = true;
        return { ...request, type: 'connect', connection: this.connection, keepsWill: true, to };
      });
      this.#isStored = true;
    } catch (error) {
      if (error instanceof RobustError && error.code === 'COORDINATOR_LOADING') this.#mayBeStored = before;
      throw error;
    }
  }

  /** Never rejects. */
  #retry(attempt: () => Promise<void>): Promise<void> {
    const { clock, logger } = this.#options;
    const unlessReplaced = (): Promise<void> =>
      attempt().catch((error: unknown) => {
        if (!isStorageError(error, 'FENCED')) throw error;
      });
    return retryUntil(clock, Number.POSITIVE_INFINITY, unlessReplaced).catch((err) =>
      logger.debug({ err }, 'cannot update the stored will of a clean session'),
    );
  }
}
