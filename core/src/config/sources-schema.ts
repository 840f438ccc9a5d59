import type { JsonSchema } from '../runtime/json-schema.ts';
import { type Draft, valueIssue } from './draft.ts';
import type { ConfigIssue } from './issue.ts';
import { duration, HOST_PORT, pemFile } from './schema-builders.ts';

/** A Kafka cluster whose topics are mirrored. */
export interface SourceConfig {
  readonly name: string;
  /** Each is `host:port`. */
  readonly servers: readonly string[];
  /** Patterns for `selects`, as are `groups`. */
  readonly topics: readonly string[];
  readonly groups: readonly string[];
  /** Paths of PEM files. */
  readonly tls?: { readonly authorities?: string; readonly certificate?: string; readonly key?: string };
  readonly sasl?: {
    readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512';
    readonly user: string;
    readonly password: string;
  };
  readonly schemaRegistry?: {
    readonly url: string;
    readonly user?: string;
    readonly password?: string;
    readonly authorities?: string;
  };
  readonly refreshIntervalMs: number;
  readonly timeoutMs: number;
}

/** The setting `sources`, after validation. */
export type SourcesValues = Readonly<
  Record<
    string,
    Omit<SourceConfig, 'name' | 'topics' | 'groups'> & Record<'topics' | 'groups', string | readonly string[]>
  >
>;

const patterns = (description: string): JsonSchema => ({
  type: ['string', 'array'],
  minLength: 1,
  maxItems: 1000,
  items: { type: 'string', minLength: 1 },
  description,
});

const AUTHORITIES = pemFile('PEM file with the trusted certificate authorities; the standard ones by default');
const USER: JsonSchema = { type: 'string', minLength: 1, description: 'User name' };
const PASSWORD: JsonSchema = { type: 'string', secret: true, description: 'Password of the user' };

/** For a connection to another broker. */
export const CLIENT_TLS_SCHEMA: JsonSchema & { readonly properties: Record<string, JsonSchema> } = {
  type: 'object',
  additionalProperties: false,
  description: 'Connect with TLS; {} is enough for a public certificate. The files are read for each connection',
  properties: {
    authorities: AUTHORITIES,
    certificate: pemFile('PEM file with a client certificate, if the other broker requires one'),
    key: pemFile('PEM file with its private key, without a passphrase'),
  },
};

export const SOURCE_SCHEMA: JsonSchema = {
  type: 'object',
  additionalProperties: false,
  required: ['servers', 'topics'],
  properties: {
    servers: {
      type: 'array',
      minItems: 1,
      maxItems: 100,
      items: HOST_PORT,
      description: 'Bootstrap servers, each as host:port',
    },
    topics: patterns(
      'Pattern, or list of patterns, for the topics to mirror: * matches any number of characters, ? matches one, and a leading ! excludes',
    ),
    groups: {
      ...patterns(
        'Pattern, or list of patterns, for the consumer groups whose positions are copied; a leading ! excludes; [] for none',
      ),
      default: '*',
    },
    tls: CLIENT_TLS_SCHEMA,
    sasl: {
      type: 'object',
      additionalProperties: false,
      required: ['mechanism', 'user', 'password'],
      description: 'Login at the source',
      properties: {
        mechanism: {
          type: 'string',
          enum: ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'],
          description: 'SASL mechanism. PLAIN sends the password as it is, so use it with tls',
        },
        user: USER,
        password: PASSWORD,
      },
    },
    schemaRegistry: {
      type: 'object',
      additionalProperties: false,
      required: ['url'],
      description: "The source's schema registry, whose schemas are copied with their ids",
      properties: {
        url: { type: 'string', format: 'http-url', pattern: '^https?://', description: 'URL of the registry' },
        user: USER,
        password: PASSWORD,
        authorities: AUTHORITIES,
      },
    },
    refreshIntervalMs: duration(
      'Interval between checks for new topics, partitions, settings, group positions and schemas',
      5000,
      10,
    ),
    timeoutMs: duration('How long the source may stay silent before a request fails', 15_000, 100),
  },
};

export function sourcesOf(sources: SourcesValues): SourceConfig[] {
  return Object.entries(sources).map(([name, source]) => ({
    ...source,
    name,
    topics: [source.topics].flat(),
    groups: [source.groups].flat(),
  }));
}

/** Checks for invalid combinations of settings. */
export function sourceIssues(draft: Draft, sources: SourcesValues = {}): ConfigIssue[] {
  return Object.entries(sources).flatMap(([name, { tls, schemaRegistry, topics, groups }]) => {
    const issue = (key: string, message: string, hint: string): ConfigIssue[] => [
      valueIssue(draft, ['sources', name, key], message, hint),
    ];
    for (const [key, list] of Object.entries({ topics: [topics].flat(), groups: [groups].flat() }))
      if (list.length > 0 && list.every((pattern) => pattern.startsWith('!')))
        return issue(key, 'has only exclusions, so it selects nothing', 'Add what to include: ["*", "!test-*"]');
    if ([topics].flat().some((pattern) => !/^!?[\w.*?-]+$/.test(pattern)))
      return issue(
        'topics',
        'has a character that no topic name has',
        'Use * and ? instead of a regular expression, and write several patterns as a list: [orders, "audit-*"]',
      );
    if ((tls?.certificate === undefined) !== (tls?.key === undefined))
      return issue('tls', 'certificate and key must be set together', 'Set both or none');
    if ((schemaRegistry?.user === undefined) !== (schemaRegistry?.password === undefined))
      return issue('schemaRegistry', 'user and password must be set together', 'Set both or none');
    return [];
  });
}
