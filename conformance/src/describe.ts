import { promises } from './promises.ts';
import { keyValueChecks } from './stores/key-value-checks.ts';
import { objectChecks } from './stores/object-checks.ts';

const SUBJECTS = {
  engine: 'an engine',
  log: 'an engine and a shard',
  shard: 'a shard',
} as const;

/**
 * Generates promises.md. `node tools/conformance.ts --docs` writes the file, and a test checks that it is up to date.
 */
export function describePromises(): string {
  const areas = [...new Set(promises.map(({ area }) => area))];
  const sections = areas.map((area) => {
    const rows = promises
      .filter((promise) => promise.area === area)
      .map(({ id, level, promise, subject, why }) => `| ${id} | ${level} ${promise} | ${SUBJECTS[subject]} | ${why} |`);
    return [`## ${area}`, '', '| id | promise | of | why |', '| --- | --- | --- | --- |', ...rows].join('\n');
  });
  const stores = Object.entries({ 'key-value stores': keyValueChecks, 'object stores': objectChecks }).map(
    ([title, checks]) => {
      const rows = checks.map(({ id, level, promise, why }) => `| ${id} | ${level} ${promise} | ${why} |`);
      return [`## ${title}`, '', '| id | promise | why |', '| --- | --- | --- |', ...rows].join('\n');
    },
  );
  return `${HEAD}\n\n${[...stores, ...sections].join('\n\n')}\n`;
}

const HEAD = `# What an engine promises, and what is checked

This page is generated from the suite (\`@robustmq/conformance\`) by \`node tools/conformance.ts --docs\`. The id of a promise never
changes. Promises marked "an engine and a shard" are checked twice: directly on an engine's segments, and on core's shard on top of them.
Checks for capabilities that an engine does not declare are skipped, and the scorecard counts them as not claimed. A check that applies but lacks a flag or tool is listed as not tested.

An engine that talks to a service is tested against that service (\`npx --no-install robust-conformance <module> --config file --service host:port\`, or \`serviceConformance\` with a test runner).
The I/O fault checks then refuse, cut, drop and delay its requests, answer them with HTTP errors, or deliver them long after it has abandoned them. A crash cuts its connections and its access to Meta.
Checks that need a local disk (200, 220 to 223, full disks, failed syncs) do not run. [testcontainers.md](testcontainers.md) shows the setup.`;
