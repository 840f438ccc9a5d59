import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { test } from 'vitest';
import { READERS_ENV } from './python-clients.ts';

/** Only the suite `tables-spark` installs Spark, so a mock stands in for it. */
const PROGRAM = `
import sys, unittest.mock
sys.modules["pyspark"] = sys.modules["pyspark.sql"] = unittest.mock.MagicMock()
import read_spark, stream_spark
table = {"topic": "t", "location": "", "catalog": ""}
read_spark.scan(table, "catalog", ["true"])
stream_spark.resume(table, "folder", "checkpoint")
`;

test("Spark's scripts load and run", async () => {
  await promisify(execFile)('python', ['-c', PROGRAM], { cwd: join(import.meta.dirname, 'python'), env: READERS_ENV });
});
