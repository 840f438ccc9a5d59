import { encodeBatch } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';

const CODES_NEEDING_OPERATOR = ['CORRUPT', 'SEGMENT_LOST', 'SEGMENT_UNKNOWN', 'FORMAT_TOO_NEW'];

/**
 * A chain of segments with successive owners, modelled on core. An owner has an epoch, registers a segment before
 * creating it, and recovers unsealed segments. A previous owner continues until it learns that it was replaced.
 */
export class SimShard {
  readonly name;
  epoch = 0;
  machine;
  /** The segments in order, with their appends and which of them were acknowledged. */
  readonly segments = [];
  /** Recovers only the newest segment, and trusts the observed ends of the others. */
  fencesNewestOnly = false;
  isSettled = false;
  /** The owner keeps appending to its open segment, so that the segment outlasts a replica's timeout. */
  keepsSegmentOpen = false;
  /** The settings of its topic. */
  config = {};
  readonly #world;

  constructor(name, world) {
    this.name = name;
    this.#world = world;
  }

  get acknowledged() {
    return this.segments.flatMap(({ appends }) => appends.filter(({ isAcknowledged }) => isAcknowledged)).length;
  }

  /**
   * Assigns the shard to a new owner, or again to the same one. With `isLast`, the owner recovers but does not write.
   */
  take(machine, isLast = false) {
    this.machine = machine;
    this.isSettled = false;
    const epoch = ++this.epoch;
    this.#world.say(`${this.name} is assigned to node ${machine.node}, epoch ${epoch}`);
    this.#runOwner(machine, epoch, isLast).catch((error) =>
      this.#world.violation(`${this.name}: its owner failed: ${error?.stack ?? error}`),
    );
  }

  async #runOwner(machine, first, isLast) {
    const { engine, clock, process } = machine;
    let epoch = first;
    const isOwner = () => this.epoch === epoch;
    for (let isNext = false; isOwner(); isNext = true) {
      await process.pass();
      // after a failure, the owner restarts with a new epoch
      if (isNext) epoch = ++this.epoch;
      if (!(await this.#recoverAll(machine, epoch, isOwner))) return;
      if (isLast) {
        this.isSettled = true;
        return;
      }
      while (isOwner() && (await this.#write(engine, { clock, process, epoch, isOwner })));
      await sleep({ clock }, 20);
    }
  }

  async #recoverAll(machine, epoch, isOwner) {
    const open = this.segments.filter(({ state }) => state === 'PREPARED' || state === 'OPEN');
    for (const segment of open) {
      if (this.fencesNewestOnly && segment !== open.at(-1)) this.#recordEnd(segment, this.#world.longest(segment));
      else await this.#recover(machine, segment, epoch, isOwner);
      if (!isOwner()) return false;
    }
    return true;
  }

  async #recover({ engine, clock, node }, segment, epoch, isOwner) {
    while (isOwner())
      try {
        const { end } = await engine.recover(segment.id, { epoch });
        this.#world.say(`${segment.id} ends at ${end}, as recovered by node ${node}`);
        this.#recordEnd(segment, end);
        return;
      } catch (error) {
        if (!isOwner() || error.code === 'FENCED') return;
        if (error.code === 'SEGMENT_UNKNOWN' && segment.state === 'PREPARED') {
          segment.state = 'DROPPED';
          return;
        }
        if (CODES_NEEDING_OPERATOR.includes(error.code)) {
          this.#world.violation(`${segment.id} cannot be recovered: ${error}`);
          return;
        }
        await sleep({ clock }, 100);
      }
  }

  /** Writes and seals one segment. @returns false if recovery must determine its end */
  async #write(engine, { clock, process, epoch, isOwner }) {
    const { random } = this.#world;
    const segment = this.segments.find(({ state }) => state === 'PREPARED') ?? this.#prepare();
    const base = this.segments.findLast(({ state }) => state === 'SEALED')?.end ?? 0;
    segment.base = base;
    const writer = await engine
      .create(segment.id, { base, epoch, config: this.config, state: Buffer.from(segment.id) })
      .catch(() => undefined);
    if (writer === undefined) return false;
    if (!isOwner()) {
      await writer.close();
      return false;
    }
    segment.state = 'OPEN';
    // the next segment is registered in advance
    this.#prepare();
    const ended = await this.#fill(segment, writer, { clock, process });
    if (ended === undefined || random.next() < 0.2) return false;
    try {
      const { end } = await writer.seal();
      this.#recordEnd(segment, end);
      return isOwner();
    } catch {
      return false;
    }
  }

  #prepare() {
    const segment = {
      id: `${this.name}-${this.segments.length}`,
      base: 0,
      end: undefined,
      state: 'PREPARED',
      appends: [],
    };
    this.segments.push(segment);
    return segment;
  }

  /** @returns the end of the accepted appends, or `undefined` if the writer failed */
  async #fill(segment, writer, { clock, process }) {
    const { random } = this.#world;
    let end = segment.base;
    let hasFailed = false;
    for (let left = 3 + Math.floor(random.next() * 60); (left > 0 || this.keepsSegmentOpen) && !hasFailed; left--) {
      await process.pass();
      const batches = [];
      const append = { base: end, next: end, bytes: undefined, isAcknowledged: false };
      for (let count = random.next() < 0.7 ? 1 : 3; count > 0; count--) {
        const value = Buffer.from(`${segment.id}/${append.next}/${random.next()}`);
        batches.push(encodeBatch([{ key: null, value, timestamp: 1 }], { baseOffset: append.next }));
        append.next++;
      }
      append.bytes = Buffer.concat(batches);
      segment.appends.push(append);
      let isRefused = false;
      writer.append(batches, { base: end }).then(
        () => {
          this.#recordAcknowledgement(segment, append);
          if (random.next() < 0.05) void this.#readBack(segment, writer, append);
        },
        (error) => {
          isRefused =
            ['DISK_FULL', 'SEGMENT_MUST_ROLL', 'BACKPRESSURE'].includes(error.code) && error.outcome === 'none';
          if (!isRefused) hasFailed = true;
        },
      );
      // A refusal arrives within a few microtasks, so wait for those.
      for (let turn = 0; turn < 5; turn++) await null;
      if (isRefused) {
        segment.appends.pop();
        break;
      }
      end = append.next;
      if (this.keepsSegmentOpen) await sleep({ clock }, random.next() * 60);
      else if (random.next() < 0.5) await sleep({ clock }, random.next() * (random.next() < 0.03 ? 2000 : 30));
    }
    return hasFailed ? undefined : end;
  }

  #recordAcknowledgement(segment, append) {
    append.isAcknowledged = true;
    if (segment.end !== undefined && append.next > segment.end)
      this.#world.violation(
        `${segment.id} ends at ${segment.end}, but an append up to ${append.next} was acknowledged afterwards`,
      );
  }

  /** The read may fail, but must never return wrong data. */
  async #readBack({ id }, writer, { base, bytes }) {
    const read = await writer.read(base, { maxBytes: bytes.length }).catch(() => undefined);
    if (read !== undefined && !bytes.equals(read.bytes))
      this.#world.violation(`${id} returned wrong data at offset ${base}`);
  }

  #recordEnd(segment, end) {
    if (segment.end !== undefined && segment.end !== end)
      this.#world.violation(`${segment.id} has two ends: ${segment.end} and ${end}`);
    const last = segment.appends.findLast(({ isAcknowledged }) => isAcknowledged);
    if (last !== undefined && last.next > end)
      this.#world.violation(`${segment.id} ends at ${end}, but an append up to ${last.next} was acknowledged`);
    if (end !== segment.base && !segment.appends.some(({ next }) => next === end))
      this.#world.violation(`${segment.id} ends at ${end}, in the middle of an append`);
    segment.end = end;
    segment.state = 'SEALED';
    void this.#world.checkWhole(segment);
  }
}
