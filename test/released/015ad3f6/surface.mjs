// What the checkout in which this is called offers programs, a line each. To print it: node_modules/.bin/node FOLDER/surface.mjs
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { eventually, Node, ROOT, require, SERVER } from './nodes.mjs';

export const KINDS = [
  'entry',
  'bin',
  'export',
  'type',
  'verb',
  'flag',
  'setting',
  'choice',
  'route',
  'parameter',
  'metric',
  'documented-metric',
  'error',
];

const read = (...path) => readFileSync(join(ROOT, ...path), 'utf8');
const load = (name) => import(pathToFileURL(require.resolve(name)));

export async function surface() {
  const { runCommand, FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } = await load('@robustmq/server');
  const node = new Node('surface');
  const cli = async (...words) => {
    let text = '';
    const keep = (more) => {
      text += more;
    };
    const code = await runCommand(words, {
      env: {},
      cwd: node.home,
      stdin: [],
      out: keep,
      error: keep,
      signal: new AbortController().signal,
    });
    if (code !== 0) throw new Error(`robust-server ${words.join(' ')}: ${text}`);
    return text;
  };
  const [brokers, engines] = [FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES].map((all) =>
    all instanceof Map ? [...all.keys()] : Object.keys(all),
  );
  const lines = [
    ...(await packages()),
    ...(await verbs(cli)),
    ...(await settings(cli, node, brokers, engines)),
    ...(await served(node, brokers)),
    ...documented(),
  ];
  return [...new Set(lines)].sort();
}

/** `robustmq/core/engine` of an installed package is `@robustmq/core/engine` of a checkout. */
async function packages() {
  const root = JSON.parse(read('package.json'));
  const lines = [];
  for (const folder of ['.', ...globSync(root.workspaces, { cwd: ROOT })]) {
    if (!existsSync(join(ROOT, folder, 'package.json'))) continue;
    const { name, exports = {}, bin = {} } = JSON.parse(read(folder, 'package.json'));
    lines.push(...Object.keys(bin).map((command) => `bin ${name} ${command}`));
    for (const key of typeof exports === 'string' ? ['.'] : Object.keys(exports)) {
      const entry = name + key.slice(1);
      lines.push(`entry ${entry}`);
      if (folder === '.' || key.endsWith('.json')) continue;
      const values = Object.keys(await load(entry));
      lines.push(...values.map((value) => `export ${entry} ${value}`));
      lines.push(
        ...declared(require.resolve(entry))
          .filter((each) => !values.includes(each))
          .map((type) => `type ${entry} ${type}`),
      );
    }
  }
  return lines;
}

/** The names that a file of TypeScript exports. */
function declared(file) {
  const text = readFileSync(file, 'utf8').replace(/\/\*[\s\S]*?\*\/|^\s*\/\/.*$/gm, '');
  const all = (pattern) => [...text.matchAll(pattern)].map(([, found]) => found);
  return [
    ...all(/^export (?:declare )?(?:type|interface|class|abstract class) (\w+)/gm),
    ...all(/^export (?:type )?\{([^}]*)\}/gm).flatMap((list) =>
      list.split(',').flatMap((each) => each.match(/(\w+)\s*$/)?.[1] ?? []),
    ),
    ...all(/^export (?:type )?\* from '(.+)'/gm).flatMap((from) =>
      declared(from.startsWith('.') ? resolve(dirname(file), from) : require.resolve(from)),
    ),
  ];
}

async function verbs(cli) {
  const lines = [];
  for (const [, verb] of (await cli('--help')).matchAll(/^ {2}([a-z]+(?: [a-z-]+)?) {2,}\S/gm)) {
    lines.push(`verb ${verb}`);
    for (const [, short, long, value] of (await cli(...verb.split(' '), '--help')).matchAll(
      /^ {2}(?:(-\w), | {4})(--[\w-]+)( \S)?/gm,
    ))
      lines.push(...[short, long].filter(Boolean).map((flag) => `flag ${verb} ${flag}${value ? ' VALUE' : ''}`));
  }
  return lines;
}

async function settings(cli, { home }, brokers, engines) {
  const needed = { s3: { bucket: 'sample' }, hdfs: { nameNodes: ['http://127.0.0.1:9870'] } };
  const config = {
    engines: Object.fromEntries(engines.map((use) => [`of-${use}`, { use, ...needed[use] }])),
    brokers: Object.fromEntries(brokers.map((name) => [name, {}])),
  };
  writeFileSync(join(home, 'all.json'), JSON.stringify(config));
  const lines = [];
  const walk = (schema, path) => {
    if (typeof schema !== 'object') return;
    lines.push(...(schema.enum ?? []).map((choice) => `choice ${path} ${choice}`));
    for (const [key, inner] of Object.entries(schema.properties ?? {})) {
      const own = path === '' ? key : `${path}.${key}`;
      lines.push(`setting ${own}`);
      walk(inner, own);
    }
    walk(schema.items, `${path}[]`);
    walk(schema.additionalProperties, `${path}.*`);
    walk(
      schema.then,
      schema.if?.properties?.use?.const === undefined ? path : `${path}(${schema.if.properties.use.const})`,
    );
    for (const inner of [schema.allOf, schema.anyOf, schema.oneOf].flat()) walk(inner, path);
  };
  walk(JSON.parse(await cli('config', 'schema', '-c', 'all.json')), '');
  return lines;
}

/** Of a new node with all brokers, after one record. */
async function served(node, brokers) {
  const { ports, home } = node;
  const sets = [`admin.port=${ports.admin}`, ...brokers.map((name) => `brokers.${name}.port=${ports[name] ?? 0}`)];
  if (brokers.includes('rocketmq')) sets.push(`brokers.rocketmq.remoting.port=${ports.remoting}`);
  const child = spawn(SERVER, ['start', ...sets.flatMap((set) => ['--set', set])], { cwd: home, stdio: 'ignore' });
  const ended = once(child, 'exit');
  const ask = async (path, options) => {
    const answer = await fetch(`http://127.0.0.1:${ports.admin}${path}`, options);
    if (!answer.ok) throw new Error(`${path}: ${answer.status}`);
    return answer.text();
  };
  try {
    await eventually(() => ask('/readyz'), 120_000);
    await ask('/api/v1/topics/one/records', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"records":[{"value":"1"}]}',
    });
    const lines = [];
    for (const [path, { parameters = [], ...methods }] of Object.entries(JSON.parse(await ask('/openapi.json')).paths))
      for (const [method, operation] of Object.entries(methods)) {
        const route = `${method.toUpperCase()} ${path.replace(/\{\w+\}/g, '{}')}`;
        const queries = [...parameters, ...(operation.parameters ?? [])]
          .filter((each) => each.in === 'query')
          .map(({ name }) => `?${name}`);
        const fields = Object.values(operation.requestBody?.content ?? {}).flatMap(({ schema }) =>
          Object.keys(schema?.properties ?? {}),
        );
        lines.push(`route ${route}`, ...[...queries, ...fields].map((name) => `parameter ${route} ${name}`));
      }
    const metrics = await ask('/metrics');
    for (const [, name, type] of metrics.matchAll(/^# TYPE (robust_\w+) (\w+)/gm)) lines.push(`metric ${name} ${type}`);
    for (const [, name, labels] of metrics.matchAll(/^(robust_\w+)\{(.*)\} /gm))
      lines.push(...[...labels.matchAll(/(\w+)="/g)].map(([, label]) => `metric ${name} {${label}}`));
    return lines;
  } finally {
    child.kill('SIGKILL');
    await ended;
  }
}

/** Many metrics appear only when there is something to count. The manual's lists are made from the code. */
function documented() {
  const text = globSync('docs/*.md', { cwd: ROOT })
    .map((page) => read(page))
    .join('\n');
  return [
    ...[...text.matchAll(/^\| `(robust_\w+)` \| (counter|gauge|histogram) \|/gm)].map(
      ([, name, type]) => `documented-metric ${name} ${type}`,
    ),
    ...[...text.matchAll(/^#{2,4} ([A-Z]{2,}(?:_[A-Z]+)+|[A-Z]{5,})$/gm)].map(([, code]) => `error ${code}`),
  ];
}

if (import.meta.filename === process.argv[1])
  process.stdout.write(`${(await surface()).join('\n')}\n`, () => process.exit(0));
