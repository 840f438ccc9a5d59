import { readFileSync } from 'node:fs';

let lastBytes = 0;

/** On Linux this opens a file, so a process without a free descriptor gets the previous value. */
export function readResidentBytes(): number {
  try {
    lastBytes = process.memoryUsage.rss();
  } catch {
    // the parts that need a descriptor report the shortage
  }
  return lastBytes;
}

/** The resident part of mapped files: Node, its libraries and LevelDB's data. Known only on Linux. */
export function readMappedFileBytes(): number | undefined {
  try {
    const kibibytes = /^RssFile:\s*(\d+)/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1];
    return kibibytes === undefined ? undefined : 1024 * Number(kibibytes);
  } catch {
    return undefined;
  }
}
