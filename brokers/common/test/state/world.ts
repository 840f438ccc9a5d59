import { noopMetrics, RobustError, silentLogger, systemClock } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { Steps } from '../../../../core/test/storage/archive-world.ts';
import { durableMemoryEngine } from '../../../../core/test/storage/durable-memory-engine.ts';
import { openInstanceOf, openNode } from '../../../../core/test/storage/harness.ts';
import { Coordinator } from '../../src/state/coordinator.ts';
import { counters } from './counters.ts';

const worlds = [];

export async function closeWorlds() {
  for (const world of worlds.splice(0)) await world.close();
}

/** A test environment: one Meta and one storage engine, which outlive the nodes that use them. */
export class World {
  readonly meta = new MemoryMeta();
  readonly #hosts = [];
  #instance;

  constructor() {
    worlds.push(this);
  }

  /**
   * Starts a node with a coordinator. It crashes at the step given by `crashAt`; only calls to the engine or Meta count
   * as steps.
   */
  async host({
    crashAt,
    machine = counters,
    clock = systemClock,
    faults = {},
    storageClock = systemClock,
    ...options
  } = {}) {
    this.#instance ??= await openInstanceOf(durableMemoryEngine(), 'memory', this.meta);
    const steps = new Steps();
    const engine = withFaults(withCrashPoints(this.#instance.engine, steps), faults);
    const instance = new Proxy(this.#instance, { get: (target, key) => (key === 'engine' ? engine : target[key]) });
    const host = new Host(steps);
    this.#hosts.push(host);
    host.node = await openNode({
      nodeId: this.#hosts.length,
      clock: storageClock,
      meta: withCrashPoints(this.meta, steps),
      engines: new Map([['memory', instance]]),
      ...options,
      tuning: { maintenanceIntervalMs: 3_600_000, deleteGraceMs: 0, ...options.tuning },
    });
    steps.crashAt = crashAt;
    await host.open(machine, clock).catch((error) => {
      if (!steps.crashed) throw error;
    });
    return host;
  }

  async close() {
    for (const host of this.#hosts) await host.close();
  }
}

class Host {
  readonly steps;
  node;
  coordinator;
  /** Responses delivered before the crash, in order. A failed one has its error code in `failure`. */
  readonly answers = [];

  constructor(steps) {
    this.steps = steps;
  }

  async open(machine, clock) {
    this.coordinator = await Coordinator.open({
      storage: this.node.storage,
      topic: '__groups',
      machine,
      clock,
      logger: silentLogger,
      metrics: noopMetrics,
      deliver: (out, failure) => {
        if (!this.steps.crashed) this.answers.push(failure === undefined ? out : { ...out, failure: failure.code });
      },
    });
  }

  /** Sends a command to shard 0, retrying on retryable errors as clients do. */
  async run(command) {
    await this.until(() => {
      try {
        this.coordinator.runOn(0, command);
        return true;
      } catch (error) {
        if (error instanceof RobustError && error.retryable) return false;
        throw error;
      }
    });
  }

  /** Returns the stored state once all earlier commands are durable, or undefined if the process crashes first. */
  async state() {
    const from = this.answers.length;
    await this.run({ all: true });
    const isState = ({ all, failure }) => all !== undefined && failure === undefined;
    await this.until(() => this.answers.slice(from).some(isState));
    return this.answers.slice(from).find(isState)?.all;
  }

  /** Waits until `condition` is true or the process has crashed. */
  async until(condition) {
    while (!this.steps.crashed && !condition()) await new Promise((resolve) => setTimeout(resolve, 1));
  }

  async close() {
    if (!this.steps.crashed) await this.coordinator?.close();
    await this.node?.close();
  }
}

/**
 * Wraps the engine's `append` and `recover`. Each hook receives a function that makes the real call; `append` also
 * receives the batches.
 */
function withFaults(engine, { append = (call) => call(), recover = (call) => call() }) {
  return withMethods(engine, {
    recover: (...args) => recover(() => engine.recover(...args)),
    create: async (...args) => {
      const writer = await engine.create(...args);
      return withMethods(writer, { append: (batches, at) => append(() => writer.append(batches, at), batches) });
    },
  });
}

function withMethods(target, methods) {
  return new Proxy(target, { get: (_, name) => methods[name] ?? target[name] });
}

/**
 * The engine and Meta calls at which a crash can be injected. Other asynchronous calls are not counted as steps, but
 * they fail once the node has crashed.
 */
const STEPS = new Set(['commit', 'create', 'recover', 'openReader', 'append', 'seal', 'read']);
/** These methods return objects whose own calls also count as steps. */
const FACTORY_METHODS = new Set(['create', 'openReader']);
const SYNCHRONOUS_METHODS = new Set(['ready', 'offsets', 'watch']);

function withCrashPoints(target, steps) {
  return new Proxy(target, {
    get: (_, name) => {
      const member = target[name];
      if (typeof member !== 'function' || SYNCHRONOUS_METHODS.has(name))
        return typeof member === 'function' ? member.bind(target) : member;
      return async (...args) => {
        const call = () => member.apply(target, args);
        if (!STEPS.has(name)) return steps.crashed ? steps.take(call) : call();
        const made = await steps.take(call);
        return FACTORY_METHODS.has(name) ? withCrashPoints(made, steps) : made;
      };
    },
  });
}
