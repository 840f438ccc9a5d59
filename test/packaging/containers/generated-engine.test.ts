import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../support/root.ts';
import { disableReaperIfUnavailable, testImage } from '../../support/servers/docker-images.ts';
import { Project } from '../installs/project.ts';

const NODE_IMAGE = await testImage('node', process.env.NODE_IMAGE ?? 'node:26-slim');

test("from the root tarball alone, a generated engine's test:container passes", { timeout: 20 * 60_000 }, async () => {
  await disableReaperIfUnavailable();
  const home = mkdtempSync(join(tmpdir(), 'robust-generated-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  execFileSync('npm', ['pack', '--pack-destination', home], { cwd: ROOT, stdio: 'ignore' });
  const project = new Project(home, 'npm-11', 26);
  project.write('package.json', '{}');
  await project.run('npm install ../robustmq-*.tgz && npx --no-install create-robust-engine mine --kind key-value');
  const script = 'cd robust-engine-mine && npm install && npm run check && npm run test:container';
  expect(await project.run(script, { NODE_IMAGE })).toMatch(/ pass 1\n. fail 0\n/);
});
