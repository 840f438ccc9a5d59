import { BlobFile } from './blob-file.ts';
import { FlakyNetwork } from './flaky-network.ts';
import { type Caller, Replica } from './replica.ts';

/** `calm`: all replicas are up. `slow`: one lags far behind. `lossy`: one replica at a time goes down for a while. */
export type FaultMode = 'calm' | 'slow' | 'lossy';

const MAX_ATTEMPTS = 4;

/** Three replicas, at most one of which is down at a time. */
export class QuorumMedium {
  readonly replicas: readonly Replica[];
  readonly incarnation: string;
  /** Holds the bytes of all appended batches. One file stands in for three disks. */
  readonly shelf: BlobFile;
  climate: FaultMode = 'calm';
  /** Number of replica outages so far. */
  outages = 0;
  readonly #callers = new Map<string, Caller>();
  readonly #network: FlakyNetwork;
  #calls = 0;
  #nextChangeAt = 150;

  constructor(seed: number, incarnation: string, dir: string) {
    this.shelf = new BlobFile(dir);
    this.incarnation = incarnation;
    this.#network = new FlakyNetwork(seed, 0);
    this.replicas = [1, 2, 3].map((i) => new Replica(new FlakyNetwork(seed + i, 0.005)));
  }

  /** Registers a node's new process. Its previous process has crashed or closed. */
  registerCaller(dir: string): Caller {
    const before = this.#callers.get(dir);
    if (before !== undefined) before.alive = false;
    const caller = { alive: true };
    this.#callers.set(dir, caller);
    return caller;
  }

  /** Calls each replica and returns the answers of those that respond. */
  async all<T>(
    caller: Caller,
    call: (replica: Replica) => T,
    of: readonly Replica[] = this.replicas,
  ): Promise<{ replica: Replica; value: T }[]> {
    const answers = await Promise.allSettled(of.map((replica) => this.one(caller, replica, call)));
    return answers.flatMap((answer, i) => {
      const replica = of[i];
      return answer.status === 'fulfilled' && replica !== undefined ? [{ replica, value: answer.value }] : [];
    });
  }

  async one<T>(caller: Caller, replica: Replica, call: (replica: Replica) => T): Promise<T> {
    this.#advanceOutages();
    if (this.climate === 'slow' && replica === this.replicas[0])
      for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
    for (let tries = 1; ; tries++) {
      try {
        return await replica.request(caller, call);
      } catch (error) {
        if (replica.down || !caller.alive || tries === MAX_ATTEMPTS) throw error;
      }
    }
  }

  #advanceOutages(): void {
    if (this.climate !== 'lossy' || ++this.#calls < this.#nextChangeAt) return;
    const downReplica = this.replicas.find(({ down }) => down);
    if (downReplica !== undefined) downReplica.down = false;
    else {
      const chosen = this.replicas[Math.floor(this.#network.next() * 3)];
      if (chosen !== undefined) chosen.down = true;
      this.outages++;
    }
    this.#nextChangeAt += Math.floor((downReplica === undefined ? 30 : 200) * (0.5 + this.#network.next()));
  }
}
