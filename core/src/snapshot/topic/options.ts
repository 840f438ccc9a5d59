import type { BlobStore } from '../../engine.ts';
import type { InternalStorage } from '../../storage/interface.ts';
import type { Topic } from '../../topic.ts';
import type { SavedTopic } from '../format.ts';
import type { FoundTopic } from './find.ts';

/** What the restore of a topic needs from its node. */
export interface TopicRestoresOptions {
  readonly storage: InternalStorage;
  readonly cluster: string;
  /** False on a node that is no broker. */
  readonly mayRun: boolean;
  readonly signal: AbortSignal;
  withStore<T>(run: (store: BlobStore) => Promise<T>): Promise<T>;
  /**
   * Gives a copy what the brokers keep for its original, before it is visible. It may be repeated. After an undo, `to`
   * has the original's id, and lacks only what was deleted by itself.
   * @param snapshot the last one that has the original. @returns notes
   */
  restoreState(original: SavedTopic, snapshot: FoundTopic | undefined, to: Topic, isDryRun: boolean): Promise<string[]>;
  /** The bytes that still fit on an instance, as far as the node can tell. */
  roomOn(instance: string): Promise<number>;
  /** Names the readers that an undo cannot take back. @param ends by shard: where the restored records end */
  passedReaders(topic: string, ends: ReadonlyMap<number, number>): Promise<string[]>;
}
