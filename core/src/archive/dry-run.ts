import type { ArchiveReader } from '../engine.ts';
import type { Meta } from '../meta/port.ts';
import { type RestoreOptions, type RestoreReport, restoreArchive } from './restore.ts';

const DONE = { ok: true, revision: 1 } as const;

const EMPTY: Pick<Meta, 'get' | 'list'> = {
  get: async () => undefined,
  list: async () => ({ entries: [], revision: 0, more: false }),
};

/** Runs a whole restore, but keeps none of its changes. Needs readers from `openArchive`. */
export function dryRunRestore(options: Omit<RestoreOptions, 'meta'>): Promise<RestoreReport> {
  const otherTiers = (options.otherTiers ?? []).map(withoutAdoption);
  return restoreArchive({ ...withoutAdoption(options), otherTiers, meta: withoutCommits() });
}

export function withoutAdoption<Tier extends { readonly reader: ArchiveReader }>(tier: Tier): Tier {
  return { ...tier, reader: { ...tier.reader, adopt: async () => ({ incarnation: tier.reader.cluster }) } };
}

export function withoutCommits(meta: typeof EMPTY = EMPTY): Meta {
  return {
    get: (key) => meta.get(key),
    list: (options) => meta.list(options),
    commit: async () => DONE,
    commitEach: async (mutations) => mutations.map(() => DONE),
    async *watch() {},
  };
}
