/** The entries that a comma-separated flag names, in its order. Without the flag, all entries. */
export function selectByName<T>(all: Readonly<Record<string, T>>, names = Object.keys(all).join()): [string, T][] {
  return names.split(',').map((name) => {
    const one = all[name];
    if (one === undefined) throw new Error(`unknown name "${name}": choose from ${Object.keys(all).join(', ')}`);
    return [name, one];
  });
}
