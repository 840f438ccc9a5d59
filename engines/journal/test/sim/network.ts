import { StorageError } from '@robustmq/core';

/** A silent connection is closed after this time. */
const IDLE_TIMEOUT_MS = 5000;

/** A network between processes: requests and responses may be delayed, lost, or blocked in one direction. */
export class SimNetwork {
  /** Blocked directions, as `from>to`. */
  readonly cuts = new Set();
  /** By direction: larger messages are lost. */
  readonly maxBytes = new Map();
  calm = false;
  /** Added to the time that each message takes. */
  delayMs = 0;
  /** Whether a few messages are randomly lost or delayed, in addition to the cuts. */
  losesAtRandom = true;
  readonly #clock;
  readonly #random;
  readonly #services = new Map();

  constructor({ clock, random }) {
    this.#clock = clock;
    this.#random = random;
  }

  /** Returns the network as one process of a node sees it. Each `lane` has its own services. */
  of(node, process, lane = '') {
    const services = new Map();
    this.#services.set(`${node}${lane}`, { services, process });
    const nodes = {
      serve: (service, handler) => {
        services.set(service, handler);
        return () => services.delete(service);
      },
      call: (to, service, request, { timeoutMs = 10_000 } = {}) =>
        new Promise((resolve, reject) => {
          const settle = async (run) => {
            await process.pass();
            timer.cancel();
            run();
          };
          const timer = process
            .clock(this.#clock, 0)
            .timer(Math.min(timeoutMs, IDLE_TIMEOUT_MS), () =>
              reject(new StorageError('TIMEOUT', `node ${to} has not answered`)),
            );
          if (this.#isTooLarge(node, to, request)) return;
          this.#deliver(node, to, async () => {
            const target = this.#services.get(`${to}${lane}`);
            const handler = target?.services.get(service);
            if (handler === undefined || target.process.isDead)
              return this.#deliver(to, node, () => settle(() => reject(new StorageError('NODE_DOWN', `node ${to}`))));
            await target.process.pass();
            const answer = await handler(Uint8Array.from(request), node).then(
              (value) => (this.#isTooLarge(to, node, value) ? undefined : () => resolve(Uint8Array.from(value))),
              (error) => () => reject(error),
            );
            await target.process.pass();
            if (answer !== undefined) this.#deliver(to, node, () => settle(answer));
          });
        }),
      callWithParts: (to, service, parts, options) => nodes.call(to, service, Buffer.concat(parts), options),
      serveBorrowed: (service, handler) => nodes.serve(service, handler),
    };
    return nodes;
  }

  #isTooLarge(from, to, message) {
    return message.length > (this.maxBytes.get(`${from}>${to}`) ?? Number.POSITIVE_INFINITY);
  }

  #deliver(from, to, run) {
    const isLost =
      !this.calm && (this.cuts.has(`${from}>${to}`) || (this.losesAtRandom && this.#random.next() < 0.003));
    if (isLost) return;
    const isLate = !this.calm && this.losesAtRandom && this.#random.next() < 0.01;
    this.#clock.timer(this.delayMs + this.#random.next() * (isLate ? 3000 : 3), () => void run());
  }
}
