import { EMPTY_SET, type LazySet, withMember } from '@robustmq/broker-common/internal/runtime';
import { hasWildcard } from '@robustmq/broker-common/internal/topics';
import { REASON } from '../codec/reason-codes.ts';
import type { Outbound } from './outbox.ts';
import type { Session } from './session.ts';

/**
 * Checks messages on their way to one client. A filter is checked against the topics that exist at the SUBSCRIBE. This
 * covers topics that are created later, and wildcard filters that match names which the user may not read.
 */
export class ReadCheck {
  readonly #session: Session;
  /** Wildcard filters that match forbidden names. */
  #restricted: LazySet<string> = EMPTY_SET;
  #checksEachName: boolean;
  /** The id of the topic whose message was allowed last. */
  #allowedTopic: string | undefined;

  constructor(session: Session, checksEachName = false) {
    this.#checksEachName = checksEachName;
    this.#session = session;
  }

  /**
   * True once the client has subscribed to a restricted filter. It stays true, since retained messages may follow an
   * UNSUBSCRIBE.
   */
  get checksEachName(): boolean {
    return this.#checksEachName;
  }

  isRestricted(filter: string): boolean {
    return this.#restricted.has(filter);
  }

  subscribed(filter: string): void {
    if (!hasWildcard(filter) || this.#session.port.authorize('read', filter)) this.#restricted.delete(filter);
    else {
      this.#restricted = withMember(this.#restricted, filter);
      this.#checksEachName = true;
    }
  }

  unsubscribed(filter: string): void {
    this.#restricted.delete(filter);
  }

  allows({ tail, message }: Outbound): boolean {
    if (!this.#checksEachName && (tail === undefined || tail.shard.topic.id === this.#allowedTopic)) return true;
    if (!this.#session.port.mayRead(message.topic)) return false;
    this.#allowedTopic = tail?.shard.topic.id;
    return true;
  }

  /**
   * Closes the connection because of a forbidden message that cannot simply be skipped. Nothing more is sent until
   * then.
   */
  refuse({ message: { topic } }: Outbound): void {
    const session = this.#session;
    session.port.authorize('read', topic); // for the audit log
    session.writable(false);
    // deferred, because the caller is iterating over its subscribers
    queueMicrotask(() => session.kick(REASON.notAuthorized, `the client may not read ${topic.slice(0, 200)}`));
  }
}
