import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { WatchHub } from '../../src/meta/watch-hub.ts';

test('a waiting watcher does not fall behind because of changes to other keys', async () => {
  const hub = new WatchHub(0, 2);
  const publish = (revision: number, key: string) => hub.publish(revision, [{ type: 'delete', key, revision }]);
  const watcher = hub.watch({ prefix: 'a/', from: 0, signal: new AbortController().signal });
  const first = watcher.next();
  await setImmediate();
  for (let revision = 1; revision <= 10; revision++) publish(revision, 'b/1');
  publish(11, 'a/1');
  publish(12, 'b/1');
  expect((await first).value).toMatchObject([{ revision: 11 }]);
});
