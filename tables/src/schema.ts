/** Iceberg's schemas, in the JSON form of its specification. */

export interface IcebergSchema {
  readonly type: 'struct';
  readonly 'schema-id': number;
  readonly fields: readonly IcebergField[];
}

export interface IcebergField {
  readonly id: number;
  readonly name: string;
  readonly required: boolean;
  readonly type: IcebergType;
}

export type IcebergType =
  | PrimitiveType
  | { readonly type: 'struct'; readonly fields: readonly IcebergField[] }
  | {
      readonly type: 'list';
      readonly 'element-id': number;
      readonly 'element-required': boolean;
      readonly element: IcebergType;
    }
  | {
      readonly type: 'map';
      readonly 'key-id': number;
      readonly key: PrimitiveType;
      readonly 'value-id': number;
      readonly 'value-required': boolean;
      readonly value: IcebergType;
    };

export type PrimitiveType =
  | 'boolean'
  | 'int'
  | 'long'
  | 'float'
  | 'double'
  | 'date'
  | 'timestamp'
  | 'timestamptz'
  | 'string'
  | 'binary'
  | `decimal(${number}, ${number})`;

/** The field ids of the columns that every table has. */
export const FIELD_IDS = { shard: 1, offset: 2, timestamp: 3, key: 4, value: 5, headers: 6, error: 10 } as const;

/** A table's columns, as stored in Meta. */
export interface TableColumns {
  readonly schema: IcebergSchema;
  /** The highest field id so far. An id is never used twice. */
  readonly lastColumnId: number;
}

const HEADER: IcebergType = {
  type: 'struct',
  fields: [
    { id: 8, name: 'key', required: true, type: 'string' },
    { id: 9, name: 'value', required: false, type: 'binary' },
  ],
};

/** The columns of a table without a value schema. */
export const BASE_COLUMNS: TableColumns = {
  lastColumnId: 10,
  schema: {
    type: 'struct',
    'schema-id': 0,
    fields: [
      { id: FIELD_IDS.shard, name: 'shard', required: true, type: 'int' },
      { id: FIELD_IDS.offset, name: 'offset', required: true, type: 'long' },
      { id: FIELD_IDS.timestamp, name: 'timestamp', required: true, type: 'timestamptz' },
      { id: FIELD_IDS.key, name: 'key', required: false, type: 'binary' },
      { id: FIELD_IDS.value, name: 'value', required: false, type: 'binary' },
      {
        id: FIELD_IDS.headers,
        name: 'headers',
        required: true,
        type: { type: 'list', 'element-id': 7, 'element-required': true, element: HEADER },
      },
      { id: FIELD_IDS.error, name: 'error', required: false, type: 'string' },
    ],
  },
};
