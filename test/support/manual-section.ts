import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface CodeBlock {
  readonly language: string;
  readonly text: string;
}

/**
 * The code blocks of the section `## heading` in a page of docs/. `# Title` selects the introduction.
 * @param part selects a subsection, or with `heading` again, the text before the first one
 */
export function codeBlocksOf(page: string, heading: string, part?: string): CodeBlock[] {
  const sections = readFileSync(join(import.meta.dirname, '../../docs', page), 'utf8').split(/^## /m);
  const whole = sections.find((text) => text.startsWith(`${heading}\n`));
  const section = part === undefined ? whole : whole?.split(/^### /m).find((text) => text.startsWith(`${part}\n`));
  if (section === undefined) throw new Error(`${page} has no section "${heading}"`);
  return codeBlocksIn(section);
}

export function codeBlocksIn(markdown: string): CodeBlock[] {
  return [...markdown.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)].map(([, language, text]) => ({ language, text }));
}

/** The first inline code in a page of docs/ that begins with `start`. */
export function inlineCodeOf(page: string, start: string): string {
  const text = readFileSync(join(import.meta.dirname, '../../docs', page), 'utf8');
  const code = text.match(/(?<=`)[^`\n]+(?=`)/g)?.find((span) => span.startsWith(start));
  if (code === undefined) throw new Error(`${page} has no inline code that begins with "${start}"`);
  return code;
}

/** Replaces each `host:port` of the manual with a local port. @throws if the text names any other address */
export function onLoopback(text: string, ports: Readonly<Record<string, number>>): string {
  return text.replaceAll(/(?:[\w.-]*example\.com|localhost)(?::\d+)?/g, (address) => {
    if (ports[address] === undefined) throw new Error(`the test has no server for ${address}`);
    return `127.0.0.1:${ports[address]}`;
  });
}
