import { expect, test } from 'vitest';
import { findNewest, removeOld } from '../../src/guard/lease/slots.ts';

async function written(count, mayRemove = (_slot) => true) {
  const slots = new Set();
  for (let slot = 1, cleared = 0; slot <= count; slot++) {
    const remove = async (old) => (mayRemove(slot) ? slots.delete(old) : Promise.reject(new Error('refused')));
    cleared = await removeOld(remove, cleared, slot - 1);
    slots.add(slot);
  }
  return slots;
}

async function search(exists, hint, isThorough = false) {
  let reads = 0;
  const found = await findNewest(async (slot) => (++reads && exists(slot) ? 'x' : undefined), hint, isThorough);
  return { slot: found?.slot, reads };
}

test('the newest slot is found from every earlier one, and after a failed write', async () => {
  const wrong = [];
  for (let count = 1; count <= 70; count++) {
    const slots = await written(count);
    for (let hint = 0; hint <= count + 1; hint++)
      if ((await search((slot) => slots.has(slot), hint)).slot !== count) wrong.push({ count, hint });
  }
  expect(wrong).toEqual([]);
});

test('few slots remain, also after a time in which the store refused to remove any', async () => {
  expect([...(await written(27))]).toEqual([1, 2, 4, 8, 16, 20, 22, 23, 24, 25, 26, 27]);
  expect(await written(1000, (slot) => slot > 500)).toEqual(await written(1000));
});

test('a thorough search is not misled by a slot that was written again after its removal', async () => {
  const slots = (await written(100)).add(37);
  expect(await search((slot) => slots.has(slot), 37, true)).toMatchObject({ slot: 100 });
});

test('a century of slots that cannot be removed takes two reads with a hint, and under 1,000 without', async () => {
  const newest = 100 * 365 * 8640 + 1;
  expect(await search((slot) => slot <= newest, newest)).toEqual({ slot: newest, reads: 2 });
  const { slot, reads } = await search((one) => one <= newest, 0);
  expect([slot, reads < 1000]).toEqual([newest, true]);
});
