import type { SegmentRow } from '../chain/chain.ts';
import type { Topic } from '../topic.ts';
import type { ChainChange, ChainStore } from './chain-store.ts';
import type { StorageOptions } from './options.ts';
import type { OpenSegment } from './write/open-segment.ts';

/** The part of a `ShardLog` that pins and features see. `ShardLog` documents the members. */
export interface ChainView {
  readonly topic: Topic;
  readonly index: number;
  readonly where: string;
  readonly environment: Pick<StorageOptions, 'clock' | 'engines'>;
  readonly store: ChainStore;
  readonly open: OpenSegment | undefined;
  readonly rows: readonly SegmentRow[];
  readonly deleting: readonly SegmentRow[];
  readonly logStart: number;
  readonly committed: number;
  readonly lastStable: number;
  own(): Promise<void>;
  change(plan: () => ChainChange | undefined): Promise<boolean>;
}
