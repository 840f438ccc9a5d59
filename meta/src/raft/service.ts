/**
 * The protocol between the main thread and a member: numbered calls, their responses, and unsolicited notifications.
 */
import type { MessagePort } from 'node:worker_threads';
import { type Logger, type MetaCommitResult, type MetaEntry, RobustError, StorageError } from '@robustmq/core';
import { type ErrorJson, packError, type SerializedError } from '@robustmq/core/internal/runtime';
import type { RefusedPeer } from '../refused-peers.ts';
import { encodeCommits, type PublishedCommit } from './entries.ts';
import type { JoinAnswer, JoinRequest } from './join.ts';
import type { Member } from './member.ts';
import type { MemberStatus } from './member-status.ts';
import { PortBatcher } from './port-batcher.ts';

/** Slightly longer than a member itself waits for a leader. */
const TIMEOUT_MS = 11_000;

export interface Calls {
  commit(
    numbers: readonly number[],
    mutations: Uint8Array,
  ): Promise<readonly (MetaCommitResult | { readonly error: SerializedError })[]>;
  /** Returns each row that exists, encoded as the only event of a commit. */
  get(keys: readonly string[]): Promise<Uint8Array>;
  list(options: { prefix: string; after?: string; limit?: number }): Promise<{
    readonly entries: Uint8Array;
    readonly revision: number;
    readonly more: boolean;
  }>;
  status(): Promise<MemberStatus>;
  transfer(to?: number): Promise<void>;
}

export interface CallMessage {
  readonly kind: 'call';
  readonly call: number;
  readonly name: keyof Calls;
  readonly args: readonly unknown[];
}

export type ToMember = CallMessage | { readonly kind: 'told'; readonly question: number; readonly answer: JoinAnswer };

export type FromMember =
  | { readonly kind: 'answer'; readonly call: number; readonly value: unknown }
  | { readonly kind: 'refused'; readonly call: number; readonly error: SerializedError }
  /** The member is open at this revision. Unanswered calls must be resent. */
  | { readonly kind: 'opened'; readonly revision: number }
  | { readonly kind: 'committed'; readonly commits: Uint8Array }
  | { readonly kind: 'skipped'; readonly revision: number }
  /** `detail` is empty when the member is healthy. `ended` is set if the failure is permanent. */
  | { readonly kind: 'health'; readonly detail: string; readonly ended?: ErrorJson }
  | { readonly kind: 'refusals'; readonly peers: readonly RefusedPeer[] }
  /** A node wants to join. The main thread responds with `told`. */
  | { readonly kind: 'asked'; readonly question: number; readonly request: JoinRequest }
  | {
      readonly kind: 'log';
      readonly level: keyof Omit<Logger, 'child'>;
      readonly fields: object;
      readonly text: string;
    };

/** Serializes an error for the caller. Unknown errors become META_UNAVAILABLE. */
export function packFailure(error: unknown): SerializedError {
  return packError(
    error instanceof RobustError ? error : new StorageError('META_UNAVAILABLE', `Meta has failed: ${error}`),
  );
}

/** Handles calls from the message port. `member` returns the current member, if one is open. */
export class MemberService {
  readonly #outbox: PortBatcher<FromMember>;
  readonly #member: () => Member | undefined;
  /** Join requests waiting for the main thread's response. */
  readonly #pendingJoins = new Map<number, (answer: JoinAnswer) => void>();
  /** Unanswered calls, and when {@link expireCalls} first saw them. */
  readonly #open = new Map<number, number | undefined>();
  #count = 0;

  constructor(port: MessagePort, member: () => Member | undefined) {
    this.#outbox = new PortBatcher(port);
    this.#member = member;
    port.on('message', (messages: readonly ToMember[]) => {
      for (const message of messages)
        if (message.kind === 'call') void this.#handleCall(message);
        else this.#pendingJoins.get(message.question)?.(message.answer);
    });
  }

  /** Forwards a join request to the main thread, which admits members because it can change rows. */
  requestAdmission(request: JoinRequest): Promise<JoinAnswer> {
    const question = ++this.#count;
    const answer = new Promise<JoinAnswer>((resolve) => this.#pendingJoins.set(question, resolve));
    this.tell({ kind: 'asked', question, request });
    return answer.finally(() => this.#pendingJoins.delete(question));
  }

  /**
   * Fails calls that have timed out. This happens when no member is open, or when each reopened member fails again, as
   * on a full disk.
   */
  expireCalls(now: number, why: string): void {
    for (const [call, since = now] of this.#open) {
      this.#open.set(call, since);
      if (now - since < TIMEOUT_MS) continue;
      const error = new StorageError('META_UNAVAILABLE', `this member of Meta does not answer. ${why}`.trim(), {
        outcome: 'unknown',
      });
      this.tell({ kind: 'refused', call, error: packError(error) });
    }
  }

  tell(message: FromMember): void {
    if ('call' in message) this.#open.delete(message.call);
    this.#outbox.post(message);
    // the thread may block on its disk or exit after a notification
    if (!('call' in message)) this.#outbox.flush();
  }

  committed(commits: readonly PublishedCommit[]): void {
    const bytes = encodeCommits(commits);
    this.#outbox.post({ kind: 'committed', commits: bytes });
    this.#outbox.flush([bytes.buffer]);
  }

  async #handleCall({ call, name, args }: CallMessage): Promise<void> {
    if (!this.#open.has(call)) this.#open.set(call, undefined);
    const member = this.#member();
    if (member === undefined) return; // the call is resent once a member is open
    try {
      const value = await this.#call(member, name, args);
      this.tell({ kind: 'answer', call, value });
    } catch (error) {
      // ignore errors of a member that has been replaced
      if (member === this.#member()) this.tell({ kind: 'refused', call, error: packFailure(error) });
    }
  }

  async #call(member: Member, name: keyof Calls, args: readonly unknown[]): Promise<unknown> {
    switch (name) {
      case 'commit': {
        const [numbers, bytes] = args as Parameters<Calls['commit']>;
        const results = await member.commit(numbers, bytes);
        return results.map((result) => ('ok' in result ? result : { error: packFailure(result) }));
      }
      case 'get': {
        const [keys] = args as Parameters<Calls['get']>;
        return encodeEntries(await member.getMany(keys));
      }
      case 'list': {
        const [options] = args as Parameters<Calls['list']>;
        const { entries, revision, more } = await member.list(options);
        return { entries: encodeEntries(entries), revision, more };
      }
      case 'status':
        return member.status();
      case 'transfer':
        return member.transfer(args[0] as number | undefined);
    }
  }
}

function encodeEntries(entries: readonly MetaEntry[]): Uint8Array {
  return encodeCommits(entries.map((entry) => ({ revision: entry.revision, events: [{ type: 'put', ...entry }] })));
}
