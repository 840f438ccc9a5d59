import { expect, it } from 'vitest';
import { acknowledgementsIn } from '../src/faults-os/acknowledgements.ts';
import { TracedDisk } from '../src/faults-os/traced-disk.ts';

const mark = (text: string) => `1 openat(AT_FDCWD</>, "/dev/null/${text}", O_RDONLY) = -1 ENOTDIR`;
const open = (flags: string) => `1 openat(AT_FDCWD</>, "/d/log", ${flags}) = 5</d/log>`;
const WRITE = '1 write(5</d/log>, ""..., 100) = 100';
const SYNC = '2 fdatasync(5</d/log>) = 0';
const SYNC_DIR = '2 fsync(6</d>) = 0';
const [SYNC_BEGINS, SYNC_ENDS] = ['2 fsync(5</d/log> <unfinished ...>', '2 <... fsync resumed>) = 0'];
const MAP = '1 mmap(NULL, 4096, PROT_READ|PROT_WRITE, MAP_SHARED, 5</d/log>, 0) = 0x1000';
const RENAME = '1 renameat(6</d>, "log", 6</d>, "new") = 0';

it.each([
  ['a sync on another thread', [WRITE, SYNC_BEGINS, SYNC_ENDS], 'durable'],
  ['O_DSYNC', [open('O_WRONLY|O_DSYNC'), WRITE], 'durable'],
  ['an unsynced text log beside the data', [WRITE, SYNC, '3 write(7</d/LOG>, ""..., 900) = 900'], 'durable'],
  ['msync', [MAP, '1 msync(0x1000, 4096, MS_SYNC) = 0'], 'durable'],
  ['a synced new name', [open('O_CREAT'), WRITE, SYNC, RENAME, SYNC_DIR], 'durable'],
  ['an asynchronous msync', [MAP, '1 msync(0x1000, 4096, MS_ASYNC) = 0'], 'unsynced'],
  ['a sync that has not ended', [WRITE, SYNC_BEGINS], 'unsynced'],
  ['a sync that began before the write', [SYNC_BEGINS, WRITE, SYNC_ENDS], 'unsynced'],
  ['a sync of only the directory', [WRITE, SYNC_DIR], 'unsynced'],
  ['a reused descriptor', [open('O_DSYNC'), open('O_WRONLY'), WRITE], 'unsynced'],
  ['a repeated sync', [WRITE, '2 fsync(5</d/log>) = -1 EIO', SYNC], 'sync failed'],
  ['a new file', [open('O_CREAT'), WRITE, SYNC], 'unsynced name'],
  ['a new directory', ['1 mkdir("/d", 0777) = 0', WRITE, SYNC, SYNC_DIR], 'unsynced name'],
  ['a rename after the last sync', [WRITE, SYNC, SYNC_DIR, RENAME], 'unsynced name'],
  ['a socket', ['1 write(5<socket:[9]>, ""..., 100) = 100'], 'unseen'],
])('judges a write with %s', (_, lines, state) => {
  const disk = new TracedDisk({ real: (path) => path, existedBefore: () => false });
  expect(acknowledgementsIn([mark('begin'), ...lines, mark('100')].join('\n'), disk)).toMatchObject([{ state }]);
});

const JOURNAL = ['1 write(7</d/journal>, ""..., 9) = 9', '1 fsync(7</d/journal>) = 0'];
const UNLINK = '1 unlink("/d/journal") = 0';

it.each([
  ['an unsynced commit record', [WRITE, SYNC, WRITE], '/d/log'],
  ['a synced commit record', [WRITE, SYNC, WRITE, SYNC], undefined],
  ['an unsynced deletion of a rollback journal', [...JOURNAL, WRITE, SYNC, UNLINK], '/d/journal'],
  ['a synced deletion of a rollback journal', [...JOURNAL, WRITE, SYNC, UNLINK, SYNC_DIR], undefined],
])('tells what is pending after %s', (_, lines, pending) => {
  const disk = new TracedDisk({ real: (path) => path, existedBefore: () => false });
  expect(acknowledgementsIn([mark('begin'), ...lines, mark('100')].join('\n'), disk)[0].pending).toBe(pending);
});

it.each([
  [[], '/d/main'],
  [['1 fsync(8</d/main>) = 0'], undefined],
])('a checkpoint followed by %j leaves %s exposed when the log is emptied', (after, exposed) => {
  const disk = new TracedDisk({ real: (path) => path, existedBefore: () => false });
  const checkpoint = [
    '1 write(8</d/main>, ""..., 9) = 9',
    '1 fsync(8</d/main>) = 0',
    '1 write(8</d/main>, ""..., 90000) = 90000',
    ...after,
  ];
  const lines = [mark('begin'), WRITE, SYNC, ...checkpoint, '1 ftruncate(5</d/log>, 0) = 0', mark('100')];
  expect(acknowledgementsIn(lines.join('\n'), disk)[0].exposed).toBe(exposed);
});
