import { type Clock, RobustError, StorageError } from '@robustmq/core';
import { checkMutation, type SentMutation } from '@robustmq/core/internal/meta';
import { sleep } from '@robustmq/core/internal/runtime';
import { encodeMutations } from '../raft/entries.ts';
import { admitted, type JoinAnswer, type JoinRequest, refusal, removed } from '../raft/join.ts';
import type { Member } from '../raft/member.ts';
import type { MemberStatus } from '../raft/member-status.ts';
import { MAX_GROUP } from '../raft/numbered-commits.ts';
import type { ChangeFeed } from './change-feed.ts';
import type { Response } from './schema.ts';
import type { Caller, Handlers } from './server.ts';

/** Interval between proposals to begin a session. */
const BEGIN_RETRY_MS = 50;

export interface HandlerOptions {
  /** @throws META_UNAVAILABLE if the member is not open */
  member(): Member;
  admit(request: JoinRequest): Promise<JoinAnswer>;
  readonly feed: ChangeFeed;
  readonly clock: Clock;
}

/** A member's handlers for the calls in `proto/meta.proto`. */
export function metaHandlers({ member, admit, feed, clock }: HandlerOptions): Handlers {
  const memberFor = ({ node }: Caller): Member => {
    if (member().isRemoved(node)) throw refusal(removed(node));
    return member();
  };
  const join = async (request: JoinRequest): Promise<Response<'Join'>> => {
    const { id, seeds } = admitted(await admit(request));
    return { id, seeds: Object.entries(seeds).map(([seed, address]) => ({ id: Number(seed), address })) };
  };
  return {
    Join: ({ id, ...request }) => join({ ...request, ...(id !== 0 && { id }) }),
    JoinDisposable: ({ disk, format, features }) =>
      join({ disk, format, features, address: '', roles: ['broker'], isDisposable: true }),
    BeginSession: async ({ session }, caller) => {
      checkSession(session, caller);
      for (; ; await sleep({ clock }, BEGIN_RETRY_MS)) {
        await memberFor(caller).get('');
        // the caller's process may have died by now, and its successor may have ended the session
        if (caller.isGone() || memberFor(caller).beginSession(session)) return {};
      }
    },
    Get: async ({ key }, caller) => ({ row: (await memberFor(caller).get(key)) ?? null }),
    List: async (request, caller) => memberFor(caller).list(request),
    Commit: async ({ mutations }, caller) => {
      const session = sessionOf(mutations, caller);
      const numbers = mutations.map(({ number }) => number);
      const outcomes = await memberFor(caller).commit(numbers, encodeMutations(mutations), session);
      const results = outcomes.map((result) => {
        if ('ok' in result) return result;
        throw memberFor(caller).hasSession(session) ? result : duplicateNodeError(caller.node);
      });
      return { results };
    },
    Watch: async ({ after }, caller) => ({ ...(await feed.poll(after)), status: statusOf(memberFor(caller)) }),
    Members: async (_, caller) => statusOf(memberFor(caller)),
    TransferLeader: async ({ to }, caller) => {
      await memberFor(caller).transfer(to === 0 ? undefined : to);
      return {};
    },
  };
}

export function duplicateNodeError(node: number): RobustError {
  return new RobustError('NODE_TWICE', `another process runs as node ${node}`, {
    hint: 'One data directory is a copy of the other. Stop this node, and let it join with an empty directory',
  });
}

/**
 * Validates mutations before they enter the log, since every member applies them. Returns their session.
 * @throws INVALID_ARGUMENT, META_LIMIT
 */
function sessionOf(mutations: readonly SentMutation[], caller: Caller): string {
  const [first] = mutations;
  if (first === undefined || mutations.length > MAX_GROUP)
    throw new StorageError('META_LIMIT', `${mutations.length} mutations in a call, the limits are 1 and ${MAX_GROUP}`);
  checkSession(first.session, caller);
  for (const { session, number, seen, mutation } of mutations) {
    if (session !== first.session || !Number.isSafeInteger(number) || seen >= number || !mutation)
      throw new StorageError('INVALID_ARGUMENT', `mutation ${number} is empty, seen already, or of another session`);
    checkMutation(mutation);
  }
  return first.session;
}

function checkSession(session: string, { node }: Caller): void {
  if (/^(\d+)-[\w-]{1,64}$/.exec(session)?.[1] !== `${node}`)
    throw new StorageError('INVALID_ARGUMENT', `a session of node ${node} is "${node}-" and up to 64 letters`);
}

function statusOf(member: Member): MemberStatus {
  const status = member.status();
  return { ...status, silentMs: Math.round(status.silentMs) };
}
