import type { EngineDefinition, SegmentWriter } from '@robustmq/core';
import { oneFile } from '../../mutants/one-file/one-file.ts';
import { OneFileEngine } from '../../mutants/one-file/one-file-engine.ts';
import type { Segment } from '../../mutants/one-file/one-file-segment.ts';
import { OneFileWriter } from '../../mutants/one-file/one-file-writer.ts';

/** An engine whose recovery returns an end offset but lets the former writer keep appending after it. */
export function unfencedEngine(): EngineDefinition {
  return oneFile(UnfencedEngine);
}

class UnfencedEngine extends OneFileEngine {
  protected override fence(): void {}

  protected override writerOf(segment: Segment): OneFileWriter {
    return new UnfencedWriter(segment, this, this.log);
  }

  protected override apply(...[frame, parts]: Parameters<OneFileEngine['apply']>): void {
    const segment = this.segments.get(String(frame.step.id));
    if (segment === undefined || frame.step.does !== 'append') super.apply(frame, parts);
    else whileUnsealed(segment, () => super.apply(frame, parts));
  }
}

class UnfencedWriter extends OneFileWriter {
  override append(...args: Parameters<SegmentWriter['append']>): ReturnType<SegmentWriter['append']> {
    return whileUnsealed(this.segment, () => super.append(...args));
  }
}

function whileUnsealed<T>(segment: Segment, work: () => T): T {
  const { sealed } = segment;
  segment.sealed = false;
  try {
    return work();
  } finally {
    segment.sealed = sealed;
  }
}
