import type { EngineContext } from '@robustmq/core';
import type { Checkpointer } from './checkpointer.ts';
import type { DirectWrites } from './direct-writes.ts';
import type { DiskSpace } from './disk-space.ts';
import type { FileCache } from './file-cache.ts';
import type { SegmentPaths } from './segment/segment-files.ts';
import type { SegmentTable } from './segment-table.ts';
import type { SegmentStoreSettings } from './settings.ts';
import type { StoreFiles } from './store-files.ts';
import type { LogReads } from './wal/log-reads.ts';
import type { Wal } from './wal/wal.ts';
import type { WalFiles } from './wal/wal-files.ts';
import type { WriteBack } from './write-back.ts';

export interface EngineParts {
  readonly ctx: EngineContext<unknown>;
  readonly dir: string;
  readonly settings: SegmentStoreSettings;
  readonly paths: SegmentPaths;
  readonly lock: { release(): Promise<void> };
  readonly incarnation: string;
  readonly table: SegmentTable;
  readonly cache: FileCache;
  readonly storeFiles: StoreFiles;
  readonly space: DiskSpace;
  readonly writeBack: WriteBack;
  readonly wal: Wal;
  readonly files: WalFiles;
  /** The directory has never been opened before. */
  readonly isNew: boolean;
  readonly direct?: DirectWrites;
  readonly checkpointer: Checkpointer;
  readonly logReads: LogReads;
  /** Called after each group commit of the WAL. */
  onGroup(): void;
}
