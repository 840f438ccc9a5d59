/** Reports what consumers did not get of stored records. Decoders have no node, so reports go to the whole process. */

export const OMISSIONS = {
  batch: 'batches were skipped because they cannot be decoded, or exceed 64 MiB when decompressed',
  headers: 'records were read without the headers that exceed a limit',
  mqtt: 'records were not delivered over MQTT because their key or a header is not valid there',
} as const;

export type Omission = keyof typeof OMISSIONS;

type Watcher = (kind: Omission, topic: string | undefined) => void;

const watchers = new Set<Watcher>();

export function reportOmission(kind: Omission, topic?: string): void {
  for (const watcher of watchers) watcher(kind, topic);
}

/** @returns a function that ends the watch */
export function watchOmissions(watcher: Watcher): () => void {
  watchers.add(watcher);
  return () => watchers.delete(watcher);
}
