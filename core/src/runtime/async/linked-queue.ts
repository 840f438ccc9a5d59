/** A queue that allocates nothing, because its items link to each other. An item is in one queue, once. */
export class LinkedQueue<Item extends { behind?: Item | undefined }> {
  first: Item | undefined;
  last: Item | undefined;
  size = 0;

  push(item: Item): void {
    if (this.last === undefined) this.first = item;
    else this.last.behind = item;
    this.last = item;
    this.size++;
  }

  shift(): void {
    const { first } = this;
    if (first === undefined) return;
    this.first = first.behind;
    // a dead item that was promoted to the old generation would keep all later ones alive
    first.behind = undefined;
    if (--this.size === 0) this.last = undefined;
  }

  toArray(): Item[] {
    const items: Item[] = [];
    for (let item = this.first; item !== undefined; item = item.behind) items.push(item);
    return items;
  }
}
