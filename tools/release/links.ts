const CODE_SPAN = '`[^`\\n]*`';
/** Matches code before links, so that a link inside code is left alone. */
const CODE_OR_LINK = new RegExp(
  [
    '^ *(?<fence>```+|~~~+)[^]*?^ *\\k<fence>',
    CODE_SPAN,
    '^\\[(?<definition>[^\\]]+)\\]: .*\\n',
    `(?<bang>!?)\\[(?<text>(?:${CODE_SPAN}|[^[\\]\`])*)\\](?:\\((?<url>[^)\\s]+)\\)|\\[(?<label>[^\\]]+)\\])`,
  ].join('|'),
  'gm',
);

/**
 * Passes the path of each relative link and image of a Markdown page through `change`. Anchors are kept, and reference
 * links become inline links.
 * @param change returns the new path, or undefined to keep only the link's text
 */
export function mapLinks(page: string, change: (path: string) => string | undefined): string {
  const definitions = new Map([...page.matchAll(/^\[([^\]]+)\]: (\S+)/gm)].map(([, label, url]) => [label, url]));
  return page.replace(CODE_OR_LINK, (match, ...rest) => {
    const { definition, bang, text, label, url = definitions.get(label) } = rest.at(-1);
    if (definition !== undefined) return '';
    if (url === undefined) return match;
    const [path, anchor = ''] = url.split(/(?=#)/);
    if (/^(#|[a-z]+:)/.test(path)) return `${bang}[${text}](${url})`;
    const changed = change(path);
    return changed === undefined ? text : `${bang}[${text}](${changed}${anchor})`;
  });
}
