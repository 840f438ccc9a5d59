/** A class, whose constructor may be private. */
type ClassOf<T> = { readonly prototype: T };

/** The objects that a node's brokers share without importing each other: at most one of each class. */
export class SharedServices {
  readonly #byClass = new Map<object, unknown>();

  get<T>(type: ClassOf<T>): T | undefined {
    return this.#byClass.get(type) as T | undefined; // `set` pairs each class with an instance of it
  }

  set<T>(type: ClassOf<T>, service: NoInfer<T>): T {
    this.#byClass.set(type, service);
    return service;
  }

  delete(type: ClassOf<unknown>): void {
    this.#byClass.delete(type);
  }
}
