/** A map that can list its values by name. It sorts them again only after a change. */
export class NameMap<T extends { readonly name: string }> extends Map<string, T> {
  #sorted: readonly T[] | undefined;

  get sorted(): readonly T[] {
    this.#sorted ??= [...this.keys()].sort().flatMap((name) => this.get(name) ?? []);
    return this.#sorted;
  }

  override set(name: string, value: T): this {
    this.#sorted = undefined;
    return super.set(name, value);
  }

  override delete(name: string): boolean {
    this.#sorted = undefined;
    return super.delete(name);
  }

  override clear(): void {
    this.#sorted = undefined;
    super.clear();
  }
}
