import type { Outages } from './outage-meter.ts';

/** The outages and failures of a run. Each is printed when it is recorded, and again in the summary. */
export class Results {
  readonly #enforcesLimits: boolean;
  /** The longest outages over all rounds, by scenario. */
  readonly #outages = new Map<string, Outages>();
  readonly #failures: { readonly name: string; readonly text: string }[] = [];
  readonly #done: Record<string, number> = {};

  constructor({ enforcesLimits }: { readonly enforcesLimits: boolean }) {
    this.#enforcesLimits = enforcesLimits;
  }

  get isClean(): boolean {
    return this.#failures.length === 0;
  }

  completed(name: string, outages: Outages, tookMs: number, maxOutageMs = Infinity): void {
    const before = this.#outages.get(name) ?? outages;
    this.#outages.set(name, {
      writes: Math.max(before.writes, outages.writes),
      deliveries: Math.max(before.deliveries, outages.deliveries),
    });
    this.#done[name] = (this.#done[name] ?? 0) + 1;
    console.log(`  took ${seconds(tookMs)}; ${describeOutages(outages)}`);
    this.#checkLimit(name, 'the longest outage', Math.max(...Object.values(outages)), maxOutageMs);
  }

  timed(name: string, what: string, ms: number, limitMs: number): void {
    console.log(`  ${what}: ${seconds(ms)}`);
    this.#checkLimit(name, what, ms, limitMs);
  }

  fail(name: string, reason: string, logs?: string): void {
    const text = `FAILED ${name}: ${reason}${logs === undefined ? '' : ` (logs in ${logs})`}`;
    this.#failures.push({ name, text });
    console.error(`  ${text}`);
  }

  /** @param asked the selected scenarios, in the order in which the summary lists them */
  print(seed: number, asked: readonly string[]): void {
    console.log('\n| scenario | writes | MQTT deliveries |\n| --- | --- | --- |');
    for (const name of asked) {
      const outages = this.#outages.get(name);
      if (outages === undefined) continue;
      console.log(`| \`${name}\` | ${seconds(outages.writes)} | ${seconds(outages.deliveries)} |`);
    }
    console.log();
    for (const { text } of this.#failures) console.error(text);
    const failed = [...new Set(this.#failures.map(({ name }) => name))];
    const notRun = asked.filter((name) => this.#done[name] === undefined && !failed.includes(name));
    const took = Math.round(performance.now() / 1000);
    console.log(JSON.stringify({ seed, seconds: took, done: this.#done, failed, notRun, clean: this.isClean }));
  }

  #checkLimit(name: string, what: string, ms: number, limitMs: number): void {
    if (ms <= limitMs) return;
    const reason = `${what} took ${seconds(ms)}, and the limit is ${seconds(limitMs)}`;
    if (this.#enforcesLimits) this.fail(name, reason);
    else console.log(`  OVER THE LIMIT: ${reason}`);
  }
}

export function describeOutages({ writes, deliveries }: Outages): string {
  return `longest outage of writes ${seconds(writes)}, of MQTT deliveries ${seconds(deliveries)}`;
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
