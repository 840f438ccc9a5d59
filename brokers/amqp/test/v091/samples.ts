import type { FieldTable, FieldValue, Properties } from '../../src/model/message.ts';

const VALUES: readonly FieldValue[] = [
  { type: 't', value: true },
  { type: 'b', value: -128 },
  { type: 'B', value: 255 },
  { type: 's', value: -32_768 },
  { type: 'u', value: 65_535 },
  { type: 'I', value: -(2 ** 31) },
  { type: 'i', value: 2 ** 32 - 1 },
  { type: 'f', value: 0.5 },
  { type: 'd', value: Math.PI },
  { type: 'l', value: -(2n ** 63n) },
  { type: 'T', value: 2n ** 64n - 1n },
  { type: 'D', value: { scale: 2, digits: 12_345 } },
  { type: 'S', value: Buffer.from('grüße') },
  { type: 'x', value: Buffer.of(0, 255) },
  { type: 'V', value: null },
  {
    type: 'A',
    value: [
      { type: 'A', value: [] },
      { type: 'b', value: 1 },
    ],
  },
  { type: 'F', value: new Map([['ü', { type: 'F', value: new Map() }]]) },
];

export const EVERY_TYPE: FieldTable = new Map(VALUES.map((field) => [field.type, field]));

export const EVERY_PROPERTY: Required<Properties> = {
  contentType: 'text/plain',
  contentEncoding: 'utf-8',
  headers: EVERY_TYPE,
  deliveryMode: 2,
  priority: 0,
  correlationId: '😀',
  replyTo: '',
  expiration: '1000',
  messageId: 'm',
  timestamp: 1_700_000_000n,
  type: 't',
  userId: 'guest',
  appId: 'a',
  clusterId: 'c',
};
