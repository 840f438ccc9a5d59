/** Parts of the pages that show one message. */
import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { RecordJson } from '../src/admin/record-json.ts';
import { note, type View } from './layout.ts';
import { type FormattedPayload, formatPayload, inOneLine } from './payload.ts';

const MAX_HEADERS = 50;

/** Labels with their values. Entries without a value are left out. */
export function properties(entries: Readonly<Record<string, View>>): View {
  const known = Object.entries(entries).filter(([, value]) => value !== undefined && value !== false);
  return h(
    'dl',
    { class: 'properties' },
    known.map(([label, value]) => [h('dt', null, label), h('dd', null, value)]),
  );
}

/** The key, headers and value. */
export function recordContents({ key, keyBase64, headers = [], ...value }: RecordJson): View {
  const lines = headers
    .slice(0, MAX_HEADERS)
    .map((one) =>
      h('div', null, h('code', null, `${inOneLine(one.key, undefined)}=${inOneLine(one.value, one.valueBase64)}`)),
    );
  return [
    properties({
      Key: h('code', null, inOneLine(key, keyBase64)),
      Headers: lines.length > 0 && [lines, headers.length > MAX_HEADERS && `and ${headers.length - MAX_HEADERS} more`],
    }),
    h(Payload, { value: value.value, valueBase64: value.valueBase64 }),
  ];
}

interface PayloadProps {
  readonly value: string | null | undefined;
  readonly valueBase64: string | undefined;
}

/** A value from the Admin API as indented JSON, text or a hex dump. */
export function Payload({ value, valueBase64 }: PayloadProps): View {
  const [formatted, setFormatted] = useState<FormattedPayload>();
  useEffect(() => {
    const bytes =
      valueBase64 === undefined
        ? new TextEncoder().encode(value ?? '')
        : Uint8Array.from(atob(valueBase64), (one) => one.charCodeAt(0));
    void formatPayload(bytes, '').then(setFormatted);
  }, [value, valueBase64]);
  if (!value && !valueBase64) return note('The message has no value.');
  return formatted && [note(formatted.kind), h('pre', { tabIndex: 0 }, formatted.text)];
}
