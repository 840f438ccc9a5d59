import { expect, test } from 'vitest';
import { following, sourceAt, startMirror } from './sides.ts';

test('an excluded topic is not copied, but an existing mirror keeps following', async () => {
  const { source, target, mirror: first } = await following();
  await first.close();
  for (const name of ['t', 'test', 'wanted']) await source.write(name, ['x']);
  const mirror = startMirror(source, target, { sources: [sourceAt(source.port, { topics: ['!t*', '*', '!none'] })] });
  for (const name of ['t', 'wanted']) await expect.poll(() => target.records(name)).toEqual(await source.records(name));
  expect(target.storage.topic('test')).toBeUndefined();
  expect((await mirror.status()).sources).toMatchObject([{ skipped: [], unmatched: [] }]);
});
