/** Resolves each field's type name, in its file and that file's imports. */
import {
  type EnumDescriptor,
  type FieldDescriptor,
  type FileDescriptor,
  type MessageDescriptor,
  TYPES,
} from './descriptor.ts';

export interface LinkedMessage {
  readonly descriptor: MessageDescriptor;
  readonly fields: ReadonlyMap<number, FieldDescriptor>;
  /** The types of its enum fields, by field number. */
  readonly enums: Map<number, EnumDescriptor>;
  readonly isProto3: boolean;
}

/** By full name, with the leading dot. */
export type Messages = ReadonlyMap<string, LinkedMessage>;

/** Clients bundle these files and do not register them. Their messages are accepted without validation. */
const BUILT_IN_FILE = /^(google\/protobuf|google\/type|confluent)\//;
const BUILT_IN_TYPE = /^\.?(google\.protobuf|google\.type|confluent)\./;
const BUILT_IN_ENUM = /\.(NullValue|Syntax|DayOfWeek|Month|CalendarPeriod)$/;

const NAME = /^[A-Za-z_]\w*$/;
const MAX_FIELD_NUMBER = 2 ** 29 - 1;

/** Fills in `type` and the full `typeName` of all fields. @throws if a definition is missing or invalid */
export function link(root: FileDescriptor, imports: ReadonlyMap<string, FileDescriptor>): Messages {
  const messages = new Map<string, LinkedMessage>();
  const enums = new Map<string, EnumDescriptor>();
  const files = [...imports.values(), root];
  for (const file of files) {
    const missing = file.dependency.find((name) => !imports.has(name) && !BUILT_IN_FILE.test(name));
    if (missing !== undefined) throw new Error(`the import ${missing} is not among the references`);
    if (file.syntax === 'editions') throw new Error('editions are not supported: use proto2 or proto3');
    const declare = (scope: string, { name }: { readonly name: string }): string => {
      const full = `${scope}.${name}`;
      if (!NAME.test(name ?? '')) throw new Error(`${full} is not a valid type name`);
      if (messages.has(full) || enums.has(full)) throw new Error(`${full} is defined twice`);
      return full;
    };
    const add = (scope: string, descriptor: MessageDescriptor): void => {
      const full = declare(scope, descriptor);
      const fields = new Map(descriptor.field.map((field) => [field.number, field]));
      if (fields.size < descriptor.field.length) throw new Error(`two fields of ${full} have the same number`);
      messages.set(full, { descriptor, fields, enums: new Map(), isProto3: file.syntax === 'proto3' });
      for (const nested of descriptor.enumType) enums.set(declare(full, nested), nested);
      for (const nested of descriptor.nestedType) add(full, nested);
    };
    for (const one of file.enumType) enums.set(declare(scopeOf(file), one), one);
    for (const one of file.messageType) add(scopeOf(file), one);
  }
  const hasBuiltIns = files.some(({ dependency }) => dependency.some((name) => BUILT_IN_FILE.test(name)));
  for (const [scope, { descriptor, enums: enumsOfFields }] of messages)
    for (const field of descriptor.field) {
      const { name, number, typeName, type = 0 } = field;
      const invalidField = (what: string): Error => new Error(`the field ${name} of ${scope.slice(1)} ${what}`);
      if (!NAME.test(name ?? '') || !(number >= 1 && number <= MAX_FIELD_NUMBER))
        throw invalidField('has an invalid name or number');
      if (TYPES[type] === 'group') throw invalidField('is a group, which is not supported');
      if (typeName === undefined) {
        if (['', 'message', 'enum'].includes(TYPES[type] ?? '')) throw invalidField('has no type');
        continue;
      }
      const found = candidatesOf(typeName, scope).find((full) => messages.has(full) || enums.has(full));
      if (found === undefined && !(hasBuiltIns && BUILT_IN_TYPE.test(typeName)))
        throw invalidField(`has the unknown type ${typeName}`);
      field.typeName = found ?? typeName.replace(/^\.?/, '.');
      const isEnum = found === undefined ? BUILT_IN_ENUM.test(typeName) : enums.has(found);
      field.type = TYPES.indexOf(isEnum ? 'enum' : 'message');
      const symbols = enums.get(field.typeName);
      if (symbols !== undefined) enumsOfFields.set(number, symbols);
    }
  return messages;
}

export function scopeOf(file: FileDescriptor): string {
  return file.package ? `.${file.package}` : '';
}

/** The full names that a type name may refer to, from the innermost scope outwards. */
function candidatesOf(name: string, scope: string): string[] {
  if (name.startsWith('.')) return [name];
  const parts = scope.split('.');
  return parts.map((_, dropped) => [...parts.slice(0, parts.length - dropped), name].join('.'));
}
