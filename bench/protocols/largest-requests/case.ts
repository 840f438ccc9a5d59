import type { Ports, StartOptions } from '../../../test/support/server-process.ts';

export const MIB: number = 1024 * 1024;

export interface Case {
  readonly node?: Omit<StartOptions, 'data'>;
  /**
   * Sets up the case. This is not measured.
   * @returns the request, which resolves when the node has done its work and throws if the node rejects it
   */
  prepare(ports: Ports): Promise<() => Promise<unknown>>;
}

/** Benchmark cases, keyed by name. */
export type Cases = Readonly<Record<string, Case>>;

export function times<T>(count: number, make: (at: number) => T): T[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

export function repeated(count: number, bytes: Uint8Array): Buffer {
  return Buffer.alloc(count * bytes.length, bytes);
}
