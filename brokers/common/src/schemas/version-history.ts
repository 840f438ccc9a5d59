import { isSameReading } from './same-reading.ts';
import type { SchemaType } from './schema.ts';
import type { DecodedValue } from './value.ts';

export interface ComparedVersion {
  readonly version: number;
  readonly type: SchemaType;
  /** @throws if the payload does not fit */
  read(payload: Uint8Array): DecodedValue;
  /** See `Format.outline`. */
  outline(): readonly string[] | undefined;
}

export interface VersionReading {
  readonly version: number;
  readonly value: DecodedValue;
}

/** Compares how the versions of a subject read a payload. A run of versions that only add fields costs two reads. */
export class VersionHistory {
  /** Oldest first. */
  readonly #versions: readonly ComparedVersion[];
  /** For each version, whether it only adds to the one before. */
  readonly #onlyAdds: readonly boolean[];

  constructor(versions: readonly ComparedVersion[]) {
    this.#versions = versions.toSorted((a, b) => a.version - b.version);
    let before: readonly string[] | undefined;
    this.#onlyAdds = this.#versions.map((version) => {
      const outline = version.outline();
      const lines = new Set(outline);
      const onlyAdds = before?.every((line) => lines.has(line)) === true;
      before = outline;
      return onlyAdds;
    });
  }

  /** A version that reads the payload as other data. */
  rivalOf({ version, value }: VersionReading, payload: Uint8Array): VersionReading | undefined {
    const start = this.#versions.findLastIndex((one) => one.version === version);
    return this.#search(start, -1, value, payload) ?? this.#search(start, 1, value, payload);
  }

  #search(start: number, step: 1 | -1, value: DecodedValue, payload: Uint8Array): VersionReading | undefined {
    const type = this.#versions[start]?.type;
    const continuesRun = (at: number): boolean => this.#onlyAdds[step > 0 ? at : at + 1] === true;
    const droppedSymbols = new Set<string>();
    let latest = value;
    let isContinuous = true;
    let hasRunAgreed = true;
    for (let at = start + step; ; at += step) {
      const rival = this.#versions[at];
      if (rival === undefined) return undefined;
      // JSON describes itself, so all JSON schemas read it alike
      if (type === 'JSON' && rival.type === type) continue;
      hasRunAgreed &&= continuesRun(at);
      // the end of a run shows whether the payload's fields reach the next one
      if (hasRunAgreed && (continuesRun(at + step) || this.#versions[at + step] === undefined)) continue;
      const other = readIfFits(rival, payload);
      if (other === undefined) {
        isContinuous = false;
        continue;
      }
      const how = { isProtobuf: type === 'PROTOBUF' && rival.type === type, isContinuous, droppedSymbols };
      // an Avro alias may name only the previous name
      const agreesInSteps = (): boolean =>
        isSameReading(latest, other, how) &&
        (type === 'AVRO' || isSameReading(value, other, { ...how, isStepwise: true }));
      if (!isSameReading(value, other, how) && !agreesInSteps()) return { version: rival.version, value: other };
      latest = other;
      hasRunAgreed = true;
    }
  }
}

function readIfFits(version: ComparedVersion, payload: Uint8Array): DecodedValue | undefined {
  try {
    return version.read(payload);
  } catch {
    return undefined;
  }
}
