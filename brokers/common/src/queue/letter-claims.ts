/**
 * What pending dead letters are owed, as a kind of durable reader: the letters that were neither retried nor dropped,
 * the messages whose letters wait to be written, and the originals of letters without content.
 */
import { type Clock, type Shard, StorageError, type StoredRecord, type Topic } from '@robustmq/core';
import type { Claim, Question, ReaderKind } from '@robustmq/core/internal/shard';
import { type History, historyOf } from './dead-letter.ts';
import type { DeadLetters } from './dead-letters.ts';
import { letterTopicsFor, mayHaveLetters, namedLetterTopics } from './letter-topic.ts';
import { type ClaimSources, type NamedNeed, needsFor } from './queue-claims.ts';
import { sourceOf } from './receive.ts';
import { settledOffsets } from './unfinished-letters.ts';

const MAX_OMITTED = 100_000;

/** The letters without content that were pending in a shard when it was read from `from` to `to`, by offset. */
interface Omitted {
  from: number;
  to: number;
  readonly letters: Map<number, History>;
}

export class LetterClaims implements ReaderKind {
  readonly #sources: ClaimSources & { readonly clock: Clock };
  readonly #deadLetters: DeadLetters;
  /** By topic id, then by shard. */
  readonly #omitted = new Map<string, Omitted[]>();

  constructor(sources: ClaimSources & { readonly clock: Clock }, deadLetters: DeadLetters) {
    this.#sources = sources;
    this.#deadLetters = deadLetters;
  }

  /** A message moves from its queue to a letter, and back with a retry, so the queues are asked before and after. */
  async claims(questions: readonly Question[]): Promise<Claim[]> {
    const named = namedLetterTopics(this.#sources.storage);
    const before = await this.#inQueues(questions);
    const originals = await this.#originals(questions, named);
    // a work queue that receives dead letters is their reader
    const asked = questions.filter(({ topic, purpose }) => purpose !== 'work-queue' && mayHaveLetters(topic, named));
    const pending: Claim[] = [];
    for (const { topic, shard } of asked) pending.push(await this.#pending(this.#sources.storage.shard(topic, shard)));
    if (originals === undefined && pending.length === 0) return before.map(claimOf);
    const all = [...before, ...(await this.#inQueues(questions))];
    const distinct = new Map(all.map((need) => [JSON.stringify(need), need]));
    return [...(originals ?? []), ...pending, ...[...distinct.values()].map(claimOf)];
  }

  /** The first offset of a dead-letter shard that is pending, or was retried and is unfinished. */
  async firstNeeded(shard: Shard): Promise<number> {
    let before = (await shard.offsets()).lastStable;
    for await (const { record } of this.#deadLetters.list(shard)) {
      before = Math.min(before, record.offset);
      break;
    }
    const needs = await needsFor(this.#sources, [{ topic: shard.topic, shard: shard.index, before }]);
    return needs.reduce((first, { from }) => Math.min(first, from), before);
  }

  async #inQueues(questions: readonly Question[]): Promise<NamedNeed[]> {
    return (await needsFor(this.#sources, questions)).filter(({ what }) => what === 'letters');
  }

  async #pending(shard: Shard): Promise<Claim> {
    const isHandled = await this.#deadLetters.handledIn(shard);
    const reader = readerOf(shard.topic);
    const wants = (record: StoredRecord) => (!isHandled(record.offset) && historyOf(record) ? reader : undefined);
    return { ...sourceOf(shard), reader, from: 0, wants };
  }

  /** Undefined if no topic can have such letters. A written retention does not wait for their topics to be read. */
  async #originals(questions: readonly Question[], named: ReadonlySet<string>): Promise<Claim[] | undefined> {
    const { storage } = this.#sources;
    const asked = questions.filter(({ purpose }) => purpose !== 'written');
    const topics = letterTopicsFor(
      storage,
      asked.map(({ topic }) => topic),
      named,
    );
    for (const id of this.#omitted.keys()) if (storage.topicById(id) === undefined) this.#omitted.delete(id);
    if (topics.length === 0) return undefined;
    const claims: Claim[] = [];
    for (const topic of topics) {
      const histories: History[][] = [];
      for (const shard of storage.shards(topic)) histories.push(await this.#omittedIn(shard));
      const byShard = Map.groupBy(histories.flat(), (history) => `${history.topic}/${history.shard}`);
      for (const { topic: source, shard } of asked) {
        const times = new Map(
          byShard.get(`${source.name}/${shard}`)?.map(({ offset, timestamp }) => [offset, timestamp]),
        );
        if (times.size === 0) continue;
        const reader = readerOf(topic);
        const from = [...times.keys()].reduce((first, offset) => Math.min(first, offset));
        const wants = ({ offset, timestamp }: StoredRecord) => (times.get(offset) === timestamp ? reader : undefined);
        claims.push({ topicId: source.id, shard, reader, from, wants });
      }
    }
    return claims;
  }

  /** Reads only what the shard has gained since the last call. */
  async #omittedIn(shard: Shard): Promise<History[]> {
    const { logStart, lastStable } = await settledOffsets(this.#sources.clock, shard);
    const ofTopic = this.#omitted.get(shard.topic.id) ?? [];
    this.#omitted.set(shard.topic.id, ofTopic);
    const earlier = ofTopic[shard.index];
    const isValid = earlier !== undefined && earlier.from <= logStart && earlier.to <= lastStable;
    const known = isValid ? earlier : { from: 0, to: 0, letters: new Map() };
    known.from = logStart;
    ofTopic[shard.index] = known;
    if (known.letters.size > 0) {
      const isHandled = await this.#deadLetters.handledIn(shard);
      for (const offset of known.letters.keys())
        if (offset < logStart || isHandled(offset)) known.letters.delete(offset);
    }
    if (known.to < lastStable)
      for await (const { record, history } of this.#deadLetters.list(shard, known.to)) {
        if (known.letters.size >= MAX_OMITTED)
          throw new StorageError('BACKPRESSURE', `${shard.topic.name} has too many dead letters without content`);
        if (history.omitted === true) known.letters.set(record.offset, history);
        known.to = record.offset + 1;
      }
    known.to = Math.max(known.to, lastStable);
    return [...known.letters.values()];
  }
}

function claimOf({ kind, name, topicId, shard, from, offsets }: NamedNeed): Claim {
  const reader = `dead letters of ${kind} ${JSON.stringify(name)}`;
  const wanted = offsets && new Set(offsets);
  return {
    topicId,
    shard,
    from,
    reader,
    ...(wanted && { wants: ({ offset }) => (wanted.has(offset) ? reader : undefined) }),
  };
}

function readerOf({ name, internal }: Topic): string {
  return internal ? 'dead letters of HTTP queues' : `dead letters in ${name}`;
}
