import type { Config } from '@robustmq/core/internal/config';
import type { Bootstrap } from '@robustmq/meta';
import { MemoryPlan } from '../memory/memory-plan.ts';
import { raftDirOf } from './data-directory.ts';
import { journalOf, wantsJournal, withJournal } from './journal.ts';
import { usesRaft } from './uses-raft.ts';

/** How a node divides its memory total. It counts the Meta and the journal that the node gets when it starts. */
export async function memoryPlanOf(config: Config, begin?: Bootstrap): Promise<MemoryPlan> {
  if (config.meta.use === 'etcd')
    return new MemoryPlan(wantsJournal(config) ? withJournal(config, await journalOf(config)) : config);
  // opening the data directory explains why it cannot be read
  const isMember = await usesRaft(config, raftDirOf(config.data), begin).catch(() => false);
  if (!isMember) return new MemoryPlan(config);
  return new MemoryPlan(withJournal({ ...config, meta: { ...config.meta, use: 'raft' } }, await journalOf(config)));
}
