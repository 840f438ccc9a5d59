import { malformed } from '../../errors.ts';
import { MIRROR_CLIENT_ID } from '../../fetch/for-mirror.ts';
import { skipHeaderTags } from '../../messages.ts';
import { apiVersionsSchema } from '../../schema/api-versions.ts';
import { codecOf } from '../../schema/compile.ts';
import { consumerGroupDescribeSchema } from '../../schema/consumer-group-describe.ts';
import { describeConfigsSchema } from '../../schema/describe-configs.ts';
import { describeGroupsSchema } from '../../schema/describe-groups.ts';
import { describeProducersSchema } from '../../schema/describe-producers.ts';
import { fetchSchema } from '../../schema/fetch.ts';
import { listGroupsSchema } from '../../schema/list-groups.ts';
import { listOffsetsSchema } from '../../schema/list-offsets.ts';
import { metadataSchema } from '../../schema/metadata.ts';
import { offsetFetchSchema } from '../../schema/offset-fetch.ts';
import { saslAuthenticateSchema } from '../../schema/sasl-authenticate.ts';
import { saslHandshakeSchema } from '../../schema/sasl-handshake.ts';
import { describeShareGroupOffsetsSchema } from '../../schema/share-group-offsets.ts';
import type { ApiSchema, Decoded, Encodable, MessageTable } from '../../schema/table.ts';
import { Reader } from '../../wire/reader.ts';
import { Writer } from '../../wire/writer.ts';

interface Schemas {
  ApiVersions: typeof apiVersionsSchema;
  SaslHandshake: typeof saslHandshakeSchema;
  SaslAuthenticate: typeof saslAuthenticateSchema;
  Metadata: typeof metadataSchema;
  Fetch: typeof fetchSchema;
  ListOffsets: typeof listOffsetsSchema;
  DescribeProducers: typeof describeProducersSchema;
  DescribeConfigs: typeof describeConfigsSchema;
  ListGroups: typeof listGroupsSchema;
  DescribeGroups: typeof describeGroupsSchema;
  ConsumerGroupDescribe: typeof consumerGroupDescribeSchema;
  DescribeShareGroupOffsets: typeof describeShareGroupOffsetsSchema;
  OffsetFetch: typeof offsetFetchSchema;
}

interface SourceApi<S extends ApiSchema> {
  readonly key: number;
  readonly min: number;
  readonly max: number;
  readonly request: Omit<MessageTable, 'fields'> & { readonly fields: S['request'] };
  readonly response: Omit<MessageTable, 'fields'> & { readonly fields: S['response'] };
}

export type ApiName = keyof Schemas;
export type SourceRequest<A extends ApiName> = Encodable<SourceApi<Schemas[A]>['request']>;
export type SourceResponse<A extends ApiName> = Decoded<SourceApi<Schemas[A]>['response']>;

/**
 * Every request that a source is sent. None changes it. FindCoordinator is missing on purpose: it makes Kafka create
 * `__consumer_offsets`. Kafka 1.0 has all of the lowest versions.
 */
export const SOURCE_APIS: { readonly [A in ApiName]: SourceApi<Schemas[A]> } = {
  ApiVersions: sourceApi(apiVersionsSchema, 0, 0),
  SaslHandshake: sourceApi(saslHandshakeSchema, 1, 1),
  SaslAuthenticate: sourceApi(saslAuthenticateSchema, 0, 2),
  // earlier versions cannot turn off the creation of topics
  Metadata: sourceApi(metadataSchema, 4, 12),
  Fetch: sourceApi(fetchSchema, 5, 15),
  ListOffsets: sourceApi(listOffsetsSchema, 2, 7),
  // since Kafka 2.8
  DescribeProducers: sourceApi(describeProducersSchema, 0, 0),
  DescribeConfigs: sourceApi(describeConfigsSchema, 0, 4),
  ListGroups: sourceApi(listGroupsSchema, 0, 5),
  DescribeGroups: sourceApi(describeGroupsSchema, 0, 5),
  // sent only to a broker that lists a group of their protocol
  ConsumerGroupDescribe: sourceApi(consumerGroupDescribeSchema, 0, 1),
  DescribeShareGroupOffsets: sourceApi(describeShareGroupOffsetsSchema, 0, 1),
  OffsetFetch: sourceApi(offsetFetchSchema, 2, 7),
};

export interface Call<A extends ApiName> {
  readonly api: A;
  readonly version: number;
  readonly correlationId: number;
}

/** Enough for the metadata of 250,000 partitions with three replicas. */
const MAX_RESPONSE_ELEMENTS = 2_000_000;

/** Encodes a complete frame, including the size prefix. */
export function encodeRequest<A extends ApiName>(call: Call<A>, request: SourceRequest<A>): Buffer {
  const { key, request: table }: SourceApi<Schemas[A]> = SOURCE_APIS[call.api];
  const codec = codecOf(table, call.version);
  const writer = new Writer();
  writer.int32(0);
  writer.int16(key);
  writer.int16(call.version);
  writer.int32(call.correlationId);
  writer.string(MIRROR_CLIENT_ID, false);
  if (codec.flexible) writer.uvarint(0);
  codec.encode(writer, request);
  const frame = Buffer.concat(writer.finish());
  frame.writeInt32BE(frame.length - 4);
  return frame;
}

/** Decodes a frame without its size prefix. @throws KAFKA_REQUEST_INVALID */
export function decodeResponse<A extends ApiName>(call: Call<A>, frame: Buffer): SourceResponse<A> {
  const { response: table }: SourceApi<Schemas[A]> = SOURCE_APIS[call.api];
  const codec = codecOf(table, call.version);
  const reader = new Reader(frame, 0, MAX_RESPONSE_ELEMENTS);
  if (reader.int32() !== call.correlationId) throw malformed('the correlation id of another request');
  if (codec.flexible) skipHeaderTags(reader);
  return codec.decode(reader);
}

function sourceApi<S extends ApiSchema>(schema: S, min: number, max: number): SourceApi<S> {
  const { key, versions, flexible } = schema;
  return {
    key,
    min,
    max,
    request: { versions, flexible, fields: schema.request },
    response: { versions, flexible, fields: schema.response },
  };
}
