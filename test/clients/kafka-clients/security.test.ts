import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { ServerProcess } from '../../support/server-process.ts';
import { CLIENTS, type Login, startJava } from './clients.ts';
import { read } from './group-reading.ts';

const ALL_CLIENTS = Object.values(CLIENTS).flat();
const pem = (name: string): string => join(import.meta.dirname, `../../support/certificates/${name}.pem`);
const validLogin = { user: 'admin', password: 'pencil', authority: pem('authority') };

/** Generous, because several JVMs run at once on a machine that may be busy. */
const TIMEOUT_MS = 300_000;
vi.setConfig({ testTimeout: TIMEOUT_MS });

// Skipped on Apache Kafka, which would need different settings.
describe.skipIf(process.env.KAFKA === 'apache')('over TLS', () => {
  let data: string;
  let node: ServerProcess;
  const as = (login: Partial<Login>): Login => ({ ...validLogin, mechanism: 'PLAIN', ...login });

  beforeAll(async () => {
    data = await mkdtemp(join(tmpdir(), 'robust-kafka-security-'));
    const listener = { port: 0, tls: { certificate: pem('server'), key: pem('server-key') } };
    const sets = [
      `brokers.kafka.listeners=${JSON.stringify([listener])}`,
      'access.anonymous=refused',
      `access.adminPassword=${validLogin.password}`,
    ];
    node = new ServerProcess({ data, sets });
    await node.ready();
  });

  afterAll(async () => {
    await node.kill();
    await rm(data, { recursive: true });
  });

  describe.each(['PLAIN', 'SCRAM-SHA-512'] as const)('by %s', (mechanism) => {
    test.concurrent.for(ALL_CLIENTS)(
      '$name produces, and reads in a group',
      async ({ name, lacks, start }, { onTestFinished }) => {
        const topic = `${name.replaceAll(/\W+/g, '-')}-${mechanism}`;
        const program = start(`127.0.0.1:${node.ports.kafka}`, as({ mechanism }));
        onTestFinished(() => program.end());
        // some clients do not send to a topic that is still being auto-created
        if (!lacks.some((lack) => lack === 'create')) await program.do('create', { topic, partitions: 1 });
        await program.do('produce', { topic, values: ['a', 'b'], codec: 'none', idempotent: false });
        await program.do('join', { group: topic, topic });
        expect(await read(program, 2, AbortSignal.timeout(TIMEOUT_MS))).toEqual(['a', 'b']);
        await program.do('leave');
      },
    );
  });

  test.concurrent.for(ALL_CLIENTS)('$name reports a wrong password', async ({ start }, { onTestFinished }) => {
    const program = start(`127.0.0.1:${node.ports.kafka}`, as({ mechanism: 'SCRAM-SHA-256', password: 'pen' }));
    onTestFinished(() => program.end());
    const refused = program.do('produce', { topic: 'refused', values: ['a'], codec: 'none', idempotent: false });
    await expect(refused).rejects.toThrow(/authenticat|credentials/i);
  });

  test.concurrent("Apache Kafka's tools create a user and an ACL, and that user can list only the allowed topics", async ({
    onTestFinished,
  }) => {
    const bootstrap = `127.0.0.1:${node.ports.kafka}`;
    const program = startJava(bootstrap, as({}));
    onTestFinished(() => program.end());
    const tool = async (user: string, name: string, ...words: string[]): Promise<string> => {
      const file = join(data, `${user}.properties`);
      const login = `org.apache.kafka.common.security.scram.ScramLoginModule required username="${user}" password="pencil";`;
      const settings = {
        'security.protocol': 'SASL_SSL',
        'sasl.mechanism': 'SCRAM-SHA-512',
        'sasl.jaas.config': login,
        'ssl.truststore.type': 'PEM',
        'ssl.truststore.location': validLogin.authority,
      };
      await writeFile(
        file,
        Object.entries(settings)
          .map(([key, value]) => `${key}=${value}\n`)
          .join(''),
      );
      const at = ['--bootstrap-server', bootstrap, '--command-config', file];
      return String(await program.do('tool', { class: name, words: [...at, ...words], input: '' }));
    };
    const alice = ['--entity-type', 'users', '--entity-name', 'alice'];
    const secret = ['--add-config', 'SCRAM-SHA-512=[password=pencil]'];
    await tool('admin', 'kafka.admin.ConfigCommand', '--alter', ...alice, ...secret);
    const allowed = ['--allow-principal', 'User:alice', '--operation', 'Read', '--topic', 'tool'];
    await tool(
      'admin',
      'org.apache.kafka.tools.AclCommand',
      '--add',
      ...allowed,
      '--resource-pattern-type',
      'prefixed',
    );
    for (const topic of ['tool-of-alice', 'hidden'])
      await tool('admin', 'org.apache.kafka.tools.TopicCommand', '--create', '--topic', topic);
    const seen = await tool('alice', 'org.apache.kafka.tools.TopicCommand', '--list');
    expect(seen).toMatch(/^tool-of-alice$/m);
    expect(seen).not.toContain('hidden');
  });
});
