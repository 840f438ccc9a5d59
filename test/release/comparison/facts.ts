/** Reduces answers to what the compatibility promise covers, and finds what a later build has lost. */

/** What one request or command got. */
export interface Answer {
  /** The route or command as `surface.txt` lists it, such as `route GET /api/v1/topics/{}` or `verb topic ls`. */
  readonly way: string;
  /** Unique, and the same for each build. */
  readonly label: string;
  /** The HTTP status or the exit code. */
  readonly status: number;
  readonly contentType?: string | undefined;
  readonly text: string;
}

/** Programs compare the values of these fields. */
const CODE_FIELDS = /(^|\.)(code|error_code|error|error\.type)$/;

/** @returns `LABEL: FACT` for each fact that only the released build shows */
export function lostFacts(released: readonly Answer[], current: readonly Answer[]): string[] {
  const byLabel = new Map(current.map((answer) => [answer.label, answer]));
  return released.flatMap((before) => {
    const after = byLabel.get(before.label);
    if (after === undefined) return `${before.label}: not asked`;
    // the fields of another status say nothing more
    if (after.status !== before.status) return `${before.label}: status ${before.status} became ${after.status}`;
    const kept = factsOf(after);
    const lost = [...factsOf(before)].filter((fact) => !kept.has(fact));
    return lost.map((fact) => `${before.label}: ${fact}`);
  });
}

export function isSuccess({ way, status }: Answer): boolean {
  return way.startsWith('verb ') ? status === 0 : status < 400;
}

export function factsOf({ contentType, text }: Answer): Set<string> {
  const facts = new Set(contentType ? [`type ${contentType.split(';')[0]}`] : []);
  if (text.startsWith('# HELP')) addMetrics(facts, text);
  else for (const value of jsonValuesIn(text)) addFields(facts, '', value);
  return facts;
}

function addMetrics(facts: Set<string>, all: string): void {
  // it exists only after a failed call, such as one that happens to be running while its instance is removed
  const text = all.replace(/^(# TYPE )?robust_engine_errors_total\b.*/gm, '');
  for (const [, name, type] of text.matchAll(/^# TYPE (\w+) (\w+)/gm)) facts.add(`metric ${name} ${type}`);
  // `nodejs_active_*` has samples only for what the process is doing at that moment
  for (const [, name, labels] of text.matchAll(/^(?!nodejs_active_)(\w+)\{(.*)\} /gm))
    for (const [, label] of labels.matchAll(/(\w+)="(?:[^"\\]|\\.)*"/g)) facts.add(`label ${name} ${label}`);
}

/** One document, or one for each line that has any, as in a stream of records or of server-sent events. */
function jsonValuesIn(text: string): unknown[] {
  const parse = (part: string): unknown[] => {
    try {
      return [JSON.parse(part)];
    } catch {
      return [];
    }
  };
  const whole = parse(text);
  return whole.length > 0 ? whole : text.split('\n').flatMap((line) => parse(line.replace(/^data: /, '')));
}

function addFields(facts: Set<string>, path: string, value: unknown): void {
  const type = value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value;
  facts.add(`field ${path || '.'} ${type}`);
  if (Array.isArray(value)) for (const item of value) addFields(facts, `${path}[]`, item);
  else if (type === 'object')
    for (const [key, inner] of Object.entries(value as object)) addFields(facts, `${path}.${key}`, inner);
  // a code has no spaces, and the wording of a message may change
  else if (CODE_FIELDS.test(path) && /^\w+$/.test(`${value}`)) facts.add(`value ${path} ${value}`);
}
