import { nodeFileSystem } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { memberCodec } from '../../../src/raft/member-rows.ts';
import { survivors } from '../survivors.ts';
import { History } from './history.ts';
import { KILLED, Node } from './node.ts';
import { SCENARIOS } from './scenarios.ts';

const FOUNDERS = [1, 2, 3];
const KEYS = ['k/1', 'k/2', 'k/3'];
const CLIENTS = 3;
const CHAOS_MS = 20_000;
/** Every call must be answered within this time after the last fault. */
const FAULT_FREE_MS = 20_000;
const MAX_RUN_MS = 120_000;

/**
 * Meta clients on three to five members, with simulated clocks, disks and connections. The same seed gives the same
 * run.
 */
export class MetaWorld {
  readonly clock = new VirtualClock();
  readonly random;
  readonly nodes = new Map();
  readonly trace = [];
  readonly #history = new History();
  readonly #cuts = new Set();
  /** The state that each node has seen through its watch. */
  readonly #views = new Map();
  #isFaultFree = false;
  #isOver = false;
  #count = 0;
  readonly #lastScenario;
  /**
   * Random faults restore only this one node from a backup, because restoring a majority could legitimately lose
   * commits.
   */
  readonly #restorable;
  #backup;

  constructor(seed) {
    this.random = new SeededRandom(seed);
    this.#lastScenario = SCENARIOS[seed % SCENARIOS.length];
    this.#restorable = this.#pick(FOUNDERS);
  }

  /** @returns descriptions of the violations */
  async run() {
    // opening the rows creates their directory, and virtual time would race ahead while the real disk does that
    const { mkdir } = nodeFileSystem;
    nodeFileSystem.mkdir = async () => {};
    try {
      return await this.#runToEnd();
    } finally {
      nodeFileSystem.mkdir = mkdir;
    }
  }

  async #runToEnd() {
    let isDone = false;
    void this.#scenario()
      .catch((error) => this.blame(`the run failed: ${error?.stack ?? error}`))
      .then(() => {
        isDone = true;
      });
    // a failed member answers nothing, so a run may never finish after a violation
    while (!isDone && this.#history.violations.length === 0) {
      await this.clock.advance(20);
      if (this.clock.monotonic() > MAX_RUN_MS) this.blame('the run did not finish within the time limit');
    }
    for (const node of this.nodes.values()) node.process.kill();
    this.say(`end: ${this.#count} calls, ${[...this.#views.values()].map(({ revision }) => revision)}`);
    return this.#history.violations;
  }

  blame(what) {
    this.#history.violations.push(what);
  }

  say(what) {
    this.trace.push(`${String(Math.round(this.clock.monotonic())).padStart(6)} ${what}`);
  }

  /** Sends a message over the simulated network, which may drop it. */
  carry(from, to, arrive, afterMs = 0) {
    if (this.#cuts.has(`${from}>${to}`)) return false;
    if (!this.#isFaultFree && this.#withProbability(0.01)) return true;
    const ms = 0.2 + this.random.next() * (!this.#isFaultFree && this.#withProbability(0.02) ? 1000 : 3);
    // a paused process receives it when it resumes
    this.clock.timer(afterMs + ms, () => this.nodes.get(to)?.process.clock(this.clock, 0).timer(0, arrive));
    return true;
  }

  /** Returns the leader with the highest term. */
  leader() {
    const leading = [...this.nodes.values()].filter(({ status }) => status?.role === 'leader');
    return leading.sort((a, b) => b.status.term - a.status.term)[0];
  }

  /** Returns the voters in random order. */
  voters() {
    const voters = this.leader().status.members.filter(({ isVoter }) => isVoter);
    const drawn = voters.map(({ id }) => ({ id, rank: this.random.next() }));
    return drawn.sort((a, b) => a.rank - b.rank).map(({ id }) => this.nodes.get(id));
  }

  /** Checks that each of the nodes can commit within the time limit. */
  async expectWrites(nodes, withinMs) {
    const since = this.clock.monotonic();
    const late = this.pause(withinMs).then(() => false);
    const write = async ({ id, client }) => {
      const mutation = { id: `probe ${++this.#count}`, puts: [{ key: 'probe', value: Buffer.from('') }] };
      const done = client.commit(mutation).then(
        ({ ok }) => ok,
        () => false,
      );
      if (!(await Promise.race([done, late]))) this.blame(`${id} cannot write within ${withinMs} ms`);
    };
    await Promise.all(nodes.map(write));
    this.say(`writes took ${Math.round(this.clock.monotonic() - since)} ms`);
  }

  losesPower(node) {
    if (node.process.isDead) return;
    this.say(`${node.id} loses power while it writes`);
    node.kill(survivors(Math.floor(this.random.next() * 2 ** 30)));
  }

  #withProbability(chance) {
    return this.random.next() < chance;
  }

  pause(ms) {
    return sleep({ clock: this.clock }, ms);
  }

  #pick(items) {
    return items[Math.floor(this.random.next() * items.length)];
  }

  async #add(id, voters) {
    const node = new Node(id, this);
    this.nodes.set(id, node);
    await node.prepare(voters);
    await this.start(node);
  }

  /** Adds a member unless there is one without a vote. */
  async ensureSpare() {
    if (this.nodes.size % 2 === 0) return;
    const id = this.nodes.size + 1;
    await this.#add(id, []);
    await this.#admit(id);
  }

  async start(node) {
    this.say(`${node.id} starts`);
    await node.start();
    const { process, client } = node;
    for (let i = 0; i < CLIENTS; i++) void this.#runClient(node.id, process, client);
    void this.#watch(node.id, process, client);
  }

  // ---- scenario

  async #scenario() {
    for (const id of FOUNDERS) await this.#add(id, FOUNDERS);
    for (const id of FOUNDERS) await this.#admit(id);
    const until = this.clock.monotonic() + CHAOS_MS;
    while (this.clock.monotonic() < until && this.#history.violations.length === 0) {
      await this.pause(this.random.next() * 1000);
      await this.#injectFault();
    }
    this.say('calm');
    this.#isFaultFree = true;
    this.#cuts.clear();
    for (const node of this.nodes.values()) {
      node.process.resume();
      node.disk.cutAt = Number.POSITIVE_INFINITY;
      if (!node.isUp) await this.start(node);
    }
    await this.pause(FAULT_FREE_MS / 2);
    if (this.#history.violations.length === 0) {
      await this.expectWrites([...this.nodes.values()], 1000);
      if (this.voters().length % 2 === 0) this.blame('the number of voters is even');
      this.say(this.#lastScenario.name);
      await this.#lastScenario(this);
      await this.pause(2000);
    }
    this.#isOver = true;
    await this.pause(FAULT_FREE_MS / 2);
    await this.#compareNodes();
    this.#history.end();
  }

  async #injectFault() {
    const up = [...this.nodes.values()].filter(({ isUp, process }) => isUp && process.isRunning);
    const down = [...this.nodes.values()].filter(({ isUp }) => !isUp);
    const node = this.#pick(up);
    const dice = this.random.next();
    if (this.#withProbability(0.15)) await this.#backUpOrRestore(this.nodes.get(this.#restorable));
    else if (down.length > 0 && dice < 0.3) await this.start(this.#pick(down));
    else if (node === undefined) return;
    else if (dice < 0.4) {
      this.say(`${node.id} is killed`);
      node.kill(KILLED);
    } else if (dice < 0.5) node.disk.cutAt = node.disk.changes + 1 + Math.floor(this.random.next() * 5);
    else if (dice < 0.65) {
      const ms = this.random.next() * 4000;
      this.say(`${node.id} is paused for ${Math.round(ms)} ms`);
      node.process.pause();
      const { process } = node;
      this.clock.timer(ms, () => process.resume());
    } else if (dice < 0.8) {
      const other = this.#pick([...this.nodes.keys()]);
      this.#cuts.add(`${node.id}>${other}`);
      if (this.#withProbability(0.5)) this.#cuts.add(`${other}>${node.id}`);
      this.say(`cut: ${[...this.#cuts]}`);
    } else if (dice < 0.95) this.#cuts.clear();
    else if (this.nodes.size < 5) {
      const id = this.nodes.size + 1;
      await this.#add(id, []);
      void this.#admit(id);
    }
  }

  async #backUpOrRestore(node) {
    if (this.#backup === undefined) {
      this.#backup = node.backUp();
      return;
    }
    if (node.isUp) node.kill(KILLED);
    node.restore(this.#backup);
    this.#backup = undefined;
    await this.start(node);
  }

  /** Admits a member, retrying like an operator until the commit is acknowledged. */
  async #admit(id) {
    const mutation = {
      id: `member ${id}`,
      guards: [{ key: `member/${id}`, revision: 0 }],
      puts: [{ key: `member/${id}`, value: memberCodec.encode({ address: `a:${id}`, disk: `${id}` }) }],
    };
    for (;;) {
      const node = this.nodes.get(FOUNDERS[0]);
      const answer = node.isUp
        ? node.client.commit(mutation).then(
            () => true,
            () => false,
          )
        : false;
      if (await Promise.race([answer, this.pause(3000).then(() => false)])) return;
      await this.pause(500);
    }
  }

  // ---- clients

  async #runClient(id, process, client) {
    while (!process.isDead && !this.#isOver) {
      await this.pause(this.random.next() * 400);
      const who = `${id}/${++this.#count}`;
      try {
        await this.#call(who, client);
      } catch (error) {
        if (error.code !== 'META_UNAVAILABLE' && error.code !== 'CLOSED') this.blame(`${who}: ${error.stack}`);
        else if (this.#isOver) this.blame(`${who} got no answer, although all faults had ended: ${error}`);
      }
    }
  }

  async #call(who, client) {
    const key = this.#pick(KEYS);
    const dice = this.random.next();
    const floor = this.#history.begin(...KEYS);
    if (dice < 0.4) {
      const found = await client.get(key);
      this.#history.read(who, floor, key, found?.revision ?? 0);
    } else if (dice < 0.5) {
      const { entries } = await client.list({ prefix: 'k/' });
      for (const each of KEYS)
        this.#history.read(who, floor, each, entries.find((entry) => entry.key === each)?.revision ?? 0);
    } else if (dice < 0.75) {
      await this.#commit(who, client, floor, { id: who, puts: [{ key, value: Buffer.from(`${who} -`) }] });
    } else {
      const revision = (await client.get(key))?.revision ?? 0;
      const guards = [{ key, revision }];
      await this.#commit(who, client, floor, {
        id: who,
        guards,
        puts: [{ key, value: Buffer.from(`${who} ${revision}`) }],
      });
    }
  }

  /** Retries with the same id while the outcome is unknown. */
  async #commit(who, client, floor, mutation) {
    for (;;)
      try {
        const { ok, revision } = await client.commit(mutation);
        const [{ key }] = mutation.puts;
        if (ok) this.#history.wrote(who, floor, key, revision);
        else this.#history.read(who, floor, key, revision);
        return;
      } catch (error) {
        if (error.code !== 'META_UNAVAILABLE' || this.#isOver) throw error;
      }
  }

  async #watch(id, process, client) {
    const view = { rows: new Map(), revision: 0, since: 0, told: new Set() };
    this.#views.set(id, view);
    const { signal } = new AbortController();
    while (!process.isDead)
      try {
        for await (const events of client.watch({ prefix: 'k/', from: view.revision, signal }))
          for (const event of events) {
            if (event.revision < view.revision)
              this.blame(`the watch of node ${id} received revision ${event.revision} out of order`);
            this.#history.event(event);
            view.rows.set(event.key, event.revision);
            view.revision = event.revision;
            view.told.add(event.revision);
          }
        return;
      } catch (error) {
        if (error.code !== 'META_COMPACTED') return void this.blame(`watch: ${error.stack}`);
        const page = await client.list({ prefix: 'k/' }).catch(() => undefined);
        if (page === undefined) continue;
        view.revision = page.revision;
        view.since = page.revision;
        view.rows = new Map(page.entries.map(({ key, revision }) => [key, revision]));
      }
  }

  /** Checks that all nodes read the same rows and that their watches delivered every change. */
  async #compareNodes() {
    let expected = '';
    for (const { id, client } of this.nodes.values()) {
      const { entries } = await client.list({ prefix: 'k/' });
      const found = JSON.stringify(entries.map(({ key, revision }) => [key, revision]));
      const seen = JSON.stringify([...this.#views.get(id).rows].sort());
      expected ||= found;
      const { since, told } = this.#views.get(id);
      const missed = this.#history.revisions().filter((revision) => revision > since && !told.has(revision));
      if (missed.length > 0) this.blame(`the watch of node ${id} missed revisions ${missed}`);
      if (found !== expected) this.blame(`${id} has ${found}, others ${expected}`);
      if (seen !== found) this.blame(`the watch of node ${id} saw ${seen}, but the stored rows are ${found}`);
    }
  }
}
