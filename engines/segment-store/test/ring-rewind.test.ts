import { expect, test } from 'vitest';
import { GROUP_HEADER_BYTES } from '../src/wal/frames.ts';
import { GroupWriter } from '../src/wal/group-writer.ts';
import { Ring } from '../src/wal/ring.ts';
import { ScriptedDisk } from './scripted-disk.ts';

const MIB = 1024 * 1024;

function setUp() {
  const [disk, ring] = [new ScriptedDisk(), new Ring(MIB)];
  const start = { ring: ring.memory, control: ring.control, dir: 'wal', generation: 1, position: 0 };
  const writer = new GroupWriter(disk, { ...start, fileBytes: 16 * MIB });
  writer.grant({ path: 'a', sequence: 1, zeroedBytes: 0 });
  let count = 0;
  const add = (bytes) => {
    const entry = Buffer.alloc(bytes, `entry ${++count}`);
    ring.write(entry);
    return entry;
  };
  const expectWritten = (entry) => {
    writer.ensureSpace(entry.length);
    const at = writer.offset + GROUP_HEADER_BYTES;
    writer.write(entry.length);
    expect(entry.compare(disk.files.get('a'), at, at + entry.length)).toBe(0);
  };
  return { ring, writer, add, expectWritten };
}

test('a light load touches only the start of the ring', () => {
  const { ring, add, expectWritten } = setUp();
  for (let round = 0; round < 40; round++) {
    expectWritten(add(50_000));
    ring.consumed(0);
  }
  expect(new Uint8Array(ring.memory).findLastIndex((byte) => byte !== 0)).toBeLessThan(MIB / 3);
});

test('a ring that is never empty wraps around without rewinding', () => {
  const { ring, add, expectWritten } = setUp();
  let waiting = add(200_000);
  for (let round = 0; round < 12; round++) {
    const next = add(200_000);
    expectWritten(waiting);
    ring.consumed(next.length);
    waiting = next;
  }
});

test.each([1000, 300_000])('the log resumes after %i bytes fail right after a rewind', (failedBytes) => {
  const { ring, writer, add, expectWritten } = setUp();
  expectWritten(add(300_000));
  ring.consumed(0);
  add(failedBytes);
  ring.consumed(0);
  writer.resume(300_000 + failedBytes, ring.mark().ringOffset);
  expectWritten(add(1000));
});
