import assert from 'node:assert/strict';
import { isStorageError, type StorageEngine } from '@robustmq/core';
import { BASE_TIMESTAMP, type BatchOptions, batch, logOf, readAll } from '../batches.ts';
import type { EngineTrial } from '../check.ts';
import { withTimeout } from '../faults-io/ledger.ts';
import { chunks, open } from './segments.ts';

const BATCHES = 5;
/** Id of the open segment, which core would recover after a restart. */
const OPEN_SEGMENT_ID = 'open';

/**
 * Writes one segment in each state and waits for the acknowledgements: ingested, plus sealed and open if the engine
 * supports appends. Their contents include `tag`, but their ids do not. `tag` must be lowercase letters.
 */
export async function writeOneOfEach(
  { definition }: Pick<EngineTrial, 'definition'>,
  engine: StorageEngine,
  tag: string,
): Promise<void> {
  const made = (kind: string): Uint8Array[] => {
    const of = (base: number): BatchOptions => ({ base, tag: `${tag}-${kind}`, timestamps: [BASE_TIMESTAMP + base] });
    return Array.from({ length: BATCHES }, (_, base) => batch(of(base)));
  };
  const state = (kind: string): Uint8Array => Buffer.from(`${tag}-${kind}`);
  const options = { base: 0, end: BATCHES, epoch: 1, state: state('copied'), uid: tag };
  await withTimeout('an ingest', engine.ingest('copied', options, chunks(...made('copied'))));
  if (!definition.capabilities.append) return;
  for (const kind of ['sealed', OPEN_SEGMENT_ID]) {
    const writer = await withTimeout('create', open(engine, { id: kind, state: state(kind) }));
    await withTimeout('appends', Promise.all(made(kind).map((bytes, base) => writer.append([bytes], { base }))));
    if (kind !== OPEN_SEGMENT_ID) await withTimeout('seal', writer.seal());
  }
}

/**
 * A comparable summary of an engine's segments. For each id it holds the state, the batches and the result of a
 * timestamp lookup, or an error code.
 */
export type SegmentSummaries = Readonly<Record<string, string>>;

/**
 * Reads back everything that {@link writeOneOfEach} wrote. To see the effect of an event, compare the summaries from
 * before and after it. A defect that appears in both summaries is left to other checks. If `epoch` is given, the open
 * segment is recovered first.
 */
export async function summarizeSegments(engine: StorageEngine, epoch?: number): Promise<SegmentSummaries> {
  const ids = await resultOrErrorCode(async () => (await engine.list({ prefix: '', limit: 100 })).join(' '));
  const answers: Record<string, string> = { ids };
  for (const id of ['copied', 'sealed', OPEN_SEGMENT_ID])
    answers[id] = await resultOrErrorCode(async () => {
      const end = id === OPEN_SEGMENT_ID && epoch !== undefined ? (await engine.recover(id, { epoch })).end : undefined;
      const reader = await engine.openReader(id);
      const batches = (await readAll(logOf(reader))).map(({ base, body }) => `${base}: ${textIn(body)}`);
      const [state, found] = [await reader.state(), await reader.offsetForTimestamp(BASE_TIMESTAMP + 2)];
      await reader.close();
      return `${end === undefined ? '' : `end ${end}, `}state ${textIn(state)}, ${batches.join(', ')}, by time ${found}`;
    });
  return answers;
}

/** Asserts that the engine holds everything that {@link writeOneOfEach} wrote with this tag. */
export function assertAllPresent(
  { definition }: Pick<EngineTrial, 'definition'>,
  answers: SegmentSummaries,
  tag: string,
): void {
  for (const id of definition.capabilities.append ? ['copied', 'sealed', OPEN_SEGMENT_ID] : ['copied']) {
    const batches = Array.from({ length: BATCHES }, (_, base) => `${base}: ${tag}-${id}`).join(', ');
    assert.equal(
      answers[id]?.replace(/^end \d+, /, ''),
      `state ${tag}-${id}, ${batches}, by time 2`,
      `the segment ${id}`,
    );
  }
}

async function resultOrErrorCode(query: () => Promise<string>): Promise<string> {
  try {
    return await withTimeout('the answer', query());
  } catch (error) {
    return isStorageError(error) ? error.code : String(error);
  }
}

/** Extracts the marker that {@link writeOneOfEach} wrote, or reports the length if there is none. */
function textIn(bytes: Uint8Array): string {
  const text = Buffer.from(bytes).toString('latin1');
  return /[a-z]+-(copied|sealed|open)/.exec(text)?.[0] ?? `${bytes.length} bytes`;
}
