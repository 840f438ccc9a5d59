import type { AvroType } from './types.ts';

/** Only a field at the end of the root record is an addition, because any other moves the bytes after it. */
export function avroOutline(root: AvroType): string[] | undefined {
  if (root.kind !== 'record') return undefined;
  const seen = new Set([root.name]);
  let isRecursive = false;
  const describe = (type: AvroType): unknown => {
    if (type.kind === 'union') return type.branches.map(describe);
    if ('of' in type) return { [type.kind]: describe(type.of) };
    if (!('name' in type)) return type;
    isRecursive ||= type.name === root.name;
    if (seen.has(type.name)) return type.name;
    seen.add(type.name);
    return type.kind === 'record'
      ? { ...type, fields: type.fields.map((one) => [one.name, describe(one.type)]) }
      : type;
  };
  const lines = root.fields.map(({ name, type }, at) => JSON.stringify([at, name, describe(type)]));
  return isRecursive ? undefined : ['record', ...lines];
}
