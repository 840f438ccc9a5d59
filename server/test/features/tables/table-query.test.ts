import { expect, test } from 'vitest';
import { duckDbQuery } from '../../../src/features/tables/table-query.ts';

test('a quote in a directory name stays inside the string', () => {
  expect(duckDbQuery("/home/o'hara/t", {})).toBe("SELECT * FROM iceberg_scan('/home/o''hara/t') LIMIT 10;");
});

test('a bucket gets a secret with the endpoint, unless it is on AWS', () => {
  const config = { 's3.endpoint': 'http://127.0.0.1:9000/', 's3.region': 'eu', 's3.path-style-access': 'true' };
  expect(duckDbQuery('s3://lake/tables/t', config)).toContain(
    "REGION 'eu', ENDPOINT '127.0.0.1:9000', USE_SSL false, URL_STYLE 'path', SCOPE 's3://lake/tables/');\nSELECT",
  );
  expect(duckDbQuery('s3://lake/tables/t', { 's3.region': 'eu' })).toContain("REGION 'eu', SCOPE");
});
