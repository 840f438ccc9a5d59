/** Splits items into consecutive parts, none of them empty. Only a part with a single item can exceed `maxBytes`. */
export function* splitBySize<Item>(
  items: Iterable<Item>,
  maxBytes: number,
  bytesOf: (item: Item) => number,
): Generator<Item[]> {
  let part: Item[] = [];
  let sum = 0;
  for (const item of items) {
    const bytes = bytesOf(item);
    if (part.length > 0 && sum + bytes > maxBytes) {
      yield part;
      part = [];
      sum = 0;
    }
    part.push(item);
    sum += bytes;
  }
  if (part.length > 0) yield part;
}
