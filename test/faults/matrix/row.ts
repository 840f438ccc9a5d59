/** A row of the result table: the outcome of moving a topic between one pair of engines. */
export interface Row {
  readonly from: string;
  readonly to: string;
  /** The number of segments moved. */
  readonly segments: number;
  readonly bytes: number;
  readonly acknowledged: number;
  /** From the operator's command until all data was in place, including crash and restart. */
  readonly seconds: number;
  /** The number of kills during the move. */
  readonly kills: number;
  readonly wasInTheMiddle: boolean;
  readonly lost: number;
  readonly repeated: number;
  readonly renumbered: number;
  /** Records that were changed, invented, reordered, or delivered wrongly to a subscriber. */
  readonly other: number;
  /** Records acknowledged in memory and lost with the process, which that engine's declared durability allows. */
  readonly lostWithProcess: number;
  readonly details: readonly string[];
}

/** Whether there was no violation and the pair was really tested: data was moved, and a crash interrupted the move. */
export function isClean({ lost, repeated, renumbered, other, segments, wasInTheMiddle }: Row): boolean {
  return lost + repeated + renumbered + other === 0 && segments > 0 && wasInTheMiddle;
}

const WIDTHS = [24, 8, 9, 6, 6, 10, 6, 8, 10, 6, 17, 10];

export const TABLE_HEADER: string = cells([
  'from -> to',
  'segments',
  'bytes',
  's',
  'kills',
  'in middle',
  'lost',
  'repeated',
  'renumbered',
  'other',
  'lost with process',
  'seed',
]);

export function line(row: Row, seed: number): string {
  return cells([
    `${row.from} -> ${row.to}`,
    row.segments,
    row.bytes,
    row.seconds.toFixed(1),
    row.kills,
    row.wasInTheMiddle ? 'yes' : 'NO',
    row.lost,
    row.repeated,
    row.renumbered,
    row.other,
    row.lostWithProcess,
    seed,
  ]);
}

function cells(values: readonly (string | number)[]): string {
  const padded = values.map((value, i) => {
    const width = WIDTHS[i] ?? 0;
    return i === 0 ? String(value).padEnd(width) : String(value).padStart(width);
  });
  return padded.join('  ');
}
