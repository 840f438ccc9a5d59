import { describe, expect, test } from 'vitest';
import { GROUP_HEADER_BYTES, readGroupHeader, SECTOR_BYTES } from '../src/wal/frames.ts';
import { GroupWriter, NoSpaceError } from '../src/wal/group-writer.ts';
import { newBuffer } from './buffers.ts';
import { errorWithCode, ScriptedDisk } from './scripted-disk.ts';

const FILE_BYTES = 16 * 1024;
const MIB = 1024 * 1024;

function createWriter(options: { ringBytes?: number; fileBytes?: number; position?: number } = {}) {
  const disk = new ScriptedDisk();
  // a single block that continues in itself
  const { shared, bytes } = newBuffer(options.ringBytes ?? 8192, 1).blocks;
  for (let at = 0; at < bytes.length; at++) bytes[at] = (at * 7 + 1) & 0xff;
  const writer = new GroupWriter(disk, {
    buffer: shared,
    fs: { module: '', options: {} },
    dir: 'wal',
    fileBytes: options.fileBytes ?? FILE_BYTES,
    generation: 3,
    position: options.position ?? 1000,
  });
  return { disk, writer, ring: bytes };
}

const thrown = (run: () => void): unknown => {
  try {
    run();
  } catch (error) {
    return error;
  }
  return undefined;
};

describe('a group', () => {
  test('follows its header, is padded to a sector, and records the previous end', () => {
    const { disk, writer, ring } = createWriter();
    writer.grant({ path: 'a', sequence: 5, zeroedBytes: 0 });
    writer.ensureSpace(100);
    writer.write(100);
    expect(writer).toMatchObject({ offset: SECTOR_BYTES, sequence: 5, end: 1100 });
    writer.ensureSpace(SECTOR_BYTES - GROUP_HEADER_BYTES + 1);
    writer.write(SECTOR_BYTES - GROUP_HEADER_BYTES + 1);
    expect(writer).toMatchObject({ offset: 3 * SECTOR_BYTES, end: 1100 + SECTOR_BYTES - GROUP_HEADER_BYTES + 1 });
    const file = disk.files.get('a') ?? Buffer.alloc(0);
    const common = { generation: 3, fileSequence: 5 };
    expect(readGroupHeader(file, 0)).toEqual({ ...common, start: 1000, previousEnd: 1000, bytes: 100 });
    expect(readGroupHeader(file, SECTOR_BYTES)).toMatchObject({ ...common, start: 1100, previousEnd: 1100 });
    expect(file.subarray(GROUP_HEADER_BYTES, GROUP_HEADER_BYTES + 100)).toEqual(ring.subarray(0, 100));
    expect(file.subarray(GROUP_HEADER_BYTES + 100, SECTOR_BYTES).every((byte) => byte === 0)).toBe(true);
    expect(file.length).toBe(FILE_BYTES);
  });

  test('that fills its sectors exactly has no padding, and may fill its file exactly', () => {
    const { disk, writer } = createWriter();
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    for (let sector = 0; sector < 4; sector++) {
      writer.ensureSpace(SECTOR_BYTES - GROUP_HEADER_BYTES);
      writer.write(SECTOR_BYTES - GROUP_HEADER_BYTES);
    }
    expect(writer.offset).toBe(FILE_BYTES);
    expect(disk.files.get('a')?.length).toBe(FILE_BYTES);
    expect(thrown(() => writer.ensureSpace(1))).toBeInstanceOf(NoSpaceError);
  });

  test('follows the link at the end of a block', () => {
    const { disk, writer, ring } = createWriter({ ringBytes: 1000 });
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    for (const bytes of [700, 600, 400]) {
      writer.ensureSpace(bytes);
      writer.write(bytes);
    }
    const file = disk.files.get('a') ?? Buffer.alloc(0);
    const body = (sector: number, bytes: number) =>
      file.subarray(sector * SECTOR_BYTES + GROUP_HEADER_BYTES).subarray(0, bytes);
    expect(body(1, 600)).toEqual(Buffer.concat([ring.subarray(700), ring.subarray(0, 300)]));
    expect(body(2, 400)).toEqual(ring.subarray(300, 700));
  });

  test('fully overwrites the old contents of its sectors', () => {
    const { disk, writer, ring } = createWriter({ ringBytes: 1000 });
    disk.files.set('a', Buffer.alloc(FILE_BYTES, 0xff));
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: FILE_BYTES });
    for (const bytes of [700, 600]) {
      writer.ensureSpace(bytes);
      writer.write(bytes);
    }
    const file = disk.files.get('a') ?? Buffer.alloc(0);
    expect(file.subarray(SECTOR_BYTES + GROUP_HEADER_BYTES + 600, 2 * SECTOR_BYTES).every((byte) => byte === 0)).toBe(
      true,
    );
    expect(file.subarray(GROUP_HEADER_BYTES + 700, SECTOR_BYTES).every((byte) => byte === 0)).toBe(true);
    expect(file.subarray(2 * SECTOR_BYTES).every((byte) => byte === 0xff)).toBe(true);
    expect(file.subarray(GROUP_HEADER_BYTES).subarray(0, 700)).toEqual(ring.subarray(0, 700));
  });

  test('cannot be written before a file is granted', () => {
    const { writer } = createWriter();
    expect(() => writer.write(10)).toThrow('ensureSpace');
    const error = thrown(() => writer.ensureSpace(10));
    expect(error).toBeInstanceOf(NoSpaceError);
    expect(error).toMatchObject({ detail: undefined });
  });
});

describe('a log file', () => {
  test('needs a directory sync when it is new, but not when it is reused', () => {
    const { disk, writer } = createWriter();
    disk.files.set('b', Buffer.alloc(FILE_BYTES));
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    writer.grant({ path: 'b', sequence: 2, zeroedBytes: FILE_BYTES });
    writer.ensureSpace(10);
    expect(disk.calls).toEqual(['open wx+ds a', 'syncDirectory wal', 'write a']);
    writer.write(10);
    disk.calls.length = 0;
    writer.ensureSpace(FILE_BYTES - GROUP_HEADER_BYTES);
    expect(disk.calls).toEqual(['open r+ds b', 'close a']);
    expect(writer).toMatchObject({ sequence: 2, offset: 0 });
    expect(writer.takeCompleted()).toEqual({ sequence: 1, zeroedBytes: FILE_BYTES });
    expect(writer.takeCompleted()).toBeUndefined();
  });

  test('left empty by a crash is reused, and its directory is synced again', () => {
    const { disk, writer } = createWriter();
    disk.files.set('a', Buffer.alloc(0));
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    writer.ensureSpace(10);
    expect(disk.calls.slice(0, 3)).toEqual(['open wx+ds a', 'open r+ds a', 'syncDirectory wal']);
  });

  test('that fails to open is opened on the next attempt', () => {
    const { disk, writer } = createWriter();
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    disk.fault = (call) => (call.startsWith('open') ? errorWithCode('EACCES') : undefined);
    expect(thrown(() => writer.ensureSpace(10))).toMatchObject({ code: 'EACCES' });
    disk.fault = () => undefined;
    writer.ensureSpace(10);
    writer.write(10);
    expect(writer.end).toBe(1010);
  });

  test('is zeroed ahead of small groups, once, and not ahead of large ones', () => {
    const { disk, writer } = createWriter({ ringBytes: 256 * 1024, fileBytes: 3 * MIB });
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    const large = 64 * 1024 - GROUP_HEADER_BYTES;
    writer.ensureSpace(large);
    expect(disk.calls.filter((call) => call === 'write a')).toEqual([]);
    writer.write(large);
    writer.ensureSpace(10);
    expect(disk.files.get('a')?.length).toBe(64 * 1024 + MIB);
    writer.write(10);
    disk.calls.length = 0;
    writer.ensureSpace(10);
    expect(disk.calls).toEqual([]);
  });

  test('is zeroed up to its end, and no further', () => {
    const { disk, writer } = createWriter({ ringBytes: 2 * MIB, fileBytes: 1.5 * MIB });
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    writer.ensureSpace(10);
    writer.write(10);
    writer.ensureSpace(MIB);
    writer.write(MIB);
    writer.ensureSpace(10);
    expect(disk.files.get('a')?.length).toBe(1.5 * MIB);
  });

  test('that failed is closed, ignoring close errors, and neither it nor other granted files are written again', () => {
    const { disk, writer } = createWriter();
    writer.abandonFile();
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    writer.grant({ path: 'b', sequence: 2, zeroedBytes: 0 });
    writer.ensureSpace(10);
    writer.write(10);
    disk.fault = (call) => (call === 'close' ? errorWithCode('EIO') : undefined);
    writer.abandonFile();
    expect(disk.calls.at(-1)).toBe('close a');
    expect(thrown(() => writer.ensureSpace(10))).toBeInstanceOf(NoSpaceError);
    writer.close();
    expect(disk.calls.filter((call) => call.startsWith('close'))).toEqual(['close a']);
  });

  test('is closed once at the end', () => {
    const { disk, writer } = createWriter();
    writer.close();
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    writer.ensureSpace(10);
    writer.close();
    writer.close();
    expect(disk.calls.filter((call) => call.startsWith('close'))).toEqual(['close a']);
  });
});

describe('a full disk', () => {
  test.each(['ENOSPC', 'EDQUOT'])(
    '(%s) is reported with its reason, and the same group is later written at the same position',
    (code) => {
      const { disk, writer } = createWriter();
      writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
      for (const full of ['open wx+ds', 'syncDirectory', 'write']) {
        disk.fault = (call) => (call === full ? errorWithCode(code) : undefined);
        const error = thrown(() => writer.ensureSpace(10));
        expect(error).toBeInstanceOf(NoSpaceError);
        expect(error).toMatchObject({ detail: `it said ${code}` });
      }
      disk.fault = () => undefined;
      writer.ensureSpace(10);
      disk.fault = (call) => (call === 'write' ? errorWithCode(code) : undefined);
      expect(thrown(() => writer.write(10))).toBeInstanceOf(NoSpaceError);
      expect(writer).toMatchObject({ offset: 0, end: 1000 });
      disk.fault = () => undefined;
      writer.write(10);
      expect(writer).toMatchObject({ offset: SECTOR_BYTES, end: 1010 });
      expect(readGroupHeader(disk.files.get('a') ?? Buffer.alloc(0), 0)).toMatchObject({
        start: 1000,
        previousEnd: 1000,
      });
    },
  );

  test('is distinguished from other failures', () => {
    const { disk, writer } = createWriter();
    writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
    writer.ensureSpace(10);
    disk.fault = (call) => (call === 'write' ? errorWithCode('EIO') : undefined);
    const error = thrown(() => writer.write(10));
    expect(error).not.toBeInstanceOf(NoSpaceError);
    expect(error).toMatchObject({ code: 'EIO' });
  });
});

test('after a failure the log resumes at a new position, and records the durable end', () => {
  const { disk, writer, ring } = createWriter();
  writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
  writer.ensureSpace(100);
  writer.write(100);
  writer.abandonFile();
  writer.resume(5000, 300);
  writer.grant({ path: 'b', sequence: 2, zeroedBytes: 0 });
  writer.ensureSpace(50);
  writer.write(50);
  const file = disk.files.get('b') ?? Buffer.alloc(0);
  expect(readGroupHeader(file, 0)).toMatchObject({ fileSequence: 2, start: 5000, previousEnd: 1100, bytes: 50 });
  expect(file.subarray(GROUP_HEADER_BYTES, GROUP_HEADER_BYTES + 50)).toEqual(ring.subarray(300, 350));
  expect(writer.end).toBe(5050);
});
