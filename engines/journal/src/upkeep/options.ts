import type { Clock, Logger, Random } from '@robustmq/core';
import type { Thresholds } from '../limits.ts';
import type { Members } from '../members.ts';
import type { CopyStore, Replica } from '../replica/replica.ts';
import type { RestoredDisk } from '../restored-disk.ts';
import type { SegmentRows } from '../segment-rows.ts';
import type { ResolvedSettings } from '../settings.ts';
import type { SpaceGauge } from '../space.ts';

export interface UpkeepOptions {
  readonly settings: ResolvedSettings;
  readonly thresholds: Thresholds;
  readonly rows: SegmentRows;
  readonly members: Members;
  readonly replica: Replica;
  readonly store: CopyStore;
  readonly gauge: SpaceGauge;
  readonly restored: RestoredDisk | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}
