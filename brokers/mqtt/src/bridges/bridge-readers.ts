/** Tells core what bridges are owed. That follows from their stored sessions, so a bridge need not be running. */
import type { Counter } from '@robustmq/core';
import type { Claim, Question, ReaderKind } from '@robustmq/core/internal/shard';
import type { SessionClaim } from '../session/owed/session-claim.ts';
import type { SessionReaders } from '../session/owed/session-readers.ts';

export interface OwedBridge {
  readonly name: string;
  readonly clientId: string;
  readonly mayRead: ((name: string) => boolean) | undefined;
  readonly lost: Counter | undefined;
}

/** `list` is undefined if there can be no bridge. */
export function bridgeReaders(sessions: SessionReaders, list: (() => Promise<OwedBridge[]>) | undefined): ReaderKind {
  return {
    mayRead: (topic) => list !== undefined && sessions.mayRead(topic),
    async claims(questions) {
      const claims: Claim[] = [];
      for (const bridge of (await list?.()) ?? []) {
        const owed = await sessions.owedToBridge(bridge.clientId, questions);
        for (const [at, question] of questions.entries()) {
          const claim = owed[at];
          if (claim !== undefined && claim.from < question.before) claims.push(claimOf(bridge, question, claim));
        }
      }
      return claims;
    },
  };
}

export function readerNameOf(bridge: string): string {
  return `bridge ${JSON.stringify(bridge)}`;
}

function claimOf({ name, mayRead, lost }: OwedBridge, { topic, shard }: Question, owed: SessionClaim): Claim {
  const reader = readerNameOf(name);
  return {
    topicId: topic.id,
    shard,
    reader,
    from: owed.from,
    wants: (record) => (owed.backlogsWith(record, mayRead).length > 0 ? reader : undefined),
    async lose(records) {
      for await (const _ of records) if (lost !== undefined) lost.value++;
    },
  };
}
