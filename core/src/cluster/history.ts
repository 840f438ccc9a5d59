/**
 * After all members have gone back to a backup, a volume from before that has the right ids but another history. Marks
 * in Meta tell the two apart: a member must have each mark of its own history up to the revision that it has applied.
 */
import type { Meta, MetaEntry } from '../meta/port.ts';
import type { Random } from '../runtime/world.ts';

export const HISTORY_KEY = 'cluster/history';
const MAX_MARKS = 32;
const NAME_LENGTH = 8;

export interface History {
  readonly revision: number;
  /** Words of the form `<name>@<revision>`, oldest first. */
  readonly marks: string;
}

/** Call it whenever Meta may have gone back. Does nothing if there is a mark with this name. */
export async function markHistory(meta: Meta, random: Random, from: string = random.uuid()): Promise<void> {
  const name = from.slice(0, NAME_LENGTH);
  const found = await meta.get(HISTORY_KEY);
  const marks = wordsOf(marksIn(found));
  if (marks.some((mark) => mark.startsWith(name))) return;
  const value = Buffer.from([...marks, name].slice(-MAX_MARKS).join(' '));
  const guards = [{ key: HISTORY_KEY, revision: found?.revision ?? 0 }];
  // after a conflict, another node's mark serves as well
  await meta.commit({ id: random.uuid(), guards, puts: [{ key: HISTORY_KEY, value }] });
}

/** The newest mark has the revision of the row. */
export function marksIn(row: Pick<MetaEntry, 'value' | 'revision'> | undefined): string {
  return row === undefined ? '' : `${Buffer.from(row.value).toString()}@${row.revision}`;
}

/** False also if one is too far behind the other to tell. */
export function haveForked(one: History, other: History): boolean {
  return lacksMarkOf(one, other) || lacksMarkOf(other, one);
}

function lacksMarkOf(one: History, other: History): boolean {
  const own = wordsOf(one.marks);
  const from = own.length < MAX_MARKS ? 0 : revisionOf(own[0]);
  return wordsOf(other.marks).some(
    (mark) => from <= revisionOf(mark) && revisionOf(mark) <= one.revision && !own.includes(mark),
  );
}

function wordsOf(marks: string): string[] {
  return marks === '' ? [] : marks.split(' ');
}

function revisionOf(mark = ''): number {
  return Number(mark.split('@')[1]);
}
