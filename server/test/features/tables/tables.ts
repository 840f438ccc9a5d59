import type { RunningNode } from '@robustmq/server';
import type { TableSummary } from '@robustmq/tables';
import { expect } from 'vitest';
import { connectionTo, type TestStore } from '../../support/engine-stores.ts';
import { urlOf } from '../../support/node-fixture.ts';

export const POLL = { timeout: 30_000 };

export const get = async (node: RunningNode, path: string) => (await fetch(`${urlOf(node)}/api/v1/${path}`)).json();
export const tablesOf = async (node: RunningNode): Promise<TableSummary[]> => (await get(node, 'tables')).tables;
export const warningsOf = (node: RunningNode) => node.status().warnings.filter(({ code }) => code.startsWith('TABLE_'));

/** The setting that defines the instance `lake`. */
export function lake(store: TestStore, settings: object = {}): string {
  return `engines.lake=${JSON.stringify({ ...connectionTo(store), bucket: 'archive', ...settings })}`;
}

/** Waits until the node's only table has this many rows. */
export async function tableWith(node: RunningNode, rows: number): Promise<TableSummary> {
  await expect.poll(() => tablesOf(node), POLL).toMatchObject([{ rows, location: expect.any(String) }]);
  return (await tablesOf(node))[0];
}
