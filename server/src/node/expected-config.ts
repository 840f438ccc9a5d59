import type { Config } from '@robustmq/core/internal/config';
import type { Bootstrap } from '@robustmq/meta';
import { raftDirOf } from './data-directory.ts';
import { journalToRun, withJournal } from './journal.ts';
import { usesRaft } from './uses-raft.ts';

/** The configuration with the Meta and the journal that the node gets when it starts. It does not read Meta. */
export async function expectedConfig(config: Config, begin?: Bootstrap): Promise<Config> {
  // opening the data directory explains why it cannot be read
  const isMember = await usesRaft(config, raftDirOf(config.data), begin).catch(() => false);
  const journal = await journalToRun(config, isMember, async () => false);
  if (journal === undefined) return config;
  return withJournal(isMember ? { ...config, meta: { ...config.meta, use: 'raft' } } : config, journal);
}
