import { crc32 } from 'node:zlib';
import { SeededRandom } from '@robustmq/core/testing';
import { ProposalDropped } from '@robustmq/raft-core';
import { RaftLog } from '../../../src/raft/log/raft-log.ts';
import { survivors } from '../survivors.ts';
import { Judge } from './judge.ts';
import { Machine } from './machine.ts';

const FOUNDERS = [1, 2, 3];
const CHAOS_STEPS = 600;
/** All members must have applied the same entries within this many steps after the last fault. */
const CALM_STEPS = 300;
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
  #isCalm = false;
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
        await this.#chaos();
        this.#propose();
        this.#turn();
      }
      if (this.judge.violations.length === 0) await this.#calm();
    } catch (error) {
      this.judge.say(`the run failed: ${error?.stack ?? error}`);
    }
    this.#say(`end: ${this.judge.last} entries, ${this.#sent} messages, ${this.#digest.toString(16)}`);
    return this.judge.violations;
  }

  #say(what) {
    this.trace.push(`${String(this.#step).padStart(5)} ${what}`);
  }

  #isLikely(chance) {
    return this.random.next() < chance;
  }

  #below(limit) {
    return Math.floor(this.random.next() * limit);
  }

  #pick(items) {
    return items[this.#below(items.length)];
  }

  // ---- machines

  async #add(id, founders) {
    const machine = new Machine(id, this, founders);
    this.#machines.set(id, machine);
    await machine.start();
    this.#say(`${id} starts`);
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
    this.#say(`${machine.id} ${why}`);
    machine.stop(survives);
    const gone = this.#messages.filter(({ to }) => to === machine.id);
    this.#messages = this.#messages.filter((message) => !gone.includes(message));
    for (const { lose } of gone) lose?.();
  }

  /** Gives each machine one clock tick and the messages that have arrived. */
  #turn() {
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
            if (this.#isLikely(0.5)) machine.pump();
          }
        machine.pump();
      } catch (error) {
        if (!machine.disk.isCut) throw error;
        this.#stop(machine, survivors(this.#below(2 ** 30)), 'loses power while it writes');
      }
    }
  }

  // ---- network

  send(from, { to, bytes, isSnapshot }) {
    this.#sent++;
    this.#digest = crc32(bytes, this.#digest);
    const tell = (ok) => isSnapshot && this.#post({ to: from, give: (core) => core.snapshotSent(to, ok) });
    const lose = () => tell(false);
    const isCut = !this.#isCalm && (this.#cuts.has(`${from}>${to}`) || this.#isLikely(0.02));
    if (isCut || !this.#machines.get(to)?.isRunning) {
      lose();
      if (this.#isLikely(0.5)) this.#post({ to: from, give: (core) => core.unreachable(to) });
      return;
    }
    const give = (core) => {
      core.step(bytes);
      tell(true);
    };
    const isTwice = !this.#isCalm && this.#isLikely(0.02);
    for (let copies = isTwice ? 2 : 1; copies > 0; copies--)
      this.#post({ to, give, lose }, !this.#isCalm && this.#isLikely(0.1) ? this.#below(20) : 0);
  }

  #post(message, late = 0) {
    this.#messages.push({ ...message, at: this.#step + 1 + late });
  }

  // ---- clients

  #propose() {
    const machine = this.#pick(this.#running);
    if (machine === undefined || machine.pausedFor > 0) return;
    const { core, id } = machine;
    if (this.#isLikely(0.1)) core.readIndex(Buffer.from(`${this.judge.last}`));
    if (core.status().role !== 'leader') return;
    const size = 10 + this.#below(this.#isLikely(0.05) ? 20_000 : 300);
    const entries = Array.from({ length: 1 + this.#below(4) }, (_, i) =>
      Buffer.alloc(size, `${this.#step}/${id}/${i} `),
    );
    this.#try(() => core.propose(entries));
  }

  #try(propose) {
    try {
      propose();
    } catch (error) {
      if (!(error instanceof ProposalDropped)) throw error;
    }
  }

  /** Checks that a read sees every entry that was applied anywhere before the read started. */
  read(id, index, before) {
    if (index < before) this.judge.say(`${id} reads at entry ${index}, and ${before} was applied before it asked`);
  }

  // ---- scenario

  async #chaos() {
    if (this.#isLikely(0.1)) await this.#restart();
    const machine = this.#pick(this.#running);
    const dice = this.random.next();
    if (machine === undefined) return;
    if (dice < 0.01) this.#stop(machine, KILLED, 'is killed');
    else if (dice < 0.02) machine.disk.cutAt = machine.disk.changes + 1 + this.#below(6);
    else if (dice < 0.03) {
      machine.pausedFor = this.#below(60);
      this.#say(`${machine.id} is paused for ${machine.pausedFor} steps`);
    } else if (dice < 0.045) {
      const other = this.#pick([...this.#machines.keys()]);
      const isBoth = this.#isLikely(0.5);
      this.#cuts.add(`${machine.id}>${other}`);
      if (isBoth) this.#cuts.add(`${other}>${machine.id}`);
      this.#say(`no way from ${machine.id} to ${other}${isBoth ? ', nor back' : ''}`);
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
    this.#say(`${machine.id} starts again`);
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
      this.#say(`${kind} ${id}`);
      // like a real member, transfer leadership first: a leader that removed itself could have the longest log but be
      // unable to lead
      if (kind === 'remove' && id === leader.machine.id) core.transfer(voters.find((other) => other !== id));
      else this.#try(() => core.change(kind, id));
    };
    const lost = [...voters, ...learners].find((id) => this.#machines.get(id).isLost);
    const ready = learners.find((id) => progress.some(({ id: one, match }) => one === id && match > commit - 10));
    if (ready !== undefined && ready !== lost) change('add', ready);
    else if (lost !== undefined && (voters.length > 3 || learners.includes(lost))) change('remove', lost);
    else if (voters.length + learners.length < 5) {
      const id = this.#machines.size + 1;
      await this.#add(id);
      change('learner', id);
    } else if (lost === undefined && this.#isLikely(0.5)) {
      const machine = this.#machines.get(this.#pick(voters));
      machine.isLost = true;
      if (machine.isRunning) this.#stop(machine, KILLED, 'is gone for good');
    } else if (voters.length > 3) change('remove', this.#pick(voters));
  }

  /** Stops the faults and checks that all members converge. */
  async #calm() {
    this.#say('calm');
    this.#isCalm = true;
    this.#cuts.clear();
    for (const machine of this.#machines.values()) {
      machine.pausedFor = 0;
      machine.disk.cutAt = Number.POSITIVE_INFINITY;
      if (!machine.isRunning && !machine.isLost) await machine.start();
    }
    for (let left = CALM_STEPS; left > 0; left--) {
      this.#step++;
      this.#turn();
    }
    const leader = this.#leader?.machine;
    if (leader === undefined) return this.judge.say('nobody leads, and nothing is wrong any more');
    if (leader.state.index !== this.judge.last) this.judge.say(`${leader.id} leads, and lacks entries`);
    const { voters, learners } = leader.state.members;
    for (const id of [...voters, ...learners]) {
      const { isLost, state } = this.#machines.get(id);
      if (!isLost && (state.index !== leader.state.index || state.crc !== leader.state.crc))
        this.judge.say(`${id} is at entry ${state.index}, ${leader.id} at ${leader.state.index}`);
    }
    return undefined;
  }
}
