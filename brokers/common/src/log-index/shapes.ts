/** The ways in which each record is hashed, without duplicates. Their meaning is up to the protocol. */
export type Shapes = readonly number[];

export function hasShapes(all: Shapes, some: Shapes): boolean {
  return some.every((shape) => all.includes(shape));
}

export function areSameShapes(a: Shapes, b: Shapes): boolean {
  return a.length === b.length && hasShapes(a, b);
}
