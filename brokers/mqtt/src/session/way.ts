import type { Reply } from '@robustmq/broker-common';
import type { ClientCommand, ConnectAnswer, ConnectCommand } from './commands.ts';

/** How what a connection says reaches the machine that has its session. */
export interface SessionWay {
  /** Its name. */
  readonly connection: string;
  /** In a cluster it waits until an owner takes it. @throws as {@link Coordinator.run} where there is one node */
  run(command: ClientCommand): void;
}

/** The client has come by another node. `hasWill`: as when a connection breaks; else it has gone on already, and its will would come too late. */
export type TakenOver = (hasWill: boolean) => void;

export type ConnectWish = Pick<ConnectCommand, 'client' | 'cleanStart' | 'expiry' | 'will' | 'user' | 'isReadmitted'>;

export interface OpenedSession extends ConnectAnswer {
  readonly way: SessionWay;
  /** The CONNECT can be answered now, but the packets behind it wait for this. Never rejects. */
  readonly confirmed?: Promise<unknown>;
}

/** For those who do not want to hear what became of it. */
export const NOBODY: Reply<void> = { answered: () => {}, failed: () => {} };
