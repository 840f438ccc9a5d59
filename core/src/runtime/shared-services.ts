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

/** For a program's own implementation of a public interface, which has no `services` and may be frozen. */
const foreignOwners = new WeakMap<object, SharedServices>();

/**
 * The services that a node's storage, request memory or `Access` owns. They are not in `BrokerContext`, because
 * programs build contexts by hand, and brokers on one storage must still share them.
 */
export function servicesOf(owner: object): SharedServices {
  if ('services' in owner && owner.services instanceof SharedServices) return owner.services;
  const services = foreignOwners.get(owner) ?? new SharedServices();
  foreignOwners.set(owner, services);
  return services;
}
