/** Tells readers that a written retention is about to delete records that they are owed, and counts those. */
import type { StoredRecord } from '../../batch/records.ts';
import type { SegmentRow } from '../../chain/chain.ts';
import { Pace } from '../../runtime/async/pace.ts';
import type { LogView } from '../log-view.ts';
import { readableChunks, type Source } from '../read/readable.ts';
import { useSegment } from '../read/reading.ts';
import { batchesIn, messagesIn, readerOwed } from '../readers/claims.ts';
import type { CountedClaim } from '../readers/readers.ts';

const MAX_LOGGED_READERS = 5;

export async function reportLosses(
  log: LogView,
  rows: readonly SegmentRow[],
  claims: readonly CountedClaim[],
): Promise<void> {
  const sealed = rows.filter(({ state }) => state === 'SEALED');
  const readers = new Set<string>();
  let total = 0;
  for (const claim of claims) {
    const from = Math.max(claim.from, log.logStart);
    const note = (reader: string, records: number): void => {
      if (records > 0 && readers.size < MAX_LOGGED_READERS) readers.add(reader);
      total += records;
    };
    const before = total;
    // without a filter, the chain says how many they are, so a store that is down delays nothing
    if (claim.wants === undefined) note(claim.reader, recordsFrom(sealed, from));
    const records = owedRecords(log, sealed, claim, (reader) => claim.wants && note(reader, 1));
    if (claim.lose !== undefined) await claim.lose(records);
    else if (claim.wants !== undefined) for await (const _ of records);
    claim.lost.value += total - before;
  }
  if (total > 0)
    log.environment.logger.warn(
      { shard: log.where, records: total, readers: [...readers] },
      'the configured retention deletes records that readers are still owed',
    );
}

/** Transaction markers count as records. */
function recordsFrom(rows: readonly SegmentRow[], from: number): number {
  return rows.reduce(
    (sum, { base, end, records = end - base }) => sum + Math.min(records, Math.max(0, end - Math.max(from, base))),
    0,
  );
}

async function* owedRecords(
  log: LogView,
  rows: readonly SegmentRow[],
  claim: CountedClaim,
  found: (reader: string) => void,
): AsyncGenerator<StoredRecord> {
  const pace = new Pace(log.environment.clock);
  const from = Math.max(claim.from, log.logStart);
  for await (const chunk of readableParts(log, rows, from))
    for (const batch of batchesIn(chunk))
      for (const record of await messagesIn(batch)) {
        const reader = record.offset < from ? undefined : readerOwed([claim], record);
        const turn = pace.step();
        if (turn !== undefined) await turn;
        if (reader === undefined) continue;
        found(reader);
        yield record;
      }
}

/** Damage must not keep the readers from hearing of the other records. */
async function* readableParts(log: LogView, rows: readonly SegmentRow[], from: number): AsyncGenerator<Uint8Array> {
  for (const row of rows) {
    const { base, end } = row;
    const read: Source['read'] = (at, options) => useSegment(log, row, (reader) => reader.read(at, options));
    for await (const { bytes } of readableChunks([{ base, end, read }], { base: Math.max(base, from), end }))
      yield bytes;
  }
}
