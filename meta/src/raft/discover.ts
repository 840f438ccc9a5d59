/** Runs the rounds of {@link Founding} over the network, for a node that is not a member of a cluster yet. */
import { dirname } from 'node:path';
import { MessageChannel } from 'node:worker_threads';
import { isStorageError, RobustError, silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { NodeLinks } from '@robustmq/proto';
import { joinRequestOf } from './begin.ts';
import { type Candidate, type Decision, Founding } from './founding.ts';
import { INQUIRE, inquire } from './inquiry.ts';
import type { Admission } from './join.ts';
import { type MemberDirectory, nameOfCluster, readToken } from './member-directory.ts';
import type { RaftMetaOptions } from './options.ts';
import { DISK, toJson } from './peer-calls.ts';
import { NoResponseError, requestJoin } from './request-join.ts';

const ROUND_MS = 300;
/** The reason for waiting is logged when it changes, and repeated at this interval. */
const REMINDER_MS = 60_000;
const LOG_FIELDS = { stateOf: 'discovery' };

export interface Discovery {
  readonly token: string;
  readonly disk: string;
  /** `undefined` if this node must found the cluster. */
  readonly admission: Admission | undefined;
}

/**
 * Waits until this node may found a cluster or has been admitted to one.
 * @param address the advertised address; empty for a node without the role meta
 * @throws TOKEN_INVALID, DATA_FOREIGN, and the errors of `requestJoin`
 */
export async function discover(
  directory: MemberDirectory,
  address: string,
  options: RaftMetaOptions,
): Promise<Discovery> {
  const { addrs = [], tokenFile, nodeId, random = systemRandom } = options;
  if (tokenFile === undefined)
    throw new RobustError('TOKEN_INVALID', 'meta.addrs needs a token', {
      hint: 'Set meta.tokenFile or --token-file to a file with a secret that is the same on all nodes',
    });
  const token = await readToken(tokenFile);
  if (address === '') await directory.refuseOwnData();
  const disk = await directory.disk(random);
  const self = { addrs, session: random.uuid(), disk, address, nodeId, hasOwnData: await directory.hasOwnData() };
  return { token, disk, admission: await new Search(self, token, options).run(directory) };
}

class Search {
  readonly #self: Candidate;
  readonly #token: string;
  readonly #options: RaftMetaOptions & Required<Pick<RaftMetaOptions, 'clock' | 'random'>>;
  readonly #founding: Founding;
  readonly #links: NodeLinks;
  #tls: RaftMetaOptions['tls'];
  #detail = '';
  #loggedAt = 0;

  constructor(self: Candidate, token: string, options: RaftMetaOptions) {
    const { tls, clock = systemClock, random = systemRandom } = options;
    const cluster = nameOfCluster(token);
    this.#self = self;
    this.#token = token;
    this.#options = { ...options, clock, random };
    this.#tls = tls;
    this.#founding = new Founding(self, clock.monotonic());
    this.#links = new NodeLinks({
      self: { cluster, node: 0, session: self.session, secret: token },
      clock,
      random,
      ...(tls && { tls }),
      logger: silentLogger,
      address: () => undefined,
      // only members of a running cluster set `to`
      called: (caller) => {
        if (caller.cluster === cluster && caller.to !== undefined) this.#founding.called(clock.monotonic());
      },
    });
    this.#links.serve(DISK, async () => toJson(self.disk));
    this.#links.serve(INQUIRE, async () => toJson(this.#founding.answer(clock.monotonic())));
  }

  async run(directory: MemberDirectory): Promise<Admission | undefined> {
    const { host, port, alone, clock, signal, opening, renewable } = this.#options;
    opening?.({ health: () => ({ status: this.#detail === '' ? 'ok' : 'failed', detail: this.#detail }) });
    renewable?.((now) => {
      this.#tls = now;
      this.#links.useTls(now);
    });
    // the clock's timers do not keep a process alive, and a node without the role meta does not listen
    const { port1: keepAlive } = new MessageChannel();
    keepAlive.ref();
    try {
      if (this.#self.address !== '') await this.#links.listen({ host, port, setting: 'meta' });
      for (; ; await sleep({ clock, ...(signal && { signal }) }, ROUND_MS)) {
        const decision = await this.#round();
        await directory.refuseOtherDisk(this.#self.disk);
        if (decision.kind === 'found') {
          this.#reportEnd('this node founds the cluster');
          return undefined;
        }
        if (decision.kind === 'refuse') throw ownDataError(dirname(alone), decision.reason);
        if (decision.kind === 'wait') this.#report(decision.reason);
        const admission = decision.kind === 'join' ? await this.#join(decision.at) : undefined;
        if (admission === undefined) continue;
        this.#reportEnd('the cluster has admitted this node');
        return admission;
      }
    } finally {
      this.#detail = '';
      keepAlive.close();
      await this.#links.close();
    }
  }

  async #round(): Promise<Decision> {
    const { clock, signal } = this.#options;
    const answers = await Promise.all(
      this.#self.addrs.map((address) => inquire(address, { links: this.#links, signal })),
    );
    signal?.throwIfAborted();
    return this.#founding.decide(answers, clock.monotonic());
  }

  /** @returns `undefined` if a later attempt may succeed */
  async #join(where: string): Promise<Admission | undefined> {
    const { clock, random, signal } = this.#options;
    const tls = this.#tls;
    try {
      return await requestJoin(joinRequestOf(this.#self, this.#options), {
        where,
        token: this.#token,
        listen: undefined,
        clock,
        random,
        signal,
        ...(tls && { tls }),
      });
    } catch (error) {
      signal?.throwIfAborted();
      if (!(error instanceof NoResponseError || (isStorageError(error) && error.retryable))) throw error;
      this.#report(
        error instanceof NoResponseError ? `the member at ${where} has not admitted this node yet` : error.message,
      );
      return undefined;
    }
  }

  #report(reason: string): void {
    const { clock, logger } = this.#options;
    const detail = `waiting for the cluster: ${reason}`;
    if (detail === this.#detail && clock.monotonic() - this.#loggedAt < REMINDER_MS) return;
    this.#detail = detail;
    this.#loggedAt = clock.monotonic();
    logger.warn(LOG_FIELDS, detail);
  }

  #reportEnd(message: string): void {
    if (this.#detail !== '') this.#options.logger.info(LOG_FIELDS, message);
  }
}

function ownDataError(dataDir: string, reason: string): RobustError {
  return new RobustError('DATA_FOREIGN', `${dataDir} holds a node with metadata of its own, and ${reason}`, {
    hint: 'Only the first node of meta.addrs keeps its data, when it founds the cluster. To join a cluster, use an empty data directory',
  });
}
