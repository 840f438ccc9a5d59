import type { MessagePort } from 'node:worker_threads';
import type { Logger, Meta, MetaCommitResult, MetaEntry, MetaEvent, MetaMutation, RobustError } from '@robustmq/core';
import { type SentMutation, WatchHub } from '@robustmq/core/internal/meta';
import { type SerializedError, unpackError } from '@robustmq/core/internal/runtime';
import type { MetaHealth } from '../level-meta.ts';
import type { RefusedPeer } from '../refused-peers.ts';
import { decodeCommits, encodeMutations } from './entries.ts';
import type { JoinAnswer, JoinRequest } from './join.ts';
import { closed } from './member.ts';
import type { MemberStatus } from './member-status.ts';
import { NumberedCommits } from './numbered-commits.ts';
import { PortBatcher } from './port-batcher.ts';
import { type CallMessage, type Calls, type FromMember, packFailure, type ToMember } from './service.ts';

/** More would delay the member's heartbeats. */
const MAX_KEYS = 256;

interface Call {
  readonly message: CallMessage;
  readonly resolve: (value: never) => void;
  readonly reject: (error: RobustError) => void;
}

/** The Meta port on the main thread of a node whose member runs in a worker thread. */
export class RaftClient implements Meta {
  refusedPeers: readonly RefusedPeer[] = [];
  /** False during startup, when a removed member either rejoins on its own or fails with the same advice. */
  logsRemoval = false;
  readonly #port: MessagePort;
  readonly #outbox: PortBatcher<ToMember>;
  readonly #commits: NumberedCommits;
  readonly #hub = new WatchHub(0);
  readonly #calls = new Map<number, Call>();
  #reads: { readonly keys: string[]; readonly rows: Promise<ReadonlyMap<string, MetaEntry>> } | undefined;
  #count = 0;
  #revision = 0;
  #health = '';
  /** The terminal error, after which all calls fail. */
  #terminalError: RobustError | undefined;
  /** Join requests received before admission was enabled. */
  #pendingJoins: Extract<FromMember, { readonly kind: 'asked' }>[] = [];
  #admit: ((request: JoinRequest) => Promise<JoinAnswer>) | undefined;
  readonly #logger: Logger;
  #isClosed = false;

  constructor(port: MessagePort, session: string, logger: Logger) {
    this.#port = port;
    this.#outbox = new PortBatcher(port);
    this.#logger = logger;
    this.#commits = new NumberedCommits(session, (sent) => this.#send(sent));
    port.on('message', (messages: readonly FromMember[]) => {
      for (const message of messages) this.#onMessage(message);
    });
  }

  health(): MetaHealth {
    return { status: this.#health === '' ? 'ok' : 'failed', detail: this.#health };
  }

  status(): Promise<MemberStatus> {
    return this.#call('status');
  }

  /** Transfers leadership to another member. */
  transfer(to?: number): Promise<void> {
    return this.#call('transfer', to);
  }

  /** Starts accepting join requests, which `admit` decides on. */
  letIn(admit: (request: JoinRequest) => Promise<JoinAnswer>): void {
    this.#admit = admit;
    for (const asked of this.#pendingJoins.splice(0)) this.#onMessage(asked);
  }

  /** The reads of one tick share a call, since thousands of shards open together. */
  async get(key: string): Promise<MetaEntry | undefined> {
    if (this.#reads === undefined || this.#reads.keys.length === MAX_KEYS) {
      const keys: string[] = [];
      this.#reads = { keys, rows: Promise.resolve(keys).then((all) => this.#read(all)) };
    }
    const { keys, rows } = this.#reads;
    keys.push(key);
    return (await rows).get(key);
  }

  async list({ prefix, after, limit }: Parameters<Meta['list']>[0]): ReturnType<Meta['list']> {
    // other properties of the caller's object might not be cloneable, which would fail a whole batch of calls
    const page = await this.#call('list', {
      prefix,
      ...(after !== undefined && { after }),
      ...(limit !== undefined && { limit }),
    });
    return { ...page, entries: entriesOf(page.entries) };
  }

  commit(mutation: MetaMutation): Promise<MetaCommitResult> {
    return this.#commits.commit(mutation);
  }

  commitEach(mutations: readonly MetaMutation[]): Promise<MetaCommitResult[]> {
    return this.#commits.commitEach(mutations);
  }

  watch(options: { prefix: string; from: number; signal: AbortSignal }): AsyncIterable<readonly MetaEvent[]> {
    return this.#hub.watch(options);
  }

  /** Fails all calls permanently: the member was removed or must be removed, or its thread has exited. */
  end(error: RobustError): void {
    this.#terminalError = error;
    for (const { reject } of this.#calls.values()) reject(error);
    this.#calls.clear();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#hub.close();
    for (const { reject } of this.#calls.values()) reject(closed());
    this.#calls.clear();
    this.#outbox.flush();
    this.#port.close();
  }

  async #read(keys: readonly string[]): Promise<Map<string, MetaEntry>> {
    if (this.#reads?.keys === keys) this.#reads = undefined;
    return new Map(entriesOf(await this.#call('get', [...new Set(keys)])).map((entry) => [entry.key, entry]));
  }

  async #send(sent: readonly SentMutation[]): Promise<MetaCommitResult[]> {
    const numbers = sent.map(({ number }) => number);
    return (await this.#call('commit', numbers, encodeMutations(sent))).map(resultOf);
  }

  #call<Name extends keyof Calls>(name: Name, ...args: Parameters<Calls[Name]>): ReturnType<Calls[Name]> {
    const answer = new Promise((resolve, reject) => {
      if (this.#isClosed) throw closed();
      if (this.#terminalError !== undefined) throw this.#terminalError;
      const message: CallMessage = { kind: 'call', call: ++this.#count, name, args };
      this.#calls.set(message.call, { message, resolve, reject });
      this.#post(message);
    });
    return answer as ReturnType<Calls[Name]>; // `MemberService` returns the result type that matches `name`
  }

  #onMessage(message: FromMember): void {
    switch (message.kind) {
      case 'answer':
        this.#take(message.call)?.resolve(message.value as never);
        return;
      case 'refused':
        this.#take(message.call)?.reject(unpackError(message.error));
        return;
      case 'opened':
        this.#skipTo(message.revision);
        for (const call of this.#calls.values()) this.#post(call.message);
        return;
      case 'committed':
        for (const { revision, events } of decodeCommits(message.commits)) {
          if (revision <= this.#revision) continue; // a reopened member replays the tail of its log
          this.#hub.publish(revision, events);
          this.#revision = revision;
        }
        return;
      case 'skipped':
        this.#skipTo(message.revision);
        return;
      case 'health':
        this.#health = message.detail;
        if (this.logsRemoval && message.ended?.code === 'MEMBER_REMOVED') this.#logger.warn({}, message.detail);
        if (message.ended !== undefined) this.end(unpackError({ ...message.ended, retryable: false }));
        return;
      case 'refusals':
        this.refusedPeers = message.peers;
        return;
      case 'asked':
        if (this.#admit === undefined) this.#pendingJoins.push(message);
        else void this.#answerJoin(message, this.#admit);
        return;
      case 'log':
        this.#logger[message.level](message.fields, message.text);
    }
  }

  async #answerJoin(
    { question, request }: Extract<FromMember, { readonly kind: 'asked' }>,
    admit: (request: JoinRequest) => Promise<JoinAnswer>,
  ): Promise<void> {
    const answer = await admit(request).catch((error: unknown) => ({ refused: packFailure(error) }));
    this.#post({ kind: 'told', question, answer });
  }

  #post(message: ToMember): void {
    if (!this.#isClosed) this.#outbox.post(message);
  }

  #take(number: number): Call | undefined {
    const call = this.#calls.get(number);
    this.#calls.delete(number);
    return call;
  }

  #skipTo(revision: number): void {
    if (revision > this.#revision) this.#hub.skipTo(revision);
    this.#revision = Math.max(this.#revision, revision);
  }
}

function resultOf(result: MetaCommitResult | { readonly error: SerializedError }): MetaCommitResult {
  if ('error' in result) throw unpackError(result.error);
  return result;
}

function entriesOf(commits: Uint8Array): MetaEntry[] {
  return decodeCommits(commits).flatMap(({ events }) =>
    events.flatMap((event) =>
      event.type === 'put' ? [{ key: event.key, value: event.value, revision: event.revision }] : [],
    ),
  );
}
