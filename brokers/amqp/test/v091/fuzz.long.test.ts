import { expect, test } from 'vitest';
import { fuzz } from './fuzz.ts';

test('mutated frames get valid protocol responses and leak nothing', async () => {
  const answers = Object.keys(await fuzz(1, 2000));
  for (const code of [501, 503, 505]) expect(answers).toContain(`connection.close ${code}`);
  expect(answers).toEqual(expect.arrayContaining(['no error', 'channel.close 406']));
}, 60_000);
