import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Sequence, Step } from './run.ts';

/** The broker limits that the CONNACKs in the sequences expect. */
export const BROKER_LIMITS = { topicAliasMaximum: 10, maxPacketBytes: 2_000_000, receiveMaximum: 20 } as const;

interface Group {
  readonly group: string;
  readonly ver?: number;
  readonly connect?: boolean;
  readonly expect_disconnect?: boolean;
  readonly tests: readonly (Omit<Group, 'tests'> & { readonly name: string; readonly msgs: readonly Step[] })[];
}

/** Loads all sequences of a folder and gives each a unique name. */
export function loadSequences(folder: string): Sequence[] {
  const found: Sequence[] = [];
  const seen = new Map<string, number>();
  for (const file of readdirSync(folder)
    .filter((name) => name.endsWith('.json'))
    .sort()) {
    // the format is described in the folder's README
    const groups = JSON.parse(readFileSync(join(folder, file), 'utf8')) as Group[];
    for (const group of groups)
      for (const one of group.tests) {
        const name = `${group.group} ${one.name}`.replace(/\s+/g, ' ').trim();
        const count = (seen.get(name) ?? 0) + 1;
        seen.set(name, count);
        found.push({
          id: count === 1 ? name : `${name} #${count}`,
          version: one.ver ?? group.ver ?? 4,
          connect: one.connect ?? group.connect ?? true,
          expectDisconnect: one.expect_disconnect ?? group.expect_disconnect ?? true,
          steps: one.msgs,
        });
      }
  }
  return found;
}
