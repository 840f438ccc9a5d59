import { crc32 } from 'node:zlib';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { ProposalDropped } from '@robustmq/raft-core';
import { RaftLog } from '../../../src/raft/log/raft-log.ts';
import { survivors } from '../survivors.ts';
import { Judge } from './judge.ts';
import { Machine } from './machine.ts';

const FOUNDERS = [1, 2, 3];
const CHAOS_STEPS = 600;
/** All members must have applied the same entries within this many steps after the last fault. */
const FAULT_FREE_STEPS = 300;
const TICK_MS = 100;
const KILLED = { names: (count) => count, sector: () => true, resized: () => true };

/**
 * Meta members on an unreliable network and disks that lose power, run step by step in one thread. The same seed gives
 * the same run.
 */
export class World {
  readonly random;
  readonly judge = new Judge();
  readonly trace = [];
  readonly clock = { monotonic: () => this.#step * TICK_MS };
  readonly openLog;
  readonly #machines = new Map();
  /** In-flight messages. `at` is the step at which each arrives. */
  #messages = [];
  /** Cut links, as `from>to`. */
  readonly #cuts = new Set();
  #step = 0;
  #isFaultFree = false;
  #sent = 0;
  #digest = 0;

  /** @param using the log under test: the real one or a mutant */
  constructor(seed, using = RaftLog) {
    this.random = new SeededRandom(seed);
    this.openLog = (options) => using.open(options);
  }

  /** @returns descriptions of the violations */
  async run() {
    try {
      for (const id of FOUNDERS) await this.#add(id, FOUNDERS);
      for (; this.#step < CHAOS_STEPS && this.judge.violations.length === 0; this.#step++) {
        await this.#injectFault();
        this.#propose();
        this.#runStep();
      }
      if (this.judge.violations.length === 0) await this.#checkConvergence();
    } catch (error) {
      this.judge.say(`the run failed: ${error?.stack ?? error}`);
    }
    this.#addTrace(`end: ${this.judge.last} entries, ${this.#sent} messages, ${this.#digest.toString(16)}`);
    return this.judge.violations;
  }

  #addTrace(what) {
    this.trace.push(`${String(this.#step).padStart(5)} ${what}`);
  }

  #withProbability(chance) {
    return this.random.next() < chance;
  }

  #randomBelow(limit) {
    return Math.floor(this.random.next() * limit);
  }

  #pick(items) {
    return items[this.#randomBelow(items.length)];
  }

  // ---- machines

  async #add(id, founders) {
    const machine = new Machine(id, this, founders);
    this.#machines.set(id, machine);
    await machine.start();
    this.#addTrace(`${id} starts`);
  }

  get #running() {
    return [...this.#machines.values()].filter(({ isRunning }) => isRunning);
  }

  /** The leader with the highest term. */
  get #leader() {
    const [first] = this.#running
      .map((machine) => ({ machine, status: machine.core.status() }))
      .filter(({ status }) => status.role === 'leader')
      .sort((a, b) => b.status.term - a.status.term);
    return first;
  }

  #stop(machine, survives, why) {
    this.#addTrace(`${machine.id} ${why}`);
    machine.stop(survives);
    const gone = this.#messages.filter(({ to }) => to === machine.id);
    this.#messages = this.#messages.filter((message) => !gone.includes(message));
    for (const { lose } of gone) lose?.();
  }

  /** Gives each machine one clock tick and the messages that have arrived. */
  #runStep() {
    const due = this.#messages.filter(({ at }) => at <= this.#step);
    this.#messages = this.#messages.filter(({ at }) => at > this.#step);
    for (const machine of this.#running) {
      if (machine.pausedFor > 0) {
        machine.pausedFor--;
        // the operating system buffers messages for a paused process
        for (const message of due)
          if (message.to === machine.id) this.#messages.push({ ...message, at: this.#step + 1 });
        continue;
      }
      try {
        machine.core.tick();
        for (const { to, give } of due)
          if (to === machine.id) {
            give(machine.core);
            if (this.#withProbability(0.5)) machine.pump();
          }
        machine.pump();
      } catch (error) {
        if (!machine.disk.isCut) throw error;
        this.#stop(machine, survivors(this.#randomBelow(2 ** 30)), 'loses power while it writes');
      }
    }
  }

  // ---- network

  send(from, { to, bytes, isSnapshot }) {
    this.#sent++;
    this.#digest = crc32(bytes, this.#digest);
    const reportSnapshot = (ok) => isSnapshot && this.#post({ to: from, give: (core) => core.snapshotSent(to, ok) });
    const lose = () => reportSnapshot(false);
    const isCut = !this.#isFaultFree && (this.#cuts.has(`${from}>${to}`) || this.#withProbability(0.02));
    if (isCut || !this.#machines.get(to)?.isRunning) {
      lose();
      if (this.#withProbability(0.5)) this.#post({ to: from, give: (core) => core.unreachable(to) });
      return;
    }
    const give = (core) => {
      core.step(bytes);
      reportSnapshot(true);
    };
    const isDuplicated = !this.#isFaultFree && this.#withProbability(0.02);
    for (let copies = isDuplicated ? 2 : 1; copies > 0; copies--)
      this.#post({ to, give, lose }, !this.#isFaultFree && this.#withProbability(0.1) ? this.#randomBelow(20) : 0);
  }

  #post(message, delaySteps = 0) {
    this.#messages.push({ ...message, at: this.#step + 1 + delaySteps });
  }

  // ---- clients

  #propose() {
    const machine = this.#pick(this.#running);
    if (machine === undefined || machine.pausedFor > 0) return;
    const { core, id } = machine;
    if (this.#withProbability(0.1)) core.readIndex(Buffer.from(`${this.judge.last}`));
    if (core.status().role !== 'leader') return;
    const size = 10 + this.#randomBelow(this.#withProbability(0.05) ? 20_000 : 300);
    const entries = Array.from({ length: 1 + this.#randomBelow(4) }, (_, i) =>
      Buffer.alloc(size, `${this.#step}/${id}/${i} `),
    );
    this.#ignoreDropped(() => core.propose(entries));
  }

  #ignoreDropped(propose) {
    try {
      propose();
    } catch (error) {
      if (!(error instanceof ProposalDropped)) throw error;
    }
  }

  /** Checks that a read sees every entry that was applied anywhere before the read started. */
  read(id, index, before) {
    if (index < before)
      this.judge.say(
        `member ${id} read at entry ${index}, although entry ${before} was applied before the read started`,
      );
  }

  // ---- scenario

  async #injectFault() {
    if (this.#withProbability(0.1)) await this.#restart();
    const machine = this.#pick(this.#running);
    const dice = this.random.next();
    if (machine === undefined) return;
    if (dice < 0.01) this.#stop(machine, KILLED, 'is killed');
    else if (dice < 0.02) machine.disk.cutAt = machine.disk.changes + 1 + this.#randomBelow(6);
    else if (dice < 0.03) {
      machine.pausedFor = this.#randomBelow(60);
      this.#addTrace(`${machine.id} is paused for ${machine.pausedFor} steps`);
    } else if (dice < 0.045) {
      const other = this.#pick([...this.#machines.keys()]);
      const isBoth = this.#withProbability(0.5);
      this.#cuts.add(`${machine.id}>${other}`);
      if (isBoth) this.#cuts.add(`${other}>${machine.id}`);
      this.#addTrace(`the link from ${machine.id} to ${other} is cut${isBoth ? ' in both directions' : ''}`);
    } else if (dice < 0.055) this.#cuts.clear();
    else if (dice < 0.06) {
      const to = this.#pick([...this.#machines.keys()]);
      this.#leader?.machine.core.transfer(to);
    } else if (dice < 0.09) await this.#changeMembers();
  }

  async #restart() {
    const down = [...this.#machines.values()].filter(({ isRunning, isLost }) => !isRunning && !isLost);
    const machine = this.#pick(down);
    if (machine === undefined) return;
    this.#addTrace(`${machine.id} starts again`);
    await machine.start();
  }

  /** Acts like an operator: replaces permanently lost members under new ids, and occasionally removes a healthy one. */
  async #changeMembers() {
    const leader = this.#leader;
    if (leader === undefined || leader.machine.pausedFor > 0) return;
    const { core, state } = leader.machine;
    const { voters, learners } = state.members;
    const { progress, commit } = leader.status;
    const change = (kind, id) => {
      this.#addTrace(`${kind} ${id}`);
      // like a real member, transfer leadership first: a leader that removed itself could have the longest log but be
      // unable to lead
      if (kind === 'remove' && id === leader.machine.id) core.transfer(voters.find((other) => other !== id));
      else this.#ignoreDropped(() => core.change(kind, id));
    };
    const lost = [...voters, ...learners].find((id) => this.#machines.get(id).isLost);
    const ready = learners.find((id) => progress.some(({ id: one, match }) => one === id && match > commit - 10));
    if (ready !== undefined && ready !== lost) change('add', ready);
    else if (lost !== undefined && (voters.length > 3 || learners.includes(lost))) change('remove', lost);
    else if (voters.length + learners.length < 5) {
      const id = this.#machines.size + 1;
      await this.#add(id);
      change('learner', id);
    } else if (lost === undefined && this.#withProbability(0.5)) {
      const machine = this.#machines.get(this.#pick(voters));
      machine.isLost = true;
      if (machine.isRunning) this.#stop(machine, KILLED, 'is lost permanently');
    } else if (voters.length > 3) change('remove', this.#pick(voters));
  }

  /** Stops the faults and checks that all members converge. */
  async #checkConvergence() {
    this.#addTrace('calm');
    this.#isFaultFree = true;
    this.#cuts.clear();
    for (const machine of this.#machines.values()) {
      machine.pausedFor = 0;
      machine.disk.cutAt = Number.POSITIVE_INFINITY;
      if (!machine.isRunning && !machine.isLost) await machine.start();
    }
    for (let left = FAULT_FREE_STEPS; left > 0; left--) {
      this.#step++;
      this.#runStep();
    }
    const leader = this.#leader?.machine;
    if (leader === undefined) return this.judge.say('there is no leader, although all faults have ended');
    if (leader.state.index !== this.judge.last) this.judge.say(`leader ${leader.id} lacks committed entries`);
    const { voters, learners } = leader.state.members;
    for (const id of [...voters, ...learners]) {
      const { isLost, state } = this.#machines.get(id);
      if (!isLost && (state.index !== leader.state.index || state.crc !== leader.state.crc))
        this.judge.say(`${id} is at entry ${state.index}, ${leader.id} at ${leader.state.index}`);
    }
    return undefined;
  }
}
