import type { SubscriptionTrie } from '@robustmq/broker-common/internal/mqtt';
import type { Inbox } from './inbox.ts';
import { Match, type Subscription } from './subscription.ts';

/** The result of the last subscriber lookup, valid until the subscriptions change. */
export interface LastMatch {
  readonly name: string;
  readonly client: string | undefined;
  readonly changes: number;
  readonly found: ReadonlyMap<Inbox, Match>;
  /** Subscribers whose match depends on the record. They are not in `found`. */
  readonly filtered: ReadonlyMap<Inbox, FilteredMatch>;
}

interface FilteredMatch {
  /** The combined match of the subscriptions without a record filter. */
  plain: Match | undefined;
  readonly subscriptions: Subscription[];
}

/** Finds the subscribers of a message. It keeps the last result, because consecutive messages often share a name. */
export class MatchCache {
  readonly #trie: SubscriptionTrie<Inbox, Subscription>;
  #last: LastMatch = { name: '', client: undefined, changes: -1, found: new Map(), filtered: new Map() };

  constructor(trie: SubscriptionTrie<Inbox, Subscription>) {
    this.#trie = trie;
  }

  find(name: string, client: string | undefined): LastMatch {
    const { changes } = this.#trie;
    const last = this.#last;
    if (last.name === name && last.client === client && last.changes === changes) return last;
    const matches = new Map<Inbox, Match>();
    const filtered = new Map<Inbox, FilteredMatch>();
    this.#trie.match(name, (inbox, subscription) => {
      // [MQTT-3.8.3-3]
      if (subscription.noLocal && client === inbox.sink.clientId) return;
      if (subscription.where !== undefined) {
        const known = filtered.get(inbox);
        if (known === undefined) filtered.set(inbox, { plain: undefined, subscriptions: [subscription] });
        else known.subscriptions.push(subscription);
        return;
      }
      let match = matches.get(inbox);
      if (match === undefined) {
        match = new Match();
        matches.set(inbox, match);
      }
      match.add(subscription);
    });
    for (const [inbox, each] of filtered) {
      each.plain = matches.get(inbox);
      matches.delete(inbox);
    }
    this.#last = { name, client, changes, found: matches, filtered };
    return this.#last;
  }
}
