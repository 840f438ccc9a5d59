import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Route } from './route.ts';
import { Tally } from './tally.ts';

export const STEP_MS = 2000;
/** The maximum portions in flight, because retention would delete messages that wait too long. */
const PORTIONS_AHEAD = 3;

/** Sends numbered messages along a route, and reads what comes out. */
export class Flow {
  isSending = true;
  wantsRestart = true;
  wantsMember = false;
  /** The flow sends a portion per step until this many messages are acknowledged, and single messages after that. */
  goal = 0;
  portion = 1;
  readonly name: string;
  readonly tally: Tally;
  readonly #route: Route;
  readonly #logFile: string;
  #members = [0];
  #errors = 0;
  #hasEnded = false;

  constructor(name: string, route: Route, logFile: string) {
    this.name = name;
    this.tally = new Tally(route);
    this.#route = route;
    this.#logFile = logFile;
    void this.#run();
  }

  /** Whether the flow has reached its goal, and a message sent after this time has arrived. */
  worksSince(time: number): boolean {
    const { acknowledged, newestSentAt } = this.tally;
    return !this.wantsRestart && !this.wantsMember && acknowledged >= this.goal && newestSentAt > time;
  }

  get summary(): object {
    return { ...this.tally.summary, errors: this.#errors };
  }

  async end(): Promise<void> {
    this.#hasEnded = true;
    this.#keepLogs();
    await this.#route.end();
  }

  async #run(): Promise<void> {
    while (!this.#hasEnded) {
      const pause = sleep(STEP_MS);
      if (this.wantsMember) await this.#try(() => this.#addMember());
      await this.#try(() => (this.wantsRestart ? this.#restart() : this.#send()));
      for (let before = -1; before !== this.tally.arrived && (before < 0 || this.tally.due > 0); ) {
        before = this.tally.arrived;
        // concurrently, because a rebalance waits for both members
        await Promise.all(this.#members.map((member) => this.#try(() => this.#receive(member))));
      }
      await pause;
    }
  }

  async #try(step: () => Promise<void>): Promise<void> {
    if (this.#hasEnded) return;
    await step().catch((error: unknown) => {
      this.#errors++;
      this.#log(`${error}`);
    });
    this.#keepLogs();
  }

  async #addMember(): Promise<void> {
    if (this.#route.addMember !== undefined) {
      await this.#route.addMember();
      this.#members = [0, 1];
    }
    this.wantsMember = false;
  }

  async #restart(): Promise<void> {
    if (this.#route.isForgetful && this.tally.due > 0) return;
    this.#members = [0];
    await this.#route.restart();
    this.wantsRestart = false;
  }

  async #send(): Promise<void> {
    const { tally, portion } = this;
    if (!this.isSending) return;
    const count = tally.due < PORTIONS_AHEAD * portion ? Math.min(portion, this.goal - tally.acknowledged) : 1;
    const [values, at] = [tally.number(Math.max(1, count)), performance.now()];
    await this.#route.send(values);
    tally.acknowledge(values, at);
  }

  async #receive(member: number): Promise<void> {
    this.tally.arrive(await this.#route.receive(member), member, performance.now());
  }

  #keepLogs(): void {
    for (const one of this.#route.processes()) {
      if (!one?.log) continue;
      this.#log(one.log);
      one.log = '';
    }
  }

  #log(text: string): void {
    appendFileSync(this.#logFile, `-- ${new Date().toISOString()}\n${text.trimEnd()}\n`);
  }
}
