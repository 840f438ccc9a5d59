export const OMISSIONS = {
  batch: 'batches were skipped because they cannot be decoded, or exceed 64 MiB when decompressed',
  headers: 'records were read without the headers that exceed a limit',
  mqtt: 'records were not delivered over MQTT because their key is no valid name there',
} as const;

export type Omission = keyof typeof OMISSIONS;

/** Receives what a node's consumers did not get of stored records. */
export type OmissionWatch = (kind: Omission, topic: string) => void;
