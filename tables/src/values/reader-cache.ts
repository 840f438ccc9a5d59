import { PayloadMismatch, PLAIN_LIMITS, type Source } from '@robustmq/broker-common/internal/schema-parsers';
import { avroReader } from './avro.ts';
import { jsonReader } from './json-schema.ts';
import { protobufReader } from './protobuf.ts';
import type { ValueReader } from './shape.ts';

const COMPILERS = { AVRO: avroReader, JSON: jsonReader, PROTOBUF: protobufReader } as const;
const MAX_SCHEMAS = PLAIN_LIMITS.versions;
const MAX_CHARACTERS = 1_048_576;
/** These stay regardless of their size. */
const MIN_SCHEMAS = PLAIN_LIMITS.anySize + 1;

/** Compiled schemas by id. The oldest is evicted first. */
export class ReaderCache {
  readonly #entries = new Map<number, { readonly read: ValueReader; readonly characters: number }>();
  #characters = 0;

  get(id: number): ValueReader | undefined {
    return this.#entries.get(id)?.read;
  }

  /** The schemas in `needed` stay regardless of the limits, because one payload may need all of them. */
  add(id: number, source: Source | undefined, needed: ReadonlySet<number>): void {
    const characters = source?.imports.reduce((sum, { schema }) => sum + schema.length, source.schema.length) ?? 0;
    this.#entries.set(id, { read: compile(source), characters });
    this.#characters += characters;
    for (const [oldest, entry] of this.#entries) {
      if (this.#entries.size <= (this.#characters > MAX_CHARACTERS ? MIN_SCHEMAS : MAX_SCHEMAS)) return;
      if (oldest === id || needed.has(oldest)) continue;
      this.#entries.delete(oldest);
      this.#characters -= entry.characters;
    }
  }
}

/** A schema that does not compile never will, so its reader rejects every payload. */
function compile(source: Source | undefined): ValueReader {
  try {
    if (source === undefined) throw new PayloadMismatch('the schema, or one that it refers to, has been deleted');
    return COMPILERS[source.type](source);
  } catch (thrown) {
    return () => {
      throw thrown;
    };
  }
}
