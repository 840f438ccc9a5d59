/**
 * Simulates nodes with `meta.addrs` that start in any order, crash and lose their disks, on a network that loses and
 * delays messages. The founding decision and the choice of voters are the real code. Raft is only a quorum rule.
 */
import { SeededRandom } from '@robustmq/core/internal/testing';
import * as real from '../../../src/raft/founding.ts';
import { nextChange } from '../../../src/raft/member-rows.ts';

const FAULTS_MS = 20_000;
const CALM_MS = 60_000;
const ROUND_MS = 300;
const INQUIRY_TIMEOUT_MS = 2000;
const JOIN_TIMEOUT_MS = 15_000;
const SILENT = { kind: 'silent', reason: 'does not answer' };

export class World {
  readonly trace: string[] = [];
  /** How many clusters were founded, one after the other. */
  foundings = 0;
  readonly #source: typeof real;
  readonly #random: SeededRandom;
  readonly #violations: string[] = [];
  readonly #events: { at: number; run: () => void }[] = [];
  readonly #addrs: string[];
  readonly #nodes;
  /** The nodes that may lose their disks. Nothing can prevent a second cluster once three listed ones, or all, have. */
  readonly #wipeable;
  readonly #lossRate: number;
  /** In the other runs, members never reach a wiped node before it has decided. */
  readonly #membersRedial: boolean;
  #now = 0;
  #ids = 0;

  constructor(seed: number, source = real) {
    this.#source = source;
    this.#random = new SeededRandom(seed);
    this.#addrs = Array.from({ length: this.#pick([1, 2, 3, 3, 3, 4, 5]) }, (_, index) => `listed-${index + 1}`);
    const others = Array.from({ length: this.#pick([0, 1, 3]) }, (_, index) => `other-${index + 1}`);
    this.#nodes = [...this.#addrs, ...others].map((address) => ({ address, disk: this.#newDisk() }));
    const listed = this.#nodes.slice(0, this.#addrs.length);
    const chosen = [this.#chance(0.8) ? listed[0] : this.#pick(listed), this.#pick(listed)];
    this.#wipeable = [...chosen.slice(0, listed.length - 1), ...this.#nodes.slice(listed.length)];
    this.#lossRate = this.#pick([0, 0.05, 0.2]);
    this.#membersRedial = this.#chance(0.3);
  }

  run(): string[] {
    for (const node of this.#nodes) this.#after(this.#random.next() * 3000, () => this.#start(node));
    for (let faults = this.#pick([1, 4, 12]); faults > 0; faults--)
      this.#after(this.#random.next() * FAULTS_MS, () => this.#crash(this.#pick(this.#nodes)));
    for (let at = 0; at < FAULTS_MS + CALM_MS; at += 500) this.#after(at, () => this.#tick());
    for (let event = this.#events.pop(); event !== undefined; event = this.#events.pop()) {
      if (event.at > FAULTS_MS + CALM_MS || this.#violations.length > 0) break;
      this.#now = event.at;
      event.run();
    }
    for (const { address, disk, process } of this.#nodes)
      if (this.#violations.length === 0 && disk.cluster === undefined)
        this.#violations.push(`${address} never became a member: ${process?.reason}`);
    return this.#violations;
  }

  #start(node): void {
    if (node.process !== undefined) return;
    const self = { addrs: this.#addrs, session: `${++this.#ids}`, disk: node.disk.id, address: node.address };
    node.process = { founding: new this.#source.Founding({ ...self, hasOwnData: false }, this.#now) };
    this.#log(`${node.address} starts`);
    if (node.disk.cluster === undefined) this.#round(node);
  }

  #crash(node): void {
    if (this.#now > FAULTS_MS) return;
    const isWiped = this.#wipeable.includes(node) && this.#chance(0.6);
    this.#log(`${node.address} crashes${isWiped ? ' and loses its disk' : ''}`);
    node.process = undefined;
    if (isWiped) node.disk = this.#newDisk();
    this.#after(this.#pick([10, 10, 500, 5000]), () => this.#start(node));
  }

  /** Most of the danger is in the moments after a step, so crashes are aimed there. */
  #maybeCrash(node): void {
    if (this.#chance(0.25)) this.#after(this.#random.next() * this.#pick([20, 500, 3000]), () => this.#crash(node));
  }

  #round(node): void {
    const answers = [];
    let pending = this.#addrs.length;
    for (const [index, address] of this.#addrs.entries())
      this.#call(node, address, INQUIRY_TIMEOUT_MS, this.#answerOf.bind(this), (answer) => {
        answers[index] = answer ?? SILENT;
        if (--pending === 0) this.#act(node, node.process.founding.decide(answers, this.#now));
      });
  }

  #act(node, decision): void {
    const again = (): void => this.#later(node, ROUND_MS, () => this.#round(node));
    if (decision.kind === 'wait') {
      if (decision.reason !== node.process.reason) this.#log(`${node.address} waits: ${decision.reason}`);
      node.process.reason = decision.reason;
      again();
      return;
    }
    this.#maybeCrash(node);
    const { address, disk } = node;
    if (decision.kind === 'found') {
      const rows = new Map([[1, { address, disk: disk.id }]]);
      this.#store(node, { name: ++this.foundings, rows, members: { voters: [1], learners: [] } });
      return;
    }
    const admit = (member) => this.#admit(member, { address, disk: disk.id });
    this.#call(node, decision.at, JOIN_TIMEOUT_MS, admit, (cluster) =>
      cluster ? this.#store(node, cluster) : again(),
    );
  }

  #answerOf({ disk: { cluster, id: own }, process }) {
    if (cluster === undefined) return process.founding.answer(this.#now);
    const { voters, learners } = cluster.members;
    const isVoter = voters.some((id) => cluster.rows.get(id).disk === own);
    return {
      kind: 'member',
      commit: this.#now,
      canReplace: true,
      hasLeader: this.#hasQuorum(cluster),
      isEstablished: this.#source.isEstablished(this.#addrs.length, { voters: voters.length, isVoter }),
      members: [...voters, ...learners].map((id) => ({ id, ...cluster.rows.get(id) })),
    };
  }

  #admit({ disk: { cluster }, address }, row) {
    if (cluster === undefined || !this.#hasQuorum(cluster)) return undefined;
    const rows = [...cluster.rows.values()];
    if (!rows.some(({ disk }) => disk === row.disk)) {
      const former = rows.filter((one) => one.address === row.address && !one.isRemoved);
      // the member calls the address back, because a late request may come from a disk that is gone too
      if (former.length > 0 && this.#nodeAt(row.address).disk.id !== row.disk) return undefined;
      for (const one of former) one.isRemoved = true;
      cluster.rows.set(cluster.rows.size + 1, row);
    }
    this.#log(`${address} admits ${row.address} to cluster ${cluster.name}`);
    this.#maybeCrash(this.#nodes[0]);
    return cluster;
  }

  /** Writing the data directory takes time. Meanwhile the node does not listen, and a crash undoes the write. */
  #store(node, cluster): void {
    node.process.isDeaf = true;
    this.#later(node, this.#delay(), () => {
      node.process.isDeaf = false;
      node.disk.cluster = cluster;
      this.#log(`${node.address} is a member of cluster ${cluster.name}`);
      const other = this.#nodes.find(({ disk }) => disk.cluster !== undefined && disk.cluster !== cluster);
      if (other !== undefined)
        this.#violations.push(`two clusters: ${node.address} and ${other.address} are members of different ones`);
    });
  }

  /** The duties of the leader and, once the faults are over, of the operator. */
  #tick(): void {
    const cluster = this.#nodes.find(({ disk }) => disk.cluster !== undefined)?.disk.cluster;
    if (cluster === undefined) return;
    if (this.#membersRedial && this.#nodes.some(({ disk, process }) => process && disk.cluster === cluster))
      for (const { address, isRemoved } of cluster.rows.values())
        if (!isRemoved) this.#nodeAt(address).process?.founding.called(this.#now);
    const isOperatorIn = this.#now > FAULTS_MS + JOIN_TIMEOUT_MS + 10_000;
    if (this.#hasQuorum(cluster)) this.#changeMembers(cluster);
    else if (isOperatorIn) this.#giveUp(cluster);
  }

  #changeMembers(cluster): void {
    const [kind, id] = nextChange(cluster.rows, cluster.members, (member) => this.#isUp(cluster, member)) ?? [];
    if (id === undefined) return;
    const without = (ids: number[]): number[] => ids.filter((other) => other !== id);
    const members = { voters: without(cluster.members.voters), learners: without(cluster.members.learners) };
    if (kind !== 'remove') members[kind === 'add' ? 'voters' : 'learners'].push(id);
    cluster.members = members;
    this.#log(`cluster ${cluster.name} has ${JSON.stringify(members)}`);
  }

  /** Most voters have lost their disks, so the operator empties the other nodes too. */
  #giveUp(cluster): void {
    this.#log(`the operator gives up cluster ${cluster.name}`);
    for (const node of this.#nodes) {
      node.process = undefined;
      node.disk = this.#newDisk();
      this.#start(node);
    }
  }

  #hasQuorum(cluster): boolean {
    const { voters } = cluster.members;
    return 2 * voters.filter((id) => this.#isUp(cluster, id)).length > voters.length;
  }

  #isUp(cluster, id: number): boolean {
    const row = cluster.rows.get(id);
    const { disk, process } = this.#nodeAt(row.address);
    return process !== undefined && disk.id === row.disk && disk.cluster === cluster;
  }

  /** `done` gets `undefined` if the call fails. A request that times out may still be served. */
  #call(from, address: string, timeoutMs: number, serve, done): void {
    const { process } = from;
    let isDone = false;
    const finish = (response?: unknown): void => {
      if (isDone || from.process !== process) return;
      isDone = true;
      done(response);
    };
    // a call with a longer timeout can be answered later
    const stallMs = this.#now < FAULTS_MS && this.#chance(0.3) && timeoutMs === JOIN_TIMEOUT_MS ? 6000 : 0;
    const [there, back] = [this.#transit(), this.#transit() + stallMs];
    if (there + back >= timeoutMs) this.#after(timeoutMs, finish);
    this.#after(there, () => {
      const to = this.#nodeAt(address);
      const response = to.process === undefined || to.process.isDeaf ? undefined : serve(to);
      this.#after(back, () => finish(response));
    });
  }

  #transit(): number {
    return this.#now < FAULTS_MS && this.#chance(this.#lossRate / 2) ? Number.POSITIVE_INFINITY : this.#delay();
  }

  #delay(): number {
    return this.#random.next() * (this.#now < FAULTS_MS && this.#chance(0.08) ? 4000 : 10);
  }

  /** Runs `run` unless the node's process has ended by then. */
  #later(node, delayMs: number, run: () => void): void {
    const { process } = node;
    this.#after(delayMs, () => node.process === process && run());
  }

  #after(delayMs: number, run: () => void): void {
    const at = this.#now + delayMs;
    this.#events.splice(this.#events.findLastIndex((event) => event.at > at) + 1, 0, { at, run });
  }

  #nodeAt(address: string) {
    return this.#nodes.find((node) => node.address === address);
  }

  #newDisk() {
    return { id: `disk-${++this.#ids}` };
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.#random.next() * choices.length)];
  }

  #chance(probability: number): boolean {
    return this.#random.next() < probability;
  }

  #log(text: string): void {
    this.trace.push(`${Math.round(this.#now)} ${text}`);
  }
}
