import type { ArchiveReader } from '../engine.ts';
import type { Meta } from '../meta/port.ts';
import { type RestoreOptions, type RestoreReport, restoreArchive } from './restore.ts';

const DONE = { ok: true, revision: 1 } as const;

/** Is empty, and stays so. */
const NO_META: Meta = {
  get: async () => undefined,
  list: async () => ({ entries: [], revision: 0, more: false }),
  commit: async () => DONE,
  commitEach: async (mutations) => mutations.map(() => DONE),
  async *watch() {},
};

/** Runs a whole restore, but keeps none of its changes. Needs readers from `openArchive`. */
export function dryRunRestore(options: Omit<RestoreOptions, 'meta'>): Promise<RestoreReport> {
  const readOnly = <Tier extends { readonly reader: ArchiveReader }>(tier: Tier): Tier => ({
    ...tier,
    reader: { ...tier.reader, adopt: async () => ({ incarnation: tier.reader.cluster }) },
  });
  return restoreArchive({ ...readOnly(options), otherTiers: (options.otherTiers ?? []).map(readOnly), meta: NO_META });
}
