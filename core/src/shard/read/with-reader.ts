import type { SegmentReader } from '../../engine.ts';

/** Closes the reader when `use` has finished. */
export async function withReader<T>(
  opening: Promise<SegmentReader>,
  use: (reader: SegmentReader) => T | Promise<T>,
): Promise<T> {
  const reader = await opening;
  try {
    return await use(reader);
  } finally {
    await reader.close();
  }
}
