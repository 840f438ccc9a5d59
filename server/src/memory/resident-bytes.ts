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
