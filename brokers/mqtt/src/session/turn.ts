import {
  type Answer,
  answerTo,
  type Publication,
  type Reply,
  type StateRecord,
  type Step,
} from '@robustmq/broker-common';
import { StorageError } from '@robustmq/core';
import { type StoredSession, sessionRecord } from './records.ts';

/** One step of the session machine, while it is being put together. */
export class Turn implements Step<Answer> {
  readonly records: StateRecord[] = [];
  readonly out: Answer[] = [];
  /** A session may have more filters and packet ids than fit into one batch. */
  readonly isDivisible = true;
  publish?: Publication<Answer>;

  /** Of the records' values so far. */
  get bytes(): number {
    return this.records.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
  }

  answer<A>(to: Reply<A>, answer: A): void {
    this.out.push(answerTo(to, answer));
  }

  /** Another connection has the session: what this one says of it means nothing any more. */
  refuse(to: Reply<never>): void {
    const takenOver = new StorageError('FENCED', 'another connection has this client id');
    this.answer({ answered: () => to.failed(takenOver), failed: () => to.failed(takenOver) }, undefined);
  }

  put(client: string, session: StoredSession): void {
    this.records.push(sessionRecord(client, session));
  }
}
