import { RobustError, silentLogger, systemClock, unreadMetrics } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { Steps } from '../../../../core/test/storage/archive-world.ts';
import { openInstanceOf, openNode } from '../../../../core/test/storage/harness.ts';
import { lastingMemory } from '../../../../core/test/storage/lasting-memory.ts';
import { Coordinator } from '../../src/state/coordinator.ts';
import { counters } from './counters.ts';

const worlds = [];

export async function closeWorlds() {
  for (const world of worlds.splice(0)) await world.close();
}

/** Meta and an engine, which outlive the nodes above them. */
export class World {
  readonly meta = new MemoryMeta();
  readonly #hosts = [];
  #instance;

  constructor() {
    worlds.push(this);
  }

  /**
   * A node with a coordinator. It dies at the step that `crashAt` names, of those it takes outside of its own memory.
   */
  async host({ crashAt, machine = counters, clock = systemClock, faults = {}, ...options } = {}) {
    this.#instance ??= await openInstanceOf(lastingMemory(), 'memory', this.meta);
    const steps = new Steps();
    const engine = withFaults(stepwise(this.#instance.engine, steps), faults);
    const instance = new Proxy(this.#instance, { get: (target, key) => (key === 'engine' ? engine : target[key]) });
    const host = new Host(steps);
    this.#hosts.push(host);
    host.node = await openNode({
      nodeId: this.#hosts.length,
      meta: stepwise(this.meta, steps),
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
  /** As they were delivered while it lived; what failed has the code of its `failure`. */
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
      metrics: unreadMetrics,
      deliver: (out, failure) => {
        if (!this.steps.crashed) this.answers.push(failure === undefined ? out : { ...out, failure: failure.code });
      },
    });
  }

  /** Gives a command to shard 0, again and again as clients do while it is refused for now. */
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

  /**
   * What is stored, as the machine answers it when all that was given before is durable; undefined when the process
   * dies over it.
   */
  async state() {
    const from = this.answers.length;
    await this.run({ all: true });
    const isState = ({ all, failure }) => all !== undefined && failure === undefined;
    await this.until(() => this.answers.slice(from).some(isState));
    return this.answers.slice(from).find(isState)?.all;
  }

  /** Until it is so, or the process is dead. */
  async until(isSo) {
    while (!this.steps.crashed && !isSo()) await new Promise((resolve) => setTimeout(resolve, 1));
  }

  async close() {
    if (!this.steps.crashed) await this.coordinator?.close();
    await this.node?.close();
  }
}

/** `append` and `recover` are called in place of the engine's, with what calls that; `append` also with the batches. */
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
 * What an engine, or Meta, does for a shard; each may be the last thing that happens. Other calls fail after the crash,
 * if they could.
 */
const STEPS = new Set(['commit', 'create', 'recover', 'openReader', 'append', 'seal', 'read']);
/** These give something that is taken in steps, too. */
const MAKES = new Set(['create', 'openReader']);
const IMMEDIATE = new Set(['ready', 'offsets', 'watch']);

function stepwise(target, steps) {
  return new Proxy(target, {
    get: (_, name) => {
      const member = target[name];
      if (typeof member !== 'function' || IMMEDIATE.has(name))
        return typeof member === 'function' ? member.bind(target) : member;
      return async (...args) => {
        const call = () => member.apply(target, args);
        if (!STEPS.has(name)) return steps.crashed ? steps.take(call) : call();
        const made = await steps.take(call);
        return MAKES.has(name) ? stepwise(made, steps) : made;
      };
    },
  });
}
