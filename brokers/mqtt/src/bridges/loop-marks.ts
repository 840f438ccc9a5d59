import { crc32 } from 'node:zlib';
import type { UserProperty } from '@robustmq/broker-common/internal/mqtt';

const PROPERTY = 'robust.bridge';
/** Ends a loop in which the name changes on each round, for example because a prefix is added again. */
const MAX_MARKS = 16;

interface Marked {
  readonly payload: Uint8Array;
  readonly properties: { readonly user?: readonly UserProperty[] };
}

/**
 * Recognizes a message that has been through this cluster before. Each bridge adds a user property with the cluster's
 * id and a checksum of the local name and the payload. Because of the checksum, an application may copy a request's
 * properties to its response without the response being dropped.
 */
export class LoopMarks {
  /** Eight characters that stand for the cluster's id. */
  readonly shortId: string;

  constructor(clusterId: string) {
    this.shortId = hex(crc32(clusterId));
  }

  /** Whether a message that is about to be stored under `localName` has been here before. */
  hasReturned(localName: string, { payload, properties: { user } }: Marked): boolean {
    if (user?.some(([name, value]) => name === PROPERTY && value.startsWith(this.shortId)) !== true) return false;
    const mark = this.#markOf(localName, `/${hex(crc32(payload))}`);
    return user.some(([name, value]) => name === PROPERTY && value === mark);
  }

  /** The message's user properties with this cluster's mark. `undefined` if it has crossed too many bridges. */
  add(localName: string, { payload, properties: { user = [] } }: Marked): UserProperty[] | undefined {
    const checksum = `/${hex(crc32(payload))}`;
    // marks of other payloads were copied from earlier messages, and would accumulate in a long exchange
    const kept = user.filter(([name, value]) => name !== PROPERTY || value.endsWith(checksum));
    if (kept.filter(([name]) => name === PROPERTY).length >= MAX_MARKS) return undefined;
    return [...kept, [PROPERTY, this.#markOf(localName, checksum)]];
  }

  #markOf(localName: string, checksum: string): string {
    return `${this.shortId}:${hex(crc32(localName))}${checksum}`;
  }
}

export function isLoopMark([name]: UserProperty): boolean {
  return name === PROPERTY;
}

function hex(value: number): string {
  return value.toString(16).padStart(8, '0');
}
