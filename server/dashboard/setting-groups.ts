/** The labels of a topic's settings by path, in the groups and the order of the form. */
export const SETTING_GROUPS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  Storage: {
    engine: 'Engine',
    shards: 'Shards',
    'segment.bytes': 'Segment size',
    'segment.ms': 'Segment age',
    engineSettings: 'Engine options',
  },
  Retention: {
    'retention.ms': 'Keep records for',
    'retention.bytes': 'Size limit of a shard',
    cleanup: 'Cleanup',
    protected: 'Protected from deletion',
  },
  Archive: {
    'archive.to': 'Archive to',
    'archive.after': 'Archive after',
    'archive.keepLocal': 'Keep a local copy for',
    'archive.within': 'Restorable within',
    'archive.tiers': 'Colder tiers',
  },
  Compaction: {
    minCompactionLagMs: 'Minimum delay',
    maxCompactionLagMs: 'Maximum delay',
    minDirtyRatio: 'Share of new bytes',
    deleteRetentionMs: 'Keep tombstones for',
  },
  Messages: {
    maxMessageBytes: 'Largest batch',
    messageTtlMs: 'Time to live',
    maxDeliveries: 'Delivery attempts',
    deadLetterTopic: 'Dead-letter topic',
  },
  Schemas: { valueSchema: 'Value schema', keySchema: 'Key schema', schemaFraming: 'Framing' },
  Table: {
    'table.to': 'Table store',
    'table.every': 'Commit every',
    'table.retention': 'Keep rows for',
    'table.schema': 'Table schema',
  },
};
