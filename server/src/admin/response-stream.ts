import { once } from 'node:events';
import type { Clock } from '@robustmq/core';
import type { FastifyReply } from 'fastify';
import { revocationError } from './allow.ts';

/** How often a request that waits or streams is checked against the current users and rules. */
const RECHECK_MS = 500;

export interface ResponseStream {
  /** Aborted when either side closes, or for the same reasons as {@link clientGoneSignal}. */
  readonly signal: AbortSignal;
  /** Waits for a slow client to drain. @throws if the stream is aborted while waiting */
  write(text: string): Promise<void>;
  end(last?: string): void;
}

/** A streamed response. */
export function responseStream(
  reply: FastifyReply,
  type: string,
  { clock, signal: closing }: { readonly clock: Clock; readonly signal: AbortSignal },
): ResponseStream {
  reply.hijack();
  const out = reply.raw;
  // without x-accel-buffering, nginx holds the response until its buffer is full
  out.writeHead(200, { 'content-type': type, 'cache-control': 'no-store', 'x-accel-buffering': 'no' });
  out.flushHeaders();
  const signal = AbortSignal.any([clientGoneSignal(reply, clock), closing]);
  return {
    signal,
    write: async (text) => void (out.write(text) || (await once(out, 'drain', { signal }))),
    end: (last) => void out.end(last),
  };
}

/**
 * Aborted when the client has hung up, or with NOT_AUTHORIZED as the reason when it has lost a permission that the
 * request needed.
 */
export function clientGoneSignal({ raw, request }: FastifyReply, clock: Clock): AbortSignal {
  if (raw.destroyed) return AbortSignal.abort();
  const gone = new AbortController();
  const recheck = (): void => {
    const revoked = revocationError(request);
    if (revoked === undefined) timer = clock.timer(RECHECK_MS, recheck);
    else gone.abort(revoked);
  };
  let timer = clock.timer(RECHECK_MS, recheck);
  raw.on('close', () => {
    timer.cancel();
    gone.abort();
  });
  return gone.signal;
}
