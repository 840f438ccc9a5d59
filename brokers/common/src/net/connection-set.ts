import type { ConnectedClient } from '@robustmq/core';
import { Condition } from '@robustmq/core/internal/runtime';

export interface ListedConnection {
  /** Returns `undefined` while the connection should not be listed, such as before its login. */
  describe(): ConnectedClient | undefined;
}

/** The open connections of a broker. */
export class ConnectionSet<Connection extends ListedConnection> implements Iterable<Connection> {
  readonly #open = new Set<Connection>();
  readonly #emptied = new Condition();

  get size(): number {
    return this.#open.size;
  }

  [Symbol.iterator](): Iterator<Connection> {
    return this.#open.values();
  }

  add(connection: Connection): void {
    this.#open.add(connection);
  }

  delete(connection: Connection): void {
    this.#open.delete(connection);
    if (this.#open.size === 0) this.#emptied.notifyAll();
  }

  clear(): void {
    this.#open.clear();
    this.#emptied.notifyAll();
  }

  /** Resolves once no connection is open. */
  allClosed(): Promise<void> {
    return this.#emptied.until(() => this.#open.size === 0);
  }

  *list(): Iterable<ConnectedClient> {
    for (const connection of this.#open) {
      const client = connection.describe();
      if (client !== undefined) yield client;
    }
  }

  /** Calls `close` for each connection with this client id. @returns the number of such connections */
  disconnect(clientId: string, close: (connection: Connection) => void): number {
    const found = [...this.#open].filter((connection) => connection.describe()?.clientId === clientId);
    for (const connection of found) close(connection);
    return found.length;
  }
}
