/**
 * One node of several to which clients connect. A session belongs to the owner of its shard, so what a connection says of it goes there; the owner knows of clients without a
 * session, too, since a client id is unique in the cluster.
 */
import { decodeValue, encodeValue, inTime, type Lane, Lanes, type LanesOptions } from '@robustmq/broker-common';
import {
  type Clock,
  isStorageError,
  type Logger,
  type Nodes,
  type Random,
  type StorageAdapter,
  StorageError,
} from '@robustmq/core';
import { bytesOfCommand, packCommand, unpackCommand } from './command-codec.ts';
import type { ClientCommand, ConnectAnswer, LivingCommand } from './commands.ts';
import { connectionOf, newGateway, nodeOf } from './connection-id.ts';
import { OtherGateways } from './other-gateways.ts';
import { standingIn } from './records.ts';
import { type ConnectWish, NOBODY, type OpenedSession, type SessionWay, type TakenOver } from './way.ts';

/** How long a client waits for an owner of its session. */
const PATIENCE_MS = 20_000;
/** How long another node may take to end a connection and to write down where it stood. */
export const RELEASE_MS = 2000;
/** How long a clean session waits for the owner of its client id, and so for the will of its previous connection. */
const CONFIRM_MS = 3000;
/** A will that is not on its way after this is dropped: it might be stored behind the client's next message. */
const WILL_DUE_MS = 2000;

export interface GatewayOptions {
  readonly storage: StorageAdapter;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly nodes: Nodes;
  readonly node: number;
  /** Begins the names of services. */
  readonly broker: string;
  readonly coordinator: LanesOptions<ClientCommand>['coordinator'];
  /** Tells the sessions of this node which brokers live. @returns false when it has to be said again */
  tell(living: LivingCommand): boolean;
  /** Another node has taken this one for dead: its clients are here all the same. */
  noteAll(): void;
}

interface Release {
  readonly connection: string;
  readonly hasWill: boolean;
}

interface Here extends SessionWay {
  readonly takenOver: TakenOver;
  /** The connection has ended, or ends. */
  isOver: boolean;
  /** The connection ends before it has a session. @returns false when its owner may know of it */
  withdraw(): boolean;
  /** Resolves when its owner knows that the connection is gone. */
  readonly gone: Promise<void>;
}

export class Gateway {
  readonly #options: GatewayOptions;
  readonly #name: string;
  readonly #lanes: Lanes<ClientCommand>;
  readonly #others: OtherGateways;
  /** By connection. */
  readonly #here = new Map<string, Here>();
  readonly #unserve: () => void;
  #count = 0;

  constructor(options: GatewayOptions) {
    const { nodes, node, random, broker } = options;
    this.#options = options;
    this.#name = newGateway(node, random);
    this.#lanes = new Lanes({
      ...options,
      service: `${broker}.sessions`,
      bytesOf: bytesOfCommand,
      pack: packCommand,
      unpack: (packed) => unpackCommand(packed, options),
    });
    this.#others = new OtherGateways({ ...options, own: this.#name });
    this.#unserve = nodes.serve(`${broker}.release`, async (request) => {
      const { connection, hasWill } = decodeValue(request) as Release; // encoded below
      const here = this.#here.get(connection);
      here?.takenOver(hasWill);
      await here?.gone;
      return new Uint8Array(0);
    });
  }

  /** Sessions were read whose clients may be connected to other nodes. */
  restored(): void {
    this.#others.tellAgain();
  }

  /** `takenOver` is called when the client has come by another node. @throws TIMEOUT and others: its session cannot be opened now */
  async connect(wish: ConnectWish, takenOver: TakenOver): Promise<OpenedSession> {
    const way = this.#enter(wish.client, takenOver);
    // it needs nothing of the owner, who hears of it all the same
    const isIn = wish.cleanStart && wish.expiry === 0;
    const opening = this.#open(way, wish, isIn);
    if (isIn) {
      const settled = opening.catch((err) => {
        if (isStorageError(err, 'FENCED')) takenOver(false);
        else this.#options.logger.debug({ err }, 'the owner of a client id does not know of it');
      });
      const confirmed = inTime(this.#options.clock, CONFIRM_MS, settled);
      // its previous connection will have had a will too, which another node may be publishing
      if (wish.will !== undefined) await confirmed;
      return { isStored: false, found: undefined, way, confirmed };
    }
    if (await inTime(this.#options.clock, PATIENCE_MS, opening)) return { ...(await opening), way };
    way.isOver = true;
    // once it is open, nobody is there any more
    const leave = ({ found }: ConnectAnswer): void => {
      const { client, expiry } = wish;
      const standing = standingIn(found ?? { next: [], sent: [] });
      way.run({ type: 'leave', client, connection: way.connection, expiry, hasWill: false, ...standing, to: NOBODY });
    };
    if (!way.withdraw()) opening.then(leave, () => {});
    throw new StorageError('TIMEOUT', 'no node answers for the session', {
      hint: 'The node that has it is down, or does not run the MQTT broker: `robust-server cluster status` shows it',
    });
  }

  async close(): Promise<void> {
    this.#others.close();
    await this.#lanes.close();
    this.#unserve();
  }

  async #open(way: Here, wish: ConnectWish, isIn: boolean): Promise<ConnectAnswer> {
    const { clock } = this.#options;
    const waitsUntil = clock.wall() + WILL_DUE_MS;
    const ask = (isForced: boolean): Promise<ConnectAnswer> =>
      new Promise((answered, failed) => {
        const to = { answered, failed };
        way.run({ ...wish, type: 'connect', connection: way.connection, isForced, isIn, waitsUntil, to });
      });
    try {
      let answer = await ask(false);
      // a newer connection is not to go for one that has ended meanwhile
      if (answer.heldBy !== undefined && !way.isOver) {
        await this.#release({ connection: answer.heldBy, hasWill: !isIn || clock.wall() < waitsUntil });
        answer = await ask(true);
      }
      return answer;
    } catch (error) {
      this.#here.delete(way.connection);
      throw error;
    }
  }

  /** Ends the client's other connection; one that can't be reached hears of it when it wants something of the session. */
  async #release(release: Release): Promise<void> {
    const { nodes, broker, logger, storage } = this.#options;
    const { connection } = release;
    // a node that is cut off has closed its connections, and waiting for its answer would only delay this client
    if (storage.nodes?.().some(({ id, isCutOff }) => id === nodeOf(connection) && isCutOff === true)) return;
    await nodes
      .call(nodeOf(connection), `${broker}.release`, encodeValue(release), { timeoutMs: RELEASE_MS })
      .catch((err) => logger.debug({ err, connection }, 'a connection that was taken over could not be told'));
  }

  #enter(client: string, takenOver: TakenOver): Here {
    const connection = connectionOf(this.#name, ++this.#count);
    const lane = this.#lanes.open(client);
    // a shard that takes no message for now holds up nothing but messages
    let receiving: Lane<ClientCommand> | undefined;
    let isOpen = false;
    let gone = (): void => {};
    const here: Here = {
      connection,
      takenOver,
      isOver: false,
      gone: new Promise((resolve) => {
        gone = () => {
          this.#here.delete(connection);
          resolve();
        };
      }),
      withdraw: () => {
        const isDone = !isOpen && lane.withdraw();
        if (isDone) gone();
        return isDone;
      },
      run: (command) => {
        if (command.type === 'receive') {
          receiving ??= this.#lanes.open(client);
          receiving.run(command);
        } else if (command.type === 'leave') {
          here.isOver = true;
          if (!here.withdraw()) lane.run({ ...command, to: { answered: gone, failed: gone } });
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
    this.#here.set(connection, here);
    return here;
  }
}
