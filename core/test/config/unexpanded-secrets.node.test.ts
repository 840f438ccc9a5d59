// biome-ignore-all lint/suspicious/noTemplateCurlyInString: references as they are written in a file
import { findUnexpandedSecrets } from '@robustmq/core/internal/config';
import { expect, test } from 'vitest';
import { load } from './fixture.ts';

const secret = { type: 'string', secret: true };
const configSchema = {
  definitions: { secret },
  properties: {
    pin: { anyOf: [{ $ref: '#/definitions/secret' }] },
    peers: { items: { properties: { code: secret } } },
    logins: { secret: true },
  },
  patternProperties: { '^seed': secret },
};

test.each([
  ['pin: "${X}"', true],
  ['peers: [{ code: "${X}" }]', true],
  ['logins: { ann: "${X}" }', true],
  ['seed1: "${X}"', true],
  ['apiKey: "${X}"', true],
  ['url: "db://ann:${X}@host"', true],
  ['url: "db://host?a=1&token=${X}"', true],
  ['url: "db://ann:pencil@${X}/?zone=${X}"', false],
  ['peers: [{ name: "${X}" }]', false],
  ['routingKey: "${X}"', false],
  ['passwordFile: "${X}"', false],
  ['pin: "$${X}"', false],
  ['pin: "${X:-}"', false],
  ['pin: "${RANDOM}"', false],
  ['pin: "a${%}b"', false],
])("a plug-in's %s is an unexpanded secret: %s", async (setting, isRefused) => {
  const config = await load({ yaml: `brokers: { own: { enabled: false, ${setting} } }`, env: { RANDOM: 'a${b}c' } });
  expect(findUnexpandedSecrets(config), 'while it is disabled').toEqual([]);
  const brokers = [{ name: 'own', definition: { configSchema } }];
  expect(findUnexpandedSecrets({ ...config, brokers })).toHaveLength(isRefused ? 1 : 0);
});
