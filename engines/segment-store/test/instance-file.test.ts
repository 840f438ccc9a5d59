import { SeededRandom } from '@robustmq/core/internal/testing';
import { describe, expect, test } from 'vitest';
import { readInstance, writeInstance } from '../src/instance-file.ts';
import { errorWithCode, MemoryDisk } from './memory-disk.ts';

const UUID = '01234567-89ab-4cde-8f01-23456789abcd';

describe('the INSTANCE file', () => {
  test('round-trips, and is durable before it is used', async () => {
    const disk = new MemoryDisk();
    const written = await writeInstance(disk.fs, '/r', new SeededRandom(1));
    expect(written).toMatch(/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/);
    expect(disk.files.get('/r/INSTANCE')?.toString()).toBe(`RMQL 2\n${written}\n`);
    expect(disk.calls).toEqual([
      'create /r/INSTANCE.tmp',
      'write /r/INSTANCE.tmp',
      'sync /r/INSTANCE.tmp',
      'rename /r/INSTANCE',
      'syncDirectory /r',
    ]);
    expect(await readInstance(disk.fs, '/r')).toEqual({ incarnation: written, format: 2 });
    expect(disk.openHandles).toBe(0);
  });

  test.each(['write', 'sync', 'rename', 'syncDirectory'])(
    'is never left incomplete when a step fails: %s',
    async (step) => {
      const disk = new MemoryDisk();
      disk.fault = (call) => (call.startsWith(step) ? errorWithCode('EIO') : undefined);
      await expect(writeInstance(disk.fs, '/r', new SeededRandom(1))).rejects.toMatchObject({ code: 'EIO' });
      // the next start would treat a partial file as corruption, and refuse to open
      expect(disk.files.has('/r/INSTANCE')).toBe(step === 'syncDirectory');
    },
  );

  test('is absent in a new directory', async () => {
    expect(await readInstance(new MemoryDisk().fs, '/r')).toBeUndefined();
  });

  test.each([
    ['valid', `RMQL 1\n${UUID}\n`, UUID],
    ['with trailing data', `RMQL 1\n${UUID}\nwhat a later release adds${'.'.repeat(400)}`, UUID],
    ['of the format with direct writes', `RMQL 2\n${UUID}\n`, UUID],
    ['of a later format', `RMQL 3\n${UUID}\n`, 'FORMAT_TOO_NEW'],
    ['of a later format that has two digits', `RMQL 12\n${UUID}\n`, 'FORMAT_TOO_NEW'],
    ['of a later format that has no uuid', 'RMQL 3\nwho knows', 'FORMAT_TOO_NEW'],
    ['without a uuid', 'RMQL 1\nwho knows', 'CORRUPT'],
    ['with a truncated uuid', `RMQL 1\n${UUID.slice(0, 35)}\n`, 'CORRUPT'],
    ['with an upper-case uuid', `RMQL 1\n${UUID.toUpperCase()}\n`, 'CORRUPT'],
    ['empty', '', 'CORRUPT'],
    ['with the wrong magic', `RMQX 1\n${UUID}\n`, 'CORRUPT'],
    ['with a leading space', ` RMQL 1\n${UUID}\n`, 'CORRUPT'],
    ['without a version', `RMQL \n${UUID}\n`, 'CORRUPT'],
    ['full of zeros', '\0'.repeat(50), 'CORRUPT'],
  ])('is parsed or refused: %s', async (_, text, expected) => {
    const disk = new MemoryDisk();
    disk.files.set('/r/INSTANCE', Buffer.from(text));
    if (expected === UUID)
      expect(await readInstance(disk.fs, '/r')).toEqual({ incarnation: UUID, format: Number(text[5]) });
    else
      await expect(readInstance(disk.fs, '/r')).rejects.toMatchObject({
        code: expected,
        where: '/r/INSTANCE',
        hint: expect.stringContaining(expected === 'CORRUPT' ? 'RMQL 2' : 'newer'),
      });
    expect(disk.openHandles).toBe(0);
  });
});
