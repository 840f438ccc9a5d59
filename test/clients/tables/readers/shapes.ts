/** Random schemas, compatible changes and values, independent of a format's syntax. */
import { SeededRandom } from '@robustmq/core/internal/testing';
import type { Format } from '../readings.ts';

export type Scalar = keyof typeof VALUES;
export type Shape = Scalar | Struct | { readonly kind: 'list' | 'map'; readonly of: Shape };
export interface Struct {
  readonly kind: 'struct';
  /** Each field is optional, and is named `f` and its number. */
  readonly fields: readonly (readonly [number: number, shape: Shape])[];
}

const VALUES = {
  boolean: [true, false],
  int: [0, 1, -7, 2 ** 31 - 1],
  long: [0, 1, -(2 ** 40), 2 ** 40],
  float: [0, 21.5, -0.25],
  double: [0, 21.5, -0.1, 1234567.891],
  string: ['', 'a', 'Küche', 'longer than a truncated bound'],
} as const;
const WIDER = { AVRO: { int: 'long', float: 'double' }, PROTOBUF: { int: 'long' }, JSON: {} } as const;
const MAX_DEPTH = 3;

export class Shapes {
  readonly #random: SeededRandom;
  readonly #format: Format;
  #lastNumber = 0;

  constructor(format: Format, seed: number) {
    this.#random = new SeededRandom(seed);
    this.#format = format;
  }

  pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random.next() * items.length)];
  }

  chance(probability: number): boolean {
    return this.#random.next() < probability;
  }

  struct(depth = 1): Struct {
    const length = depth === 1 ? 5 : this.pick([1, 2]);
    return { kind: 'struct', fields: Array.from({ length }, () => this.#field(depth)) };
  }

  /** Adds, removes and widens fields at any depth. */
  change(shape: Shape, depth = 1): Shape {
    if (typeof shape === 'string') return (this.chance(0.5) && WIDER[this.#format][shape]) || shape;
    if (shape.kind !== 'struct') return { ...shape, of: this.change(shape.of, depth) };
    // removing a property from a closed JSON object, or a message from a Protobuf file, is not compatible
    const mayRemove = (member: Shape) =>
      ({ AVRO: true, PROTOBUF: typeof member === 'string', JSON: false })[this.#format];
    const fields = shape.fields
      .filter(([, member], at) => at === 0 || !mayRemove(member) || this.chance(0.85))
      .map(([number, member]) => [number, this.change(member, depth + 1)] as const);
    if (depth === 1 || this.chance(0.5)) fields.splice(this.pick([0, fields.length]), 0, this.#field(depth));
    return { kind: 'struct', fields };
  }

  value(shape: Shape): unknown {
    if (typeof shape === 'string') return this.pick<unknown>(VALUES[shape]);
    if (shape.kind === 'struct') {
      // Protobuf cannot tell an absent list or map from an empty one
      const isRequired = (member: Shape) => this.#format === 'PROTOBUF' && typeof member !== 'string' && 'of' in member;
      const present = shape.fields.filter(([, member]) => isRequired(member) || this.chance(0.75));
      return Object.fromEntries(present.map(([number, member]) => [`f${number}`, this.value(member)]));
    }
    const members = Array.from({ length: this.pick([0, 1, 2]) }, () => this.value(shape.of));
    return shape.kind === 'list' ? members : Object.fromEntries(members.map((member, at) => [`k${at}`, member]));
  }

  #field(depth: number): Struct['fields'][number] {
    const number = ++this.#lastNumber;
    const shape = depth < MAX_DEPTH && this.chance(0.35) ? this.struct(depth + 1) : this.pick(Object.keys(VALUES));
    return [number, this.chance(0.3) ? { kind: this.pick(['list', 'map']), of: shape } : shape];
  }
}

/** The columns that a filter can name, with their types. */
export function columnsOf(shape: Shape, path = 'data'): [path: string, type: string][] {
  if (typeof shape === 'string') return [[path, shape]];
  const fields = shape.kind === 'struct' ? shape.fields : [];
  return [[path, shape.kind], ...fields.flatMap(([number, member]) => columnsOf(member, `${path}.f${number}`))];
}
