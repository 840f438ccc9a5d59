import { readFileSync } from 'node:fs';
import { brotliDecompressSync } from 'node:zlib';

/**
 * The exports of `go/main.go`. Status results are 0 for success, 1 for dropped and 2 for rejected, with the reason in
 * the output buffer.
 */
export interface CoreExports {
  readonly memory: { readonly buffer: ArrayBuffer };
  _initialize(): void;
  input(size: number): number;
  output(): number;
  output_size(): number;
  start(id: number, applied: number, election: number, heartbeat: number): number;
  tick(): void;
  campaign(): number;
  step(): number;
  propose(): number;
  propose_change(kind: number, id: number): number;
  apply_change(): number;
  read_index(): void;
  transfer(to: number): void;
  unreachable(id: number): void;
  snapshot_sent(id: number, ok: number): void;
  status(): void;
  ready(): number;
  advance(): void;
}

type Imports = Readonly<Record<string, Readonly<Record<string, (...words: never[]) => unknown>>>>;

/** Node's type definitions do not declare `WebAssembly`; only the DOM library does. */
const { Module, Instance } = (
  globalThis as unknown as {
    readonly WebAssembly: {
      readonly Module: new (bytes: Uint8Array) => object;
      readonly Instance: new (module: object, imports: Imports) => { readonly exports: unknown };
    };
  }
).WebAssembly;

let compiled: object | undefined;

/**
 * Creates an instance for one member. The code is decompressed and compiled once per thread, which takes about 100 ms.
 */
export function instantiate(imports: Imports): CoreExports {
  compiled ??= new Module(brotliDecompressSync(readFileSync(new URL('../raft.wasm.br', import.meta.url))));
  // go/main.go defines these exports
  return new Instance(compiled, imports).exports as CoreExports;
}
