import {
  type Answer,
  answerTo,
  type Publication,
  type Reply,
  type StateRecord,
  type Step,
} from '@robustmq/broker-common/internal/state';
import { StorageError } from '@robustmq/core';
import { type StoredSession, sessionRecord } from './records.ts';

/** Collects the output of one step of the session state machine. */
export class StepContext implements Step<Answer> {
  readonly records: StateRecord[] = [];
  readonly out: Answer[] = [];
  /** A session may have more filters and packet ids than fit into one batch. */
  readonly isDivisible = true;
  publish?: Publication<Answer>;

  /** Total size of the record values so far. */
  get bytes(): number {
    return this.records.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);
  }

  answer<A>(to: Reply<A>, answer: A): void {
    this.out.push(answerTo(to, answer));
  }

  /** Fails a command because another connection has taken the session. */
  refuse(to: Reply<never>): void {
    const takenOver = new StorageError('FENCED', 'another connection has this client id');
    this.answer({ answered: () => to.failed(takenOver), failed: () => to.failed(takenOver) }, undefined);
  }

  put(client: string, session: StoredSession): void {
    this.records.push(sessionRecord(client, session));
  }
}
