import { expect, test } from 'vitest';
import { tableLocation } from '../src/table-location.ts';

test.each([
  [
    'AccountName=acme;AccountKey=a2V5',
    'abfss://lake@acme.dfs.core.windows.net/p/tables',
    { 'adls.account-name': 'acme' },
  ],
  ['BlobEndpoint=http://127.0.0.1:10000/acme;SharedAccessSignature=sig=x', 'abfs://lake/p/tables', {}],
])('the tables of %s are at %s', (connectionString, url, readerConfig) => {
  expect(tableLocation({ connectionString, container: 'lake', prefix: 'p/' })).toEqual({ url, readerConfig });
});
