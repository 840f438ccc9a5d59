import assert from 'node:assert/strict';
import type { Ports } from '../../../test/support/server-process.ts';
import { type Cases, times } from './case.ts';

/** Returns an Avro schema whose JSON text is about 500 KB. */
function largeAvro(name: string): { schema: string } {
  const fields = times(9500, (at) => ({ name: `f${at}`, type: 'int', default: 0 }));
  return { schema: JSON.stringify({ type: 'record', name: 'R', doc: name, fields }) };
}

export const schemas: Cases = {
  'register and compare 512 KiB of Avro': {
    async prepare(ports) {
      await httpRequest(ports, '/subjects/s/versions', largeAvro('first'));
      return () => httpRequest(ports, '/subjects/s/versions', largeAvro('second'));
    },
  },
  'register with 200 references totalling 4 MiB': {
    async prepare(ports) {
      const references = times(200, (at) => ({ name: `R${at}`, subject: `r${at}`, version: 1 }));
      for (const { name, subject } of references) {
        const schema = JSON.stringify({ type: 'record', name, doc: 'd'.repeat(20_000), fields: [] });
        await httpRequest(ports, `/subjects/${subject}/versions`, { schema });
      }
      const schema = JSON.stringify(references.map(({ name }) => name));
      return () => httpRequest(ports, '/subjects/s/versions', { schema, references });
    },
  },
  'list 32 MiB of schemas': {
    async prepare(ports) {
      const schema = JSON.stringify({ type: 'record', name: 'R', doc: 'd'.repeat(520_000), fields: [] });
      for (let at = 0; at < 64; at++) await httpRequest(ports, `/subjects/s${at}/versions`, { schema });
      return () => httpRequest(ports, '/schemas');
    },
  },
  'validate 10,000 records, including worker thread startup': {
    async prepare(ports) {
      await httpRequest(ports, '/subjects/s/versions', { schemaType: 'JSON', schema: '{"required":["a"]}' });
      await httpRequest(ports, '/api/v1/topics', { name: 'checked', settings: { keySchema: 's', valueSchema: 's' } });
      await httpRequest(ports, '/api/v1/topics/unchecked/records', { records: [{ value: 'v' }] });
      const records = times(10_000, () => ({ key: '{"a":1}', value: '{"a":1}' }));
      return () => httpRequest(ports, '/api/v1/topics/checked/records', { records });
    },
  },
};

async function httpRequest(ports: Ports, path: string, body?: object): Promise<void> {
  const request = body && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  };
  const answer = await fetch(`http://127.0.0.1:${ports.admin}${path}`, request);
  if (!answer.ok) assert.fail(await answer.text());
  await answer.body?.pipeTo(new WritableStream());
}
