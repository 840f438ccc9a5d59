/** The subset of WASI preview 1 that Go's runtime needs when no files are opened. */
export interface WasiEnvironment {
  nanoseconds(): bigint;
  fill(into: Uint8Array): void;
  /** Receives what the runtime prints when it terminates, in arbitrary chunks. */
  stderr(text: string): void;
}

type Call = (...words: never[]) => number;

const OK = 0;
const BAD_DESCRIPTOR = 8;
const NOT_SUPPORTED = 52;
const STDERR = 2;
const EVENT_BYTES = 32;
const SUBSCRIPTION_BYTES = 48;

/** The WASI imports by name. Unimplemented ones return NOT_SUPPORTED. */
export function wasiImports(world: WasiEnvironment, memory: () => ArrayBuffer): Readonly<Record<string, Call>> {
  const view = (): DataView => new DataView(memory());
  const bytes = (at: number, length: number): Uint8Array => new Uint8Array(memory(), at, length);
  const writeZeroSizes = (one: number, other: number): number => {
    view().setUint32(one, 0, true);
    view().setUint32(other, 0, true);
    return OK;
  };

  const known: Readonly<Record<string, Call>> = {
    // no arguments and no environment
    args_sizes_get: writeZeroSizes,
    args_get: () => OK,
    environ_sizes_get: writeZeroSizes,
    environ_get: () => OK,
    random_get: (at: number, length: number) => {
      world.fill(bytes(at, length));
      return OK;
    },
    clock_time_get: (_clock: number, _precision: bigint, at: number) => {
      view().setBigUint64(at, world.nanoseconds(), true);
      return OK;
    },
    fd_write: (descriptor: number, vectors: number, count: number, written: number) => {
      if (descriptor > STDERR) return BAD_DESCRIPTOR;
      let total = 0;
      for (let at = vectors; at < vectors + 8 * count; at += 8) {
        const length = view().getUint32(at + 4, true);
        world.stderr(Buffer.from(bytes(view().getUint32(at, true), length)).toString());
        total += length;
      }
      view().setUint32(written, total, true);
      return OK;
    },
    fd_fdstat_get: (descriptor: number, at: number) => {
      if (descriptor > STDERR) return BAD_DESCRIPTOR;
      bytes(at, 24).fill(0);
      return OK;
    },
    fd_fdstat_set_flags: () => OK,
    // no directories
    fd_prestat_get: () => BAD_DESCRIPTOR,
    sched_yield: () => OK,
    // the runtime sleeps only when nothing else can run, so report every subscription as due immediately
    poll_oneoff: (subscriptions: number, events: number, count: number, ready: number) => {
      for (let i = 0; i < count; i++) {
        const [from, to] = [subscriptions + i * SUBSCRIPTION_BYTES, events + i * EVENT_BYTES];
        bytes(to, EVENT_BYTES).fill(0);
        view().setBigUint64(to, view().getBigUint64(from, true), true);
        view().setUint8(to + 10, view().getUint8(from + 8));
      }
      view().setUint32(ready, count, true);
      return OK;
    },
    proc_exit: (status: number) => {
      throw new Error(`it ended with status ${status}`);
    },
  };
  return new Proxy(known, { get: (calls, name) => calls[String(name)] ?? (() => NOT_SUPPORTED) });
}
