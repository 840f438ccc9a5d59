import { BYPASSES_CTX_FS, type EngineFactory, type EngineTrial, type Facts, NotTested } from '../check.ts';
import { type Recording, record, type Stage } from './recording.ts';
import { withScratch } from './scratch.ts';

export interface RecordedEngine {
  readonly workshop: EngineFactory;
  readonly recording: Recording;
  /** Scratch directory for disk images; removed afterwards. */
  readonly dir: string;
}

/**
 * Records a workload on the engine and passes the recording to `use`.
 * @param none the facts to record if the engine's disk cannot be rebuilt
 * @throws NotTested in that case
 */
export function withRecording<T>(
  { harness, note }: EngineTrial,
  workload: (stage: Stage) => Promise<void>,
  none: Facts,
  use: (recorded: RecordedEngine) => Promise<T>,
): Promise<T> {
  return withScratch(async (dir) => {
    // an engine that talks to a service stores its data there, so it has no local disk to record
    const workshop = harness.link === undefined ? harness.workshop : undefined;
    const recording = workshop === undefined ? undefined : await record(workshop, dir, workload);
    if (workshop === undefined || recording === undefined) {
      note(none);
      throw new NotTested(BYPASSES_CTX_FS);
    }
    return await use({ workshop, recording, dir });
  });
}
