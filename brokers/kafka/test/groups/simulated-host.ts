/**
 * Runs the group state machine on a virtual clock, behind a host that takes a moment to make records durable and is
 * occasionally replaced.
 */
import type { Step } from '@robustmq/broker-common/internal/state';
import { SeededRandom } from '@robustmq/core/internal/testing';
import type { GroupCommand } from '../../src/groups/commands.ts';
import { groupMachine } from '../../src/groups/group-machine.ts';
import type { Groups } from '../../src/groups/groups.ts';
import type { Out } from '../../src/groups/step-context.ts';
import { DEFAULT_SETTINGS } from '../../src/settings.ts';
import { storedIn } from './group-script.ts';

export const SESSION_MS = 10_000;

export class SimulatedHost {
  now = 1_000_000;
  owners = 0;
  readonly problems: string[] = [];
  /** Once this is set, no more members crash or leave. */
  isChurnOver = false;
  readonly #random: SeededRandom;
  readonly #scheduled = new Map<number, (() => void)[]>();
  readonly #machine = groupMachine({
    ...DEFAULT_SETTINGS,
    groupInitialRebalanceDelayMs: 500,
    groupConsumerSessionTimeoutMs: SESSION_MS,
  });
  state: Groups = this.#machine.create();
  readonly #log = new Map<string, Uint8Array>();
  /** Steps that are not durable yet. */
  #steps: Step<Out>[] = [];

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
    this.after(this.randomBelow(15_000), () => this.#changeOwner());
    this.after(5000, () => this.#compareWithLog());
  }

  randomBelow(limit: number): number {
    return Math.floor(this.#random.next() * limit);
  }

  chance(of: number): boolean {
    return this.#random.next() < of;
  }

  uuid(): string {
    return this.#random.uuid();
  }

  after(ms: number, run: () => void): void {
    const at = this.now + Math.max(1, ms);
    const others = this.#scheduled.get(at);
    if (others === undefined) this.#scheduled.set(at, [run]);
    else others.push(run);
  }

  run(ms: number): void {
    for (const until = this.now + ms; this.now < until;) {
      this.now++;
      if (this.#machine.due(this.state) <= this.now) this.#applyStep(this.#machine.tick(this.state, this.now));
      for (const run of this.#scheduled.get(this.now) ?? []) run();
      this.#scheduled.delete(this.now);
    }
  }

  submit(command: GroupCommand): void {
    this.#applyStep(
      this.#machine.handle(this.state, command, this.now),
      'group' in command ? command.group : undefined,
    );
  }

  /** `group` is undefined after a tick. */
  protected stepApplied(_group: string | undefined): void {}

  protected ownerChanged(): void {}

  #applyStep(step: Step<Out>, group?: string): void {
    for (const record of step.records) this.#machine.apply(this.state, record);
    this.stepApplied(group);
    if (step.records.length + step.out.length === 0) return;
    this.#steps.push(step);
    // the log writes all pending steps in one batch
    if (this.#steps.length === 1) this.after(1 + this.randomBelow(5), () => this.#flushLog());
  }

  #flushLog(): void {
    const steps = this.#steps.splice(0);
    for (const { key, value } of steps.flatMap(({ records }) => records)) {
      this.#log.delete(key);
      if (value !== null) this.#log.set(key, value);
    }
    for (const { to, answer } of steps.flatMap(({ out }) => out)) to.answered(answer);
  }

  /** Another node takes over with the durable state, which includes some changes that were never acknowledged. */
  #changeOwner(): void {
    if (this.isChurnOver) return;
    const owed = this.#machine.owed(this.state);
    const lost = this.#steps;
    this.owners++;
    this.#steps = lost.slice(0, this.randomBelow(lost.length + 1));
    const rest = lost.slice(this.#steps.length);
    const kept = this.#steps.flatMap(({ out }) => out);
    this.#steps = this.#steps.map(({ records }) => ({ records, out: [] }));
    this.#flushLog();
    this.state = this.#replayed();
    this.#machine.loaded?.(this.state, this.now);
    this.ownerChanged();
    for (const { to } of [...kept, ...rest.flatMap(({ out }) => out), ...owed]) to.failed(new Error('gone') as never);
    this.after(4000 + this.randomBelow(20_000), () => this.#changeOwner());
  }

  #replayed(): Groups {
    const state = this.#machine.create();
    for (const [key, value] of this.#log) this.#machine.apply(state, { key, value });
    for (const { records } of this.#steps) for (const record of records) this.#machine.apply(state, record);
    return state;
  }

  /** Checks that replaying the log gives the in-memory state. */
  #compareWithLog(): void {
    const [memory, replayed] = [this.state, this.#replayed()].map(storedIn);
    if (memory !== replayed) this.problems.push(`at ${this.now} the state in memory is not the one in the log`);
    this.after(5000, () => this.#compareWithLog());
  }
}
