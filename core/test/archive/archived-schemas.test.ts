import { rowCodec } from '@robustmq/core/internal/meta';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { resumeSchemas } from '../../src/recovery/schema-rows.ts';

const KEY = 'schema/subject/s';
const codec = rowCodec('Y', 1, (json) => json);
const versionsOf = (ids) => ids.map((id) => ({ id, version: id }));

test.each([
  ['gets a newer version', [1], 0, [1, 2, 3]],
  ['does not get back an erased version', [1, 3], 1, [1, 3]],
  ['does not get back its erased last version', [1, 2], 1, [1, 2]],
  ['that was deleted and registered again stays as it is', [4], 0, [4]],
  ['that was registered again gets no older version from a regretted takeover', [3], 0, [3]],
])('in a takeover, a subject %s', async (_, own, erased, expected) => {
  const meta = new MemoryMeta();
  const puts = [
    { key: KEY, value: codec.encode({ subject: { versions: versionsOf(own), erased } }) },
    { key: 'schema/head', value: codec.encode({ head: { lastId: own.at(-1) + erased } }) },
  ];
  await meta.commit({ id: 'own', puts });
  await resumeSchemas(
    meta,
    new SeededRandom(1),
    new Map([[KEY, codec.encode({ subject: { versions: versionsOf([1, 2, 3]) } })]]),
  );
  expect(codec.decode((await meta.get(KEY)).value, KEY).subject.versions).toEqual(versionsOf(expected));
});
