import { headerDigest, nextOffset, readHeader, StorageError } from '@robustmq/core';

/**
 * Models the segment store as a replica sees it, with the guarantees that the store's own tests verify: writes become
 * durable in order, after a delay, or not at all.
 */
export class SimDisk {
  storage;
  /** The stored copies, by name. */
  copies = new Map();
  /** If set, a crash loses the record of which terms are fenced. */
  forgetsFences = false;
  calm = false;
  /** Latency added to each sync. With `Infinity`, syncs hang until the value is lowered. */
  delayMs = 0;
  /** Only affects the reported free space, unless `reserveBytes` is set. */
  capacityBytes = 2 ** 40;
  /** If set, writes are refused as by the store's `DiskSpace`. */
  reserveBytes;
  #onHealth = (_health) => {};
  /** Added to the size of each ingested copy, so that empty segments can stand for large ones. */
  bytesOfNewCopies = 0;
  readonly marker = {
    isCopy: false,
    trust: async () => {
      this.marker.isCopy = false;
    },
  };
  readonly #clock;
  readonly #random;
  #written = [];
  #isSyncing = false;

  constructor({ clock, random }) {
    this.#clock = clock;
    this.#random = random;
    this.storage = random.uuid();
  }

  /** Simulates a process crash: a prefix of the unsynced writes may survive. */
  crash() {
    const surviving = Math.floor(this.#random.next() * (this.#written.length + 1));
    for (const { apply } of this.#written.slice(0, surviving)) apply();
    this.#written = [];
    if (this.forgetsFences) for (const copy of this.copies.values()) copy.fenced = 1;
  }

  wipe() {
    this.copies = new Map();
    this.storage = this.#random.uuid();
  }

  backup() {
    return new Map([...this.copies].map(([id, copy]) => [id, { ...copy, batches: [...copy.batches] }]));
  }

  restore(backup) {
    this.copies = backup;
    this.marker.isCopy = true;
  }

  /** Returns the argument for `openOn`. */
  forJournal(process, onHealth = this.#onHealth) {
    this.#onHealth = onHealth;
    const store = this.open(process);
    const freeBytes = async () => this.capacityBytes - this.usedBytes;
    return { store, marker: this.marker, probe: store.probe, freeBytes, close: store.close };
  }

  get usedBytes() {
    let sum = 0;
    for (const { bytes } of this.copies.values()) sum += bytes;
    return sum;
  }

  get isFull() {
    return this.reserveBytes !== undefined && this.capacityBytes - this.usedBytes < this.reserveBytes;
  }

  #spaceError(id, mayUseReserve) {
    if (!this.isFull || (mayUseReserve && this.capacityBytes - this.usedBytes >= this.reserveBytes / 2))
      return undefined;
    return new StorageError('DISK_FULL', `no space for ${id}`);
  }

  #requireSpace(id, mayUseReserve) {
    const error = this.#spaceError(id, mayUseReserve);
    if (error !== undefined) throw error;
  }

  /** Opens the disk for one process. */
  open(process) {
    const open = new Map();
    const write = (apply) =>
      new Promise((resolve, reject) => {
        this.#written.push({
          apply,
          reject,
          done: async (result) => {
            await process.pass();
            resolve(result);
          },
        });
        this.#sync();
      });
    const find = (id) => {
      const copy = this.copies.get(id);
      if (copy === undefined) throw new StorageError('SEGMENT_UNKNOWN', `there is no ${id}`);
      return copy;
    };
    const unsealed = (id, epoch) => {
      const copy = find(id);
      if (copy.sealed) throw new StorageError('SEGMENT_SEALED', `${id} is sealed`);
      if (epoch < copy.fenced)
        throw new StorageError('FENCED', `${id} is fenced at epoch ${copy.fenced}`, { outcome: 'none' });
      const now = open.get(id) ?? { dispatched: copy.end, failure: undefined };
      open.set(id, now);
      return { copy, now };
    };
    const whileRunning = async (run) => {
      await process.pass();
      const result = await run();
      await process.pass();
      return result;
    };
    return {
      incarnation: this.storage,
      create: (id, { base, state, mayUseReserve }) =>
        whileRunning(() => {
          if (this.copies.has(id)) throw new StorageError('SEGMENT_EXISTS', id);
          this.#requireSpace(id, mayUseReserve);
          const copy = { base, end: base, bytes: 0, batches: [], state: Buffer.from(state), fenced: 1, sealed: false };
          return write(() => this.copies.set(id, copy));
        }),
      recover: (id, { epoch }) =>
        whileRunning(async () => {
          const copy = find(id);
          if (epoch < copy.fenced) throw new StorageError('FENCED', `${id} is fenced at epoch ${copy.fenced}`);
          if (!copy.sealed || epoch > copy.fenced)
            await write(() => Object.assign(copy, { sealed: true, fenced: Math.max(epoch, copy.fenced) }));
          return { end: copy.end };
        }),
      ingest: (id, { base, end, epoch, state, uid, mayUseReserve }, chunks) =>
        whileRunning(async () => {
          if (this.copies.has(id)) throw new StorageError('SEGMENT_EXISTS', id);
          const copy = {
            base,
            end: base,
            bytes: this.bytesOfNewCopies,
            batches: [],
            state: Buffer.from(state),
            fenced: epoch,
            sealed: true,
            uid,
          };
          let crc = 0;
          for await (const chunk of chunks)
            for (let at = 0; at < chunk.length; at += readHeader(chunk, at).bytes) {
              crc = headerDigest(crc, chunk, at);
              add(copy, Buffer.from(chunk.subarray(at, at + readHeader(chunk, at).bytes)));
            }
          if (copy.bytes > 0 || !mayUseReserve) this.#requireSpace(id, mayUseReserve);
          copy.end = end;
          await write(() => this.copies.set(id, copy));
          return { bytes: copy.bytes, crc };
        }),
      openReader: async (id) => readerOf(find(id), whileRunning),
      delete: (id) => whileRunning(() => write(() => this.copies.delete(id))),
      list: async ({ after = '', limit }) =>
        [...this.copies.keys()]
          .filter((id) => id > after)
          .sort()
          .slice(0, limit),
      close: async () => {},
      probe: () => whileRunning(() => write(() => {})),
      copies: {
        has: async (id) => this.copies.has(id),
        size: async (id) => this.copies.get(id)?.bytes ?? 0,
        synced: () => whileRunning(() => {}),
        fence: (id, { epoch }) =>
          whileRunning(async () => {
            const { copy, now } = unsealed(id, epoch);
            if (epoch > copy.fenced || now.failure !== undefined) {
              now.failure = new StorageError('FENCED', `${id} was taken over in ${epoch}`);
              await write(() => Object.assign(copy, { fenced: Math.max(epoch, copy.fenced) }));
              now.failure = undefined;
              now.dispatched = copy.end;
            }
            return { base: copy.base, end: copy.end, bytes: copy.bytes };
          }),
        resume: (id, { epoch, mayUseReserve }) =>
          whileRunning(() => {
            const { copy, now } = unsealed(id, epoch);
            if (epoch !== copy.fenced) throw new StorageError('FENCED', `${id} is fenced at epoch ${copy.fenced}`);
            if (now.failure !== undefined) throw now.failure;
            return this.#writer(id, copy, now, { epoch, mayUseReserve, write, passing: whileRunning });
          }),
        reader: async (id) => readerOf(find(id), whileRunning),
      },
    };
  }

  #writer(id, copy, now, { epoch, mayUseReserve, write, passing: whileRunning }) {
    const refusal = (base) => {
      if (now.failure !== undefined) return now.failure;
      if (epoch < copy.fenced) return new StorageError('FENCED', `${id} is fenced at epoch ${copy.fenced}`);
      if (base !== now.dispatched)
        return new StorageError('OFFSET_MISMATCH', `${id}: ${base} is not ${now.dispatched}`);
      return !this.calm && this.#random.next() < 0.003 ? new StorageError('DISK_FULL', id) : undefined;
    };
    return {
      ...readerOf(copy, whileRunning),
      offsets: () => ({ base: copy.base, committed: copy.end, end: now.dispatched, sealed: copy.sealed }),
      ready: () => undefined,
      flush: () => write(() => {}),
      take: (batches, base) => {
        const refused = refusal(base) ?? this.#spaceError(id, mayUseReserve);
        if (refused !== undefined) return refused;
        const stored = batches.map((batch) => Buffer.from(batch));
        const next = nextOffset(readHeader(stored.at(-1)));
        now.dispatched = next;
        return write(() => {
          for (const batch of stored) add(copy, batch);
        }).then(
          () => ({ next }),
          (error) => {
            now.failure ??= error;
            throw error;
          },
        );
      },
    };
  }

  #sync() {
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    const isSlow = !this.calm && this.#random.next() < 0.003;
    const isHung = this.delayMs === Number.POSITIVE_INFINITY;
    // on a slow disk, writes issued during a sync wait for the next one
    const count = this.delayMs > 0 ? this.#written.length : Number.POSITIVE_INFINITY;
    this.#clock.timer((isHung ? 100 : this.delayMs) + this.#random.next() * (isSlow ? 2500 : 3), () => {
      this.#isSyncing = false;
      if (isHung) return this.#sync();
      const group = this.#written.splice(0, count);
      if (this.#written.length > 0) this.#sync();
      if (!this.calm && this.#random.next() < 0.0003)
        for (const { reject } of group) reject(new StorageError('IO_ERROR', 'simulated disk error'));
      else for (const { apply, done } of group) void done(apply());
      if (this.reserveBytes !== undefined) this.#onHealth({ status: this.isFull ? 'full' : 'ok', detail: '' });
    });
  }
}

/** Flips a bit in a stored copy. A second call flips it back. */
export function flipFirstBatch({ batches }) {
  batches[0] = Buffer.from(batches[0]);
  batches[0][batches[0].length - 1] ^= 1;
}

function add(copy, batch) {
  const { baseOffset } = readHeader(batch);
  if (!copy.sealed && baseOffset !== copy.end)
    throw new Error(`a batch at ${baseOffset} in a copy that ends at ${copy.end}`);
  copy.batches.push(batch);
  copy.bytes += batch.length;
  copy.end = nextOffset(readHeader(batch));
}

function readerOf(copy, whileRunning) {
  return {
    offsets: () => ({ base: copy.base, committed: copy.end, end: copy.end, sealed: copy.sealed }),
    state: () => whileRunning(() => copy.state),
    read: (at, { maxBytes }) =>
      whileRunning(() => {
        const found = [];
        let bytes = 0;
        let next = copy.end;
        for (const batch of copy.batches) {
          const header = readHeader(batch);
          if (nextOffset(header) <= at) continue;
          if (found.length > 0 && bytes + batch.length > maxBytes) break;
          found.push(batch);
          bytes += batch.length;
          next = nextOffset(header);
        }
        return { bytes: Buffer.concat(found), next };
      }),
    offsetForTimestamp: () => Promise.resolve(undefined),
    close: async () => {},
  };
}
