import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Latencies } from '../../support/latencies.ts';
import { paced } from '../../support/paced.ts';
import { RawGroupCommit } from '../../support/raw-group-commit.ts';

const FILE_BYTES = 16 * 1024 * 1024;
const RECORD_BYTES = 1024;

/** Measures the raw disk's latency at `rate` synced writes per second, each the size of a small log record. */
export async function diskLatencies(rate: number, seconds: number): Promise<Latencies> {
  const directory = await mkdtemp(join(tmpdir(), 'robust-bench-'));
  const raw = new RawGroupCommit(directory, RECORD_BYTES, FILE_BYTES);
  const latencies = new Latencies();
  const written: Promise<void>[] = [];
  await paced(rate, seconds, () => {
    const since = performance.now();
    const done = new Promise<void>((resolve, reject) =>
      raw.send(0, (error) => (error === undefined ? resolve() : reject(error))),
    );
    written.push(done.then(() => latencies.add(performance.now() - since)));
  });
  await Promise.all(written);
  raw.close();
  await rm(directory, { recursive: true });
  return latencies;
}
