const MAX_LOGGED = 100;

/** Counts what the clients observed. */
export class Tally {
  readonly counts = new Map<string, number>();
  lostCount = 0;
  errorCount = 0;
  #logged = 0;

  counted(what: string, count: number): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + count);
  }

  lost(where: string, count: number): void {
    if (count === 0) return;
    this.lostCount += count;
    this.#log(`${count} lost: ${where}`);
  }

  failed(where: string, error: unknown): void {
    this.errorCount++;
    this.#log(`${where}: ${error instanceof Error ? error.message : error}`);
  }

  #log(what: string): void {
    if (++this.#logged > MAX_LOGGED) return;
    console.error(`${new Date().toISOString()} ${what}`);
  }
}
