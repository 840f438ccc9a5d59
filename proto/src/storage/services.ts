/** Service names for shards and segments. See {@link serveStorage} for their payloads. */
export const APPEND = 'shard.append';
export const READ = 'shard.read';
export const QUERY = 'shard.ask';
export const WAIT = 'shard.wait';
export const SEGMENT_READ = 'segment.read';
export const SEGMENT_QUERY = 'segment.ask';
