import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { ClusterNodes } from '../../../support/cluster-nodes.ts';
import { until } from '../../../support/wait.ts';
import { type Feature, LOADED_TOPIC, type Stage } from './feature.ts';

interface Row {
  readonly shard: number;
  readonly offset: bigint;
  /** The reader decodes the bytes as UTF-8. */
  readonly value: string;
}

/** The loaded topic's Iceberg table, read from its files. It must have exactly one row for each record. */
export class Table implements Feature {
  /** The settings that the nodes need. */
  readonly sets: readonly string[];
  readonly #folder: string;
  #id: string | undefined;

  constructor(folder: string) {
    this.#folder = folder;
    this.sets = [`tables.dir=${folder}`];
  }

  async begin(nodes: ClusterNodes): Promise<void> {
    await nodes.admin(1, 'PATCH', `topics/${LOADED_TOPIC}`, { settings: { table: { to: 'directory', every: '2s' } } });
  }

  async check(stage: Stage): Promise<void> {
    await this.#compare(stage);
  }

  async finish(stage: Stage): Promise<string> {
    const rows = await this.#compare(stage);
    assert.equal(rows, stage.log.flat().length);
    return `the table's ${rows} rows equal the log`;
  }

  /** @returns the number of rows, including those of records that were written during the stage */
  async #compare({ log }: Stage): Promise<number> {
    // imported late, because the module reads FIRST_PORT, which `Tiers` sets
    const { readTable } = await import('../../../released/a633bc55/iceberg.mjs');
    let table: { id: string; rows: readonly Row[] } = { id: '', rows: [] };
    const rowsOf = (index: number): Row[] => table.rows.filter(({ shard }) => shard === index);
    await until('the table to reach the end of the log', async () => {
      table = await readTable(join(this.#folder, LOADED_TOPIC));
      return log.every((values, shard) => Number(rowsOf(shard).at(-1)?.offset) >= values.length - 1);
    });
    this.#id ??= table.id;
    assert.equal(table.id, this.#id, 'the table was replaced');
    for (const [shard, values] of log.entries())
      for (const [index, { offset, value }] of rowsOf(shard).entries()) {
        assert.equal(Number(offset), index, `shard ${shard} has a missing or repeated row`);
        if (index < values.length) assert.equal(value, `${values[index]}`, `row ${index} of shard ${shard} differs`);
      }
    return table.rows.length;
  }
}
