/** A resource that is opened on first use. After a failure, the next use tries again. */
export class Lazy<T> {
  readonly #open: () => Promise<T>;
  #value: T | undefined;
  #opening: Promise<T> | undefined;

  constructor(open: () => Promise<T>) {
    this.#open = open;
  }

  /** Undefined until it is open. */
  get value(): T | undefined {
    return this.#value;
  }

  /** Returns the resource, opening it if necessary. @throws any error from opening it */
  get(): Promise<T> {
    this.#opening ??= this.#open().then(
      (value) => {
        this.#value = value;
        return value;
      },
      (error: unknown) => {
        this.#opening = undefined;
        throw error;
      },
    );
    return this.#opening;
  }

  /** For closing the resource: waits for an open in progress, and returns undefined if it was never opened. */
  async opened(): Promise<T | undefined> {
    return await this.#opening?.catch(() => undefined);
  }
}
