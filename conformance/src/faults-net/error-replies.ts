import { AssertionError } from 'node:assert';
import { systemClock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';
import { type EngineTrial, NotClaimed, NotTested } from '../check.ts';
import { eventually } from '../stores/calls.ts';
import type { FlakyLink, LinkFault } from './flaky-link.ts';

/** A fault for one call, which may make several requests. */
export interface CallFault {
  readonly nth: number;
  readonly fault: LinkFault;
  /** How long it lasts once it has begun, if the call keeps retrying. */
  readonly lastsMs: number;
  /** Completes the sentence "put() resolved". */
  readonly when: string;
}

export const NO_TRAFFIC = 'no request came through the proxy: use {host} and {port} for every address in --config';
export const NOT_HTTP =
  'error replies need HTTP/1.1 without TLS: give --service such a port, or make the service refuse writes yourself';

const STATUSES = [503, 500, 429, 403];
/** Tried once each, for clients that only know the statuses above. */
const RARE_STATUSES = [307, 400, 502];
/** Of a call with more requests, the first ones, the middle one and the last two are tried. */
const FIRST_REQUESTS = 5;
const SHORT_OUTAGE_MS = 100;
/** Outlasts a few retries, after which a faulty loop ends without throwing. */
const LONG_OUTAGE_MS = 1600;

export function linkOf({ harness, definition }: EngineTrial): FlakyLink {
  if (harness.link !== undefined) return harness.link;
  if (definition.capabilities.placement !== 'cluster') throw new NotClaimed('it uses no service');
  throw new NotTested('no service was named: pass --service HOST:PORT');
}

/** Each error status at each request of a call, once and lasting, and each reply cut short. */
export function errorReplies(requests: number): CallFault[] {
  return positions(requests).flatMap((nth) => {
    const request = `when request ${nth} of ${requests}`;
    const once = (http: number): CallFault => ({
      nth,
      fault: { how: 'refuse', http },
      lastsMs: 0,
      when: `${request} got HTTP ${http}`,
    });
    const errors = STATUSES.flatMap((http): CallFault[] => [
      once(http),
      {
        nth,
        fault: { how: 'refuse', http, every: 1 },
        lastsMs: nth === 1 && (http === 503 || http === 429) ? LONG_OUTAGE_MS : SHORT_OUTAGE_MS,
        when: `${request} and all after it got HTTP ${http}`,
      },
    ]);
    const fault: LinkFault = { how: 'drop-reply', http: 'truncate' };
    return [
      ...errors,
      ...RARE_STATUSES.map(once),
      { nth, fault, lastsMs: 0, when: `${request} got a truncated body` },
      {
        nth,
        fault: { ...fault, every: 1 },
        lastsMs: SHORT_OUTAGE_MS,
        when: `${request} and all after it got a truncated body`,
      },
    ];
  });
}

/** A connection that breaks before or after each request of a call, in any protocol. */
export function brokenConnections(requests: number): CallFault[] {
  return positions(requests).flatMap((nth): CallFault[] => [
    {
      nth,
      fault: { how: 'refuse', every: 1 },
      lastsMs: 2 * SHORT_OUTAGE_MS,
      when: `when the connection broke at request ${nth} of ${requests}`,
    },
    { nth, fault: { how: 'drop-reply' }, lastsMs: 0, when: `when reply ${nth} of ${requests} was lost` },
  ]);
}

/** A fault that follows a pause, in which another node writes. */
interface Interruption extends CallFault {
  readonly pauseAt: 'beforeRequest' | 'beforeReply';
  /** The pause lasts until the caller has given up. A late request is then lost, and has no rival. */
  readonly late?: 'request' | 'reply';
  /** The client's other connections break during the pause, and with them a transaction that it began there. */
  readonly breaksOthers: boolean;
}

const NO_FAULT: LinkFault = { how: 'delay-request', forMs: 0 };
const INTERRUPTIONS: readonly (readonly [
  pauseAt: Interruption['pauseAt'],
  fault: LinkFault,
  then: string,
  breaksOthers?: true,
])[] = [
  ['beforeRequest', { how: 'refuse' }, 'the connection broke'],
  ['beforeRequest', { how: 'cut' }, 'only part of it arrived'],
  ['beforeRequest', { how: 'drop-reply' }, 'its reply was lost'],
  ['beforeRequest', { how: 'refuse', http: 503 }, 'it got HTTP 503'],
  ['beforeRequest', NO_FAULT, 'it arrived'],
  ['beforeReply', { how: 'drop-reply' }, 'it was lost'],
  ['beforeReply', { how: 'drop-reply', http: 'truncate' }, 'its body was truncated'],
  ['beforeReply', { how: 'delay', forMs: 0 }, 'it arrived late'],
  ['beforeReply', NO_FAULT, 'the other connections broke', true],
];

/** Each kind of fault, after a pause at each request and reply of a call. */
export function interruptions(requests: number): Interruption[] {
  const neverArrives: Interruption = {
    nth: requests,
    fault: { how: 'refuse' },
    pauseAt: 'beforeRequest',
    late: 'request',
    breaksOthers: false,
    lastsMs: 0,
    when: `when request ${requests} of ${requests} was held up, and then lost`,
  };
  const all = positions(requests).flatMap((nth) =>
    INTERRUPTIONS.filter(([, , , breaksOthers]) => !breaksOthers || nth < requests).map(
      ([pauseAt, fault, then, breaksOthers = false]) => ({
        nth,
        fault,
        pauseAt,
        ...(fault.how === 'delay' && nth >= requests - 1 && { late: 'reply' as const }),
        breaksOthers,
        lastsMs: 0,
        when: `when another node wrote before ${pauseAt === 'beforeReply' ? 'reply' : 'request'} ${nth} of ${requests}, and then ${then}`,
      }),
    ),
  );
  return requests === 0 ? [] : [...all, neverArrives];
}

function positions(requests: number): number[] {
  return Array.from({ length: requests }, (_, i) => i + 1).filter(
    (nth) => nth <= FIRST_REQUESTS || nth === Math.ceil(requests / 2) || nth >= requests - 1,
  );
}

/** Runs calls under faults, and counts the HTTP replies that were replaced. */
export class FaultedCalls {
  replies = 0;
  readonly #link: FlakyLink;
  #hasFaulted = false;
  /** Limits the time that a client which retries forever spends in long outages. */
  #budgetMs = 4 * LONG_OUTAGE_MS;

  constructor(link: FlakyLink) {
    this.#link = link;
  }

  /** Retries only after a fault, from which some connections of a pool may still be recovering. */
  withoutFault<T>(calls: () => Promise<T>): Promise<T> {
    return this.#hasFaulted ? eventually('the store did not work without a fault', calls) : calls();
  }

  async countRequests(call: () => Promise<unknown>): Promise<number> {
    const before = this.#link.requests;
    await call();
    return this.#link.requests - before;
  }

  /** @returns `undefined` if the call failed. A client may instead retry until the fault ends, and succeed. */
  async run<T>({ nth, fault, lastsMs, when }: CallFault, call: () => Promise<T>): Promise<T | undefined> {
    this.#hasFaulted = true;
    const hits = this.#link.fail(nth, { ...fault, onHttp: () => void this.replies++ });
    const result = Promise.allSettled([call()]);
    if (fault.every === undefined) await result;
    // a resumed download must itself be interrupted
    const minHits = fault.http === 'truncate' ? 2 : 1;
    while (hits() < minHits && !(await settlesWithin(systemClock, 10, result)));
    const ms = Math.min(lastsMs, Math.max(this.#budgetMs, 2 * SHORT_OUTAGE_MS));
    if (!(await settlesWithin(systemClock, ms, result))) this.#budgetMs -= ms;
    this.#link.heal();
    const [outcome] = await result;
    if (outcome.status === 'fulfilled') return outcome.value;
    // the store's own errors arrive wrapped, so this is about a result of the wrong type
    if (outcome.reason instanceof AssertionError) throw new Error(`${outcome.reason.message} (${when})`);
    return undefined;
  }
}
