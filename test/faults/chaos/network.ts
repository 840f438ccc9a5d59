import { execFileSync } from 'node:child_process';

const FIRST_GID = 40_000;
const CHAINS = `table ip chaos {
  chain origins { type filter hook output priority 0; }
  chain cuts { type filter hook input priority 0; ct mark 0 accept; }
}`;

/** The connections to drop: those that node `from` opens to `ports`. */
export interface Cut {
  readonly from: number;
  readonly ports: readonly number[];
  /** With `answers`, the node's requests still arrive. */
  readonly loses: 'requests' | 'answers';
  /** Packets up to this size still pass. */
  readonly mtu?: number;
}

/**
 * Drops packets on the loopback of the run's network namespace. Each node runs under its own group id, which nftables
 * uses to mark the connections it opens. Packets are dropped on arrival without notifying the sender, as when a cable
 * is cut.
 */
export class Network {
  /** @returns undefined if nftables is not available */
  static open(): Network | undefined {
    try {
      nft(CHAINS);
      return new Network();
    } catch {
      return undefined;
    }
  }

  /** Returns the group id under which the node must run. */
  attach(id: number): number {
    nft(`add rule ip chaos origins ct state new meta skgid ${FIRST_GID + id} ct mark set ${id}`);
    return FIRST_GID + id;
  }

  /** @throws if no packet was dropped meanwhile */
  async during(cuts: readonly Cut[], meanwhile: () => Promise<unknown>): Promise<void> {
    const rule = ({ from, ports, loses, mtu = 0 }: Cut): string =>
      `add rule ip chaos cuts ct mark ${from} tcp ${loses === 'requests' ? 'dport' : 'sport'} { ${ports} } meta length > ${mtu} counter drop`;
    nft(cuts.map(rule).join('\n'));
    try {
      await meanwhile();
      if (!/packets [1-9]/.test(nft('list chain ip chaos cuts')))
        throw new Error('the network partition dropped no packets');
    } finally {
      nft('flush chain ip chaos cuts');
    }
  }
}

function nft(commands: string): string {
  return execFileSync('nft', [commands], { encoding: 'utf8' });
}
