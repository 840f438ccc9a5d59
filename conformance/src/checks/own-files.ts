import { systemRandom } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { type Check, type EngineTrial, moduleOf, NotClaimed, workshopOf } from '../check.ts';
import { record } from '../faults/recording.ts';
import { withScratch, withTempDir } from '../faults/scratch.ts';
import { type DiskCheck, diskChecks } from '../faults-os/disk-checks.ts';
import { type ItemStore, METHODS } from '../items/item.ts';
import { ItemLedger } from '../items/item-ledger.ts';
import { segmentItems } from '../items/segment-items.ts';
import { declaredStore } from '../stores/ports.ts';
import { writeOneOfEach } from './one-of-each.ts';

/** For engines that bypass `ctx.fs`. */
export const ownFileChecks: readonly Check[] = diskChecks({
  writes: 'SHARD-314',
  syncs: 'SHARD-315',
  calls: 'SHARD-316',
}).map((check) => ({ ...check, level: 'MUST', subject: 'engine', run: (trial: EngineTrial) => runOn(trial, check) }));

async function runOn(trial: EngineTrial, check: DiskCheck): Promise<void> {
  const { definition, harness } = trial;
  if (declaredStore(definition) !== undefined) throw new NotClaimed('the checks of its store cover this');
  if (await usesOnlyCtxFs(trial)) throw new NotClaimed('the faults that are injected into ctx.fs cover this');
  const workshop = workshopOf(harness);
  const module = moduleOf(harness);
  await withTempDir('files', async (dir) => {
    const meta = new MemoryMeta();
    const target = { config: workshop.configOn(meta), node: 1, dir, root: systemRandom.uuid() };
    let store: ItemStore | undefined;
    const open = async (): Promise<ItemStore> => {
      await store?.close();
      store = segmentItems((await workshop.open({ dir, meta })).instance, definition.capabilities.append);
      return store;
    };
    const ledger = new ItemLedger(METHODS.SHARD);
    await check.run({ series: 'SHARD', module, target, meta, ledger, open }, trial).finally(() => store?.close());
  });
}

async function usesOnlyCtxFs(trial: EngineTrial): Promise<boolean> {
  if (trial.harness.link !== undefined) return false;
  const recording = await withScratch((dir) =>
    record(workshopOf(trial.harness), dir, async ({ start }) => await writeOneOfEach(trial, await start(), 'probe')),
  );
  return recording !== undefined;
}
