/** Splits standard input into lines without decoding it. */

/** Limits of one request, well below what the node accepts. */
const MAX_GROUP_LINES = 500;
const MAX_GROUP_BYTES = 1024 * 1024;

const LF = 10;
const CR = 13;

/** Yields lines as they arrive, grouped when many arrive together. Only the line ends, LF or CRLF, are removed. */
export async function* lineGroups(input: AsyncIterable<Uint8Array>): AsyncIterable<Buffer[]> {
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of input) {
    rest = Buffer.concat([rest, chunk]);
    let group: Buffer[] = [];
    let bytes = 0;
    for (let end = rest.indexOf(LF); end >= 0; end = rest.indexOf(LF)) {
      group.push(rest.subarray(0, rest[end - 1] === CR ? end - 1 : end));
      bytes += end;
      rest = rest.subarray(end + 1);
      if (group.length < MAX_GROUP_LINES && bytes < MAX_GROUP_BYTES) continue;
      yield group;
      group = [];
      bytes = 0;
    }
    if (group.length > 0) yield group;
  }
  if (rest.length > 0) yield [rest];
}
