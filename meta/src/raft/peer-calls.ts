/** Calls between members. */
import { StorageError } from '@robustmq/core';
import { MTU_PROBE } from '@robustmq/core/internal/cluster';
import type { NodeLinks } from '@robustmq/proto';
import type { Greeting } from './address-book.ts';
import { addressOf } from './member-rows.ts';
import type { Report } from './peer-reports.ts';

export const WHO = 'meta.who';
export const GREET = 'meta.greet';
export const REPORT = 'meta.report';
export const COPY = 'meta.copy';
export const ROWS = 'meta.rows';
/** A node that is joining answers with the id of its data directory. */
export const DISK = 'meta.disk';

const TIMEOUT_MS = 2000;

export async function greet(links: NodeLinks, address: string, greeting: Greeting): Promise<Greeting> {
  const at = addressOf(address);
  if (at === undefined) throw new StorageError('INVALID_ARGUMENT', `${address} is not an address`);
  return fromJson(await links.callAt(at, GREET, toJson(greeting), { timeoutMs: TIMEOUT_MS }));
}

/**
 * The request is padded, and shares its connection with Raft's messages. On a path that drops large packets, it blocks
 * the heartbeats behind it, so Raft replaces a leader that could not exchange large entries.
 */
export async function requestReport(links: NodeLinks, id: number): Promise<Report> {
  return fromJson(await links.call(id, REPORT, MTU_PROBE, { timeoutMs: TIMEOUT_MS }));
}

/** Whether the node with this data directory listens at `address`. Its `meta.advertised` may be another node's. */
export async function isListeningAt(links: NodeLinks, address: string, disk: string): Promise<boolean> {
  const at = addressOf(address);
  const answer = at && (await links.callAt(at, DISK, [], { timeoutMs: TIMEOUT_MS }).catch(() => undefined));
  return answer !== undefined && fromJson(answer) === disk;
}

export function toJson(value: unknown): Uint8Array {
  return Buffer.from(JSON.stringify(value));
}

/** Parses what an authenticated member wrote with {@link toJson}. */
export function fromJson<T>(bytes: Uint8Array): T {
  return JSON.parse(Buffer.from(bytes).toString());
}
