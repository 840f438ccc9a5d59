import { describeError, type EngineHealth, type StorageError } from '@robustmq/core';

const HEALTHY: EngineHealth = { status: 'ok', detail: '' };
const BY_SEVERITY: readonly EngineHealth['status'][] = ['failed', 'full', 'pressure'];

/**
 * Combines the health of the instance's components into one report. The worst status wins, so a component that recovers
 * does not hide one that is still failing.
 */
export class HealthAggregator {
  readonly #report: (health: EngineHealth) => void;
  readonly #parts = new Map<string, EngineHealth>();
  readonly #warnings = new Map<string, string>();
  #last = HEALTHY;

  constructor(report: (health: EngineHealth) => void) {
    this.#report = report;
  }

  get isFull(): boolean {
    return this.#last.status === 'full';
  }

  /** Records the current health of `part`. `undefined` means healthy. */
  update(part: string, health: EngineHealth | StorageError = HEALTHY, isEmptied = false): void {
    this.#parts.set(part, 'status' in health ? health : { status: 'failed', detail: describeError(health), isEmptied });
    const all = [...this.#parts.values()];
    const worst = BY_SEVERITY.flatMap((status) => all.find((one) => one.status === status) ?? []).at(0) ?? HEALTHY;
    if (worst.status === this.#last.status && worst.detail === this.#last.detail) return;
    this.#last = worst;
    this.#send();
  }

  hasWarning(part: string): boolean {
    return this.#warnings.has(part);
  }

  /** Sets or clears the warning of `part`. @returns whether it has changed */
  warn(part: string, warning: string | undefined): boolean {
    if (this.#warnings.get(part) === warning) return false;
    if (warning === undefined) this.#warnings.delete(part);
    else this.#warnings.set(part, warning);
    this.#send();
    return true;
  }

  #send(): void {
    this.#report({ ...this.#last, ...(this.#warnings.size > 0 && { warnings: [...this.#warnings.values()] }) });
  }
}
