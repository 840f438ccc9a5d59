/** Random Avro schemas, later versions of them, and values. */

import { SeededRandom } from '@robustmq/core/internal/testing';
import avsc from 'avsc';

const PRIMITIVES = ['boolean', 'int', 'long', 'float', 'double', 'string'];

export class RandomValues {
  #random;
  #names = 0;

  constructor(seed) {
    this.#random = new SeededRandom(seed);
  }

  below(limit) {
    return Math.floor(this.#random.next() * limit);
  }

  record(depth = 0) {
    const fields = Array.from({ length: 1 + this.below(3) }, () => this.#field(depth));
    return { type: 'record', name: `R${this.#names++}`, fields };
  }

  /** Widens some numbers, and adds and removes some fields. */
  evolve(type) {
    if (typeof type === 'string') return (this.below(2) && { int: 'long', float: 'double' }[type]) || type;
    if (Array.isArray(type)) return ['null', this.evolve(type[1])];
    if (type.items) return { ...type, items: this.evolve(type.items) };
    if (type.values) return { ...type, values: this.evolve(type.values) };
    const kept = type.fields
      .filter(() => this.below(5) > 0)
      .map((field) => ({ ...field, type: this.evolve(field.type) }));
    return { ...type, fields: [this.#field(2), ...kept] };
  }

  /** Values with their encodings. */
  samples(schema, length) {
    const type = avsc.Type.forSchema(schema);
    return Array.from({ length }, () => this.#value(schema)).map((value) => ({ value, bytes: type.toBuffer(value) }));
  }

  #field(depth) {
    return { name: `f${this.#names++}`, type: this.#type(depth + 1), default: null };
  }

  #type(depth) {
    const kind = depth > 3 ? -1 : this.below(5);
    if (kind === 0) return ['null', { type: 'array', items: this.#type(depth + 1) }];
    if (kind === 1) return ['null', { type: 'map', values: this.#type(depth + 1) }];
    return ['null', kind === 2 ? this.record(depth) : PRIMITIVES[this.below(PRIMITIVES.length)]];
  }

  #value(type) {
    const some = (item) => Array.from({ length: this.below(4) }, (_, at) => item(at));
    if (Array.isArray(type)) return this.below(4) === 0 ? null : this.#value(type[1]);
    if (type.items) return some(() => this.#value(type.items));
    if (type.values) return Object.fromEntries(some((at) => [`k${at}`, this.#value(type.values)]));
    if (type.fields) return Object.fromEntries(type.fields.map((field) => [field.name, this.#value(field.type)]));
    const int = this.below(2000) - 1000;
    return { boolean: int > 0, int, long: int * 1e10, float: int / 4, double: int / 7, string: `ü${int}` }[type];
  }
}
