/**
 * The entry point for clients on one node of a cluster. A session belongs to the owner of its shard, so a connection's
 * session commands are sent there. The owner also tracks clients without a persistent session, since a client id is
 * unique in the cluster.
 */

import { Lanes, type LanesOptions, valueService } from '@robustmq/broker-common/internal/state';
import { isStorageError, type Logger, type Random, StorageError } from '@robustmq/core';
import type { Service } from '@robustmq/core/internal/cluster';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { bytesOfCommand, packCommand, unpackCommand } from './command-codec.ts';
import type { ClientCommand, ConnectAnswer } from './commands.ts';
import { formatConnectionId, newGatewayId, nodeOf } from './connection-id.ts';
import { OtherGateways, type OtherGatewaysOptions } from './other-gateways.ts';
import { ReceivingLanes } from './receiving-lanes.ts';
import { positionsIn } from './records.ts';
import {
  type ConnectRequest,
  IGNORE_REPLY,
  type OpenedSession,
  type SessionChannel,
  type TakeoverCallback,
  type TakeoverCause,
} from './session-channel.ts';

/** How long a client waits for its session to have an owner. */
const CONNECT_TIMEOUT_MS = 20_000;
/** How long another node may take to close a connection and store its positions. */
export const RELEASE_MS = 2000;
/**
 * How long a client with a clean session waits for confirmation from the node that owns its client id. This also limits
 * the wait for the will of the client's previous connection.
 */
export const CONFIRM_TIMEOUT_MS = 3000;
/**
 * If publishing the previous connection's will has not started within this time, the will is dropped, because it might
 * be stored after the client's next message.
 */
const WILL_DEADLINE_MS = 2000;

export interface GatewayOptions extends Omit<OtherGatewaysOptions, 'own'> {
  readonly random: Random;
  readonly logger: Logger;
  readonly coordinator: LanesOptions<ClientCommand>['coordinator'];
  readonly host: LanesOptions<ClientCommand>['host'];
  /** Called when a connection was taken over. The new connection waits for it. Never rejects. */
  released(): Promise<void>;
}

interface ReleaseRequest {
  readonly connection: string;
  readonly hasWill: boolean;
  readonly cause: TakeoverCause;
}

interface LocalConnection extends SessionChannel {
  readonly takenOver: TakeoverCallback;
  /** The connection has ended or is ending. */
  isOver: boolean;
  /** Cancels a connection that ends before it has a session. @returns false if the owner may already know of it */
  withdraw(): boolean;
  /** Resolves when the owner knows that the connection is gone. */
  readonly gone: Promise<void>;
}

export class Gateway {
  readonly #options: GatewayOptions;
  readonly #name: string;
  readonly #lanes: Lanes<ClientCommand>;
  readonly #others: OtherGateways;
  /** By connection id. */
  readonly #local = new Map<string, LocalConnection>();
  readonly #releases: Service<ReleaseRequest, void>;
  readonly #unregisterService: () => void;
  #count = 0;

  constructor(options: GatewayOptions) {
    const { nodes, node, random, broker } = options;
    this.#options = options;
    this.#name = newGatewayId(node, random);
    this.#lanes = new Lanes({
      ...options,
      service: `${broker}.sessions`,
      bytesOf: bytesOfCommand,
      pack: packCommand,
      unpack: (packed) => unpackCommand(packed, options),
    });
    this.#others = new OtherGateways({ ...options, own: this.#name });
    this.#releases = valueService(nodes, `${broker}.release`);
    this.#unregisterService = this.#releases.serve(async ({ connection, hasWill, cause }) => {
      const local = this.#local.get(connection);
      local?.takenOver(hasWill, cause);
      await Promise.all([local?.gone, options.released()]);
    });
  }

  /** Called after loading sessions whose clients may be connected to other nodes. */
  restored(): void {
    this.#others.notifyAgain();
  }

  /**
   * `takenOver` is called when the client connects through another node.
   * @throws TIMEOUT and others if its session cannot be opened now
   */
  async connect(request: ConnectRequest, takenOver: TakeoverCallback): Promise<OpenedSession> {
    const channel = this.#register(request.client, takenOver);
    // a clean session needs nothing from the owner, but the owner is still notified
    const isIn = request.cleanStart && request.expiry === 0;
    const opening = this.#open(channel, request, isIn, request.cleanStart ? 'discarded' : 'takenover');
    if (isIn) {
      const refused = opening.then(
        ({ isRefused }) => isRefused === true,
        (err) => {
          if (isStorageError(err, 'FENCED')) takenOver(false);
          else this.#options.logger.debug({ err }, 'failed to register a client id with its owner');
          return false;
        },
      );
      const confirmed = settlesWithin(this.#options.clock, CONFIRM_TIMEOUT_MS, refused);
      // A client with a will probably had one on its previous connection too. Wait, because another node may be
      // publishing it.
      if (request.will !== undefined && (await confirmed) && (await refused))
        return { ...(await opening), way: channel };
      return { isStored: false, found: undefined, way: channel, confirmed, refused };
    }
    if (await settlesWithin(this.#options.clock, CONNECT_TIMEOUT_MS, opening))
      return { ...(await opening), way: channel };
    channel.isOver = true;
    // if the session opens after all, its client is already gone
    const leave = ({ found }: ConnectAnswer): void => {
      const { client, expiry } = request;
      const positions = positionsIn(found ?? { next: [], sent: [] });
      channel.run({
        type: 'leave',
        client,
        connection: channel.connection,
        expiry,
        hasWill: false,
        ...positions,
        to: IGNORE_REPLY,
      });
    };
    if (!channel.withdraw()) opening.then(leave, () => {});
    throw new StorageError('TIMEOUT', 'the node that owns the session does not respond', {
      hint: 'The node is down, or does not run the MQTT broker. Check it with `robust-server cluster status`',
    });
  }

  /**
   * Ends a session as a clean start would.
   * @throws FENCED if the client connects at the same time
   */
  async delete(request: ConnectRequest): Promise<void> {
    const { client } = request;
    const channel = this.#register(client, () => {});
    await this.#open(channel, request, false, 'kicked');
    const nothing = { expiry: 0, hasWill: false, next: [], sent: [] };
    channel.run({ type: 'leave', client, connection: channel.connection, ...nothing, to: IGNORE_REPLY });
  }

  async close(): Promise<void> {
    this.#others.close();
    await this.#lanes.close();
    this.#unregisterService();
  }

  async #open(
    channel: LocalConnection,
    request: ConnectRequest,
    isIn: boolean,
    cause: TakeoverCause,
  ): Promise<ConnectAnswer> {
    const { clock } = this.#options;
    const waitsUntil = clock.wall() + WILL_DEADLINE_MS;
    const sendConnect = (isForced: boolean): Promise<ConnectAnswer> =>
      new Promise((answered, failed) => {
        const to = { answered, failed };
        channel.run({ ...request, type: 'connect', connection: channel.connection, isForced, isIn, waitsUntil, to });
      });
    try {
      let answer = await sendConnect(false);
      // do not evict a newer connection for one that has ended meanwhile
      if (answer.heldBy !== undefined && !channel.isOver) {
        await this.#release({ connection: answer.heldBy, hasWill: !isIn || clock.wall() < waitsUntil, cause });
        answer = await sendConnect(true);
      }
      if (answer.isRefused) this.#local.delete(channel.connection);
      return answer;
    } catch (error) {
      this.#local.delete(channel.connection);
      throw error;
    }
  }

  /**
   * Closes the client's other connection. If that connection's node is unreachable, the connection learns of the
   * takeover from its next session command.
   */
  async #release(release: ReleaseRequest): Promise<void> {
    const { logger, storage } = this.#options;
    const { connection } = release;
    // an isolated node has closed its connections, and waiting for its answer would only delay this client
    if (storage.placement.nodes().some(({ id, isCutOff }) => id === nodeOf(connection) && isCutOff === true)) return;
    await this.#releases
      .call(nodeOf(connection), release, { timeoutMs: RELEASE_MS })
      .catch((err) => logger.debug({ err, connection }, 'failed to notify a connection that was taken over'));
  }

  #register(client: string, takenOver: TakeoverCallback): LocalConnection {
    const connection = formatConnectionId(this.#name, ++this.#count);
    const lane = this.#lanes.open(client);
    let receiving: ReceivingLanes | undefined;
    let isOpen = false;
    let gone = (): void => {};
    const local: LocalConnection = {
      connection,
      takenOver,
      isOver: false,
      isStored: () => isOpen,
      gone: new Promise((resolve) => {
        gone = () => {
          this.#local.delete(connection);
          resolve();
        };
      }),
      withdraw: () => {
        const isDone = !isOpen && lane.withdraw();
        if (isDone) gone();
        return isDone;
      },
      abandon: () => {
        local.isOver = true;
        local.withdraw();
      },
      run: (command) => {
        if (command.type === 'receive') {
          receiving ??= new ReceivingLanes(this.#lanes);
          receiving.run(command);
        } else if (command.type === 'leave') {
          local.isOver = true;
          if (!local.withdraw()) lane.run({ ...command, to: { answered: gone, failed: gone } });
        } else if (command.type === 'connect') {
          const { answered, failed } = command.to;
          const opened = (answer: ConnectAnswer): void => {
            isOpen = answer.heldBy === undefined;
            answered(answer);
          };
          lane.run({ ...command, to: { answered: opened, failed } });
        } else lane.run(command);
      },
    };
    this.#local.set(connection, local);
    return local;
  }
}
