import { StorageError } from '@robustmq/core';
import { expect, it } from 'vitest';
import { DAY, ErasureWorld, HOUR, MINUTE } from './erasure-world.ts';

/** Applies the next commit of an image, loses the reply, and has forgotten the commit when a retry gets through. */
function loseReplyOfImage({ meta, clock, random }: ErasureWorld, awayMs: number): void {
  const commitEach = meta.commitEach.bind(meta);
  let lost: { readonly id: string; readonly at: number } | undefined;
  meta.commitEach = async (mutations) => {
    const [first] = mutations;
    if (lost === undefined && first.puts?.[0].key.includes('/seg/')) {
      lost = { id: first.id, at: clock.monotonic() };
      await commitEach(mutations);
    }
    if (first.id !== lost?.id) return commitEach(mutations);
    if (clock.monotonic() - lost.at < awayMs) throw new StorageError('META_UNAVAILABLE', 'cut off');
    return commitEach(mutations.map((mutation) => ({ ...mutation, id: random.uuid() })));
  };
}

it.each(['objects', 'files'])('records in %s survive a commit that Meta applied and then forgot', async (kind) => {
  const world = await new ErasureWorld(kind).start();
  await world.create({ audit: {} });
  await world.append({ audit: ['keep-me'] });
  loseReplyOfImage(world, 40 * MINUTE);
  await world.run(world.shard('audit').log.rollNow());
  await world.clock.advance(8 * HOUR);
  await world.restart();
  expect(await world.read('audit')).toEqual(['0:keep-me']);
  await world.run(world.storage.deleteTopic('audit'));
  await world.clock.advance(DAY);
  expect(world.holding('keep-me')).toEqual([]);
  await world.stop();
});
