/**
 * Checks members of c070b21f and earlier, which send no claims. They do list the disk ids of their cluster when asked,
 * so no state is exchanged with such a process until its list has a disk that this member knows.
 */
import type { Clock } from '@robustmq/core';
import { Backoff } from '@robustmq/core/internal';
import type { MemberAnswer } from './founding.ts';
import { JOIN } from './join.ts';
import type { Member } from './member.ts';
import { COPY, ROWS } from './peer-calls.ts';
import { FOREIGN_HINT } from './peer-check.ts';

const MAX_PROCESSES = 1024;
const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 2000;

interface Peer {
  readonly node: number;
  readonly session: string;
  /** Calls to an address instead of a node only look for members, and are not checked. */
  readonly to?: number | undefined;
}

/** What the member at an address says about itself. */
export interface Probe extends Pick<MemberAnswer, 'members' | 'hasLeader'> {
  /** `undefined` if it sends claims. */
  readonly peer: Peer | undefined;
  /** `new`: it has no rows yet. `closed`: it is starting, or its rows are damaged. `unsupported`: it runs 015ad3f6. */
  readonly state: 'open' | 'new' | 'closed' | 'unsupported';
}

export interface OlderPeersOptions {
  readonly own: { readonly id: number; readonly disk: string; readonly address: string };
  member(): Pick<Member, 'diskOf' | 'expectedBy'> | undefined;
  addressOf(id: number): string | undefined;
  /** Where any other member may be. */
  addresses(): readonly string[];
  /** Resolves with `undefined` if no member answers. */
  probe(address: string): Promise<Probe | undefined>;
  refused(node: number, why: string): void;
  readonly clock: Pick<Clock, 'monotonic'>;
}

interface Process {
  verdict: 'unknown' | 'closed' | 'own' | 'foreign';
  refusal: string | undefined;
  /** Infinite during a search. */
  searchAt: number;
  readonly backoff: Backoff;
}

export class OlderPeers {
  readonly #options: OlderPeersOptions;
  /** By session. */
  readonly #processes = new Map<string, Process>();

  constructor(options: OlderPeersOptions) {
    this.#options = options;
  }

  refusal(peer: Peer): string | undefined {
    const process = this.#processes.get(peer.session);
    if (peer.to === undefined || process?.refusal === undefined) return undefined;
    void this.#search(peer.node, process);
    return process.refusal;
  }

  allows(peer: Peer, service: string): boolean {
    if (peer.to === undefined) return true;
    const process = this.#processOf(peer);
    if (process.verdict === 'own') return true;
    void this.#search(peer.node, process);
    // this announces a new address, and has the disk id, which is compared with the row
    if (service === JOIN) return this.#options.member()?.diskOf(peer.node) !== undefined;
    return process.verdict === 'closed' && (service === ROWS || service === COPY);
  }

  /** Whether the process at this address may be recorded as a member that has moved there. */
  async isMemberAt(address: string): Promise<boolean> {
    const peer = (await this.#visit(address))?.peer;
    return peer !== undefined && ['own', 'closed'].includes(this.#processOf(peer).verdict);
  }

  #processOf({ session }: Peer): Process {
    const known = this.#processes.get(session);
    if (known !== undefined) return known;
    const [oldest = ''] = this.#processes.keys();
    if (this.#processes.size >= MAX_PROCESSES) this.#processes.delete(oldest);
    const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
    const process: Process = { verdict: 'unknown', refusal: undefined, searchAt: Number.NEGATIVE_INFINITY, backoff };
    this.#processes.set(session, process);
    return process;
  }

  async #search(node: number, process: Process): Promise<void> {
    const { own, addressOf, addresses, clock } = this.#options;
    if (clock.monotonic() < process.searchAt) return;
    process.searchAt = Number.POSITIVE_INFINITY;
    const address = addressOf(node);
    if (address !== undefined) await this.#visit(address);
    // it may have joined or moved while this member was down
    const askOther = async (other: string): Promise<void> => {
      const listed = (await this.#visit(other))?.members.find(({ id }) => id === node)?.address;
      if (listed !== undefined && listed !== address) await this.#visit(listed);
    };
    if (process.verdict === 'unknown' || process.verdict === 'closed')
      await Promise.all([...new Set(addresses())].filter((other) => other !== address).map(askOther));
    // a refused member sends a greeting, which has its address
    if (process.verdict === 'unknown' && address === undefined)
      process.refusal = `node ${own.id} does not know node ${node} or its address`;
    process.searchAt = clock.monotonic() + process.backoff.next();
  }

  async #visit(address: string): Promise<Probe | undefined> {
    const { own, member, refused } = this.#options;
    const probe = await this.#options.probe(address);
    if (probe?.peer === undefined) return probe;
    const { peer, members, hasLeader } = probe;
    const process = this.#processOf(peer);
    if (process.verdict === 'own') return probe;
    process.verdict = this.#verdictOf(probe);
    process.refusal = undefined;
    if (process.verdict !== 'foreign') return probe;
    process.refusal = `node ${peer.node} at ${address} has the data of another cluster than node ${own.id}. ${FOREIGN_HINT}`;
    refused(peer.node, process.refusal);
    if (hasLeader && members.some((one) => one.id === own.id && one.address === own.address))
      member()?.expectedBy(peer.node);
    return probe;
  }

  #verdictOf({ state, members }: Probe): Process['verdict'] {
    const { own, member } = this.#options;
    if (state !== 'open') return state === 'closed' ? 'closed' : 'own';
    if (members.some(({ id, disk }) => disk === own.disk || disk === member()?.diskOf(id))) return 'own';
    // a new member knows only its own disk, which a lagging peer does not list yet
    return members.length > 0 && member()?.diskOf(own.id) !== undefined ? 'foreign' : 'unknown';
  }
}
