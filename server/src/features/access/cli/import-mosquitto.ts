import type { Role } from '@robustmq/core';
import { AdminClient } from '../../../cli/admin-client.ts';
import {
  ADMIN_FLAG,
  type Call,
  type Command,
  DRY_RUN_FLAG,
  EXIT,
  JSON_FLAG,
  printResult,
  printWarnings,
} from '../../../cli/command.ts';
import { usage } from '../../../cli/parse.ts';
import { readInput } from '../../../cli/read-input.ts';
import { printable } from '../../../cli/table.ts';
import { ACCESS_IMPORT } from '../access-json.ts';
import type { ImportReport } from '../mosquitto/import.ts';
import type { Finding } from '../mosquitto/lines.ts';

const MAX_FILE_BYTES = 128 * 1024 * 1024;

export const importMosquitto: Command = {
  name: 'import mosquitto',
  summary: "Import users and access rules from mosquitto's password and ACL files",
  flags: {
    ...ADMIN_FLAG,
    passwords: { value: 'FILE', help: "mosquitto's password_file; - for standard input" },
    acl: { value: 'FILE', help: "mosquitto's acl_file. Users get the role none, and rules for its lines" },
    role: { value: 'ROLE', help: 'Role of the users if there is no ACL file: write, read or none' },
    'plain-text': { help: 'Also import passwords that are not hashed, which mosquitto ignores' },
    overwrite: { help: 'Replace users that have another password or role (never admins), and restore deleted ones' },
    narrow: { help: "Limit the rules that an earlier import made from this ACL file to MQTT's own topics" },
    'patterns-for-imported': {
      help: 'Let pattern lines grant only to the users in the files, and to anonymous clients',
    },
    'dry-run': DRY_RUN_FLAG,
    json: JSON_FLAG,
  },
  notes: [
    'Lines that cannot be imported are listed, and the exit code is then 1. An invalid ACL line stops the whole import.',
    'The command can be repeated. It never deletes users or rules.',
  ],
  async run(call) {
    const { flags } = call;
    const role = roleIn(call);
    const [passwordBytes, aclBytes] = [await fileIn(call, 'passwords'), await fileIn(call, 'acl')];
    // imported lazily so that `--help` starts faster
    const { parsePasswordFile } = await import('../mosquitto/password-file.ts');
    const { parseAclFile } = await import('../mosquitto/acl-file.ts');
    const { importMosquittoFiles } = await import('../mosquitto/import.ts');
    const acl = aclBytes && parseAclFile(aclBytes);
    if (acl !== undefined && acl.findings.length > 0) {
      const { findings } = acl;
      const advice = 'Nothing was imported. Correct these lines and try again.\n';
      printResult(call, { findings }, () => findingsText(call, findings) + advice);
      return EXIT.failed;
    }
    const passwords = passwordBytes && parsePasswordFile(passwordBytes, flags.has('plain-text'));
    const job = {
      passwords,
      acl,
      role,
      overwrite: flags.has('overwrite'),
      narrow: flags.has('narrow'),
      limitsPatterns: call.flags.has('patterns-for-imported'),
      validateOnly: flags.has('dry-run'),
    };
    const admin = new AdminClient(call);
    const report = await importMosquittoFiles(job, (body) => admin.json('POST', ACCESS_IMPORT, body));
    printWarnings(call, report.warnings);
    printResult(call, report, () => findingsText(call, report.findings) + summary(call, report));
    return report.findings.some(({ kind }) => kind === 'skipped') ? EXIT.failed : EXIT.ok;
  },
};

function roleIn({ flags }: Call): Role {
  const role = flags.get('role');
  if (flags.get('passwords') === '-' && flags.get('acl') === '-')
    throw usage(importMosquitto, 'only one file can be read from standard input');
  if (flags.has('acl')) {
    if (role === undefined || role === 'none') return 'none';
    throw usage(importMosquitto, '--role would allow more than the ACL file does: give only one of them');
  }
  if (!flags.has('passwords')) throw usage(importMosquitto, 'import mosquitto needs --passwords FILE or --acl FILE');
  if (role === 'write' || role === 'read' || role === 'none') return role;
  throw usage(
    importMosquitto,
    'give --acl FILE, or --role write, read or none. The role write allows all topics, in every protocol',
  );
}

async function fileIn({ flags, io }: Call, flag: string): Promise<Uint8Array | undefined> {
  const file = flags.get(flag);
  if (file === undefined) return undefined;
  const bytes = await readInput(io, importMosquitto, file);
  if (bytes.length === 0) throw usage(importMosquitto, `${file} is empty`);
  if (bytes.length > MAX_FILE_BYTES) throw usage(importMosquitto, `${file} is larger than 128 MiB`);
  return bytes;
}

function findingsText({ flags }: Call, findings: readonly Finding[]): string {
  return findings
    .map(({ file, line, kind, message }) => `${printable(`${flags.get(file)}:${line}: ${kind}: ${message}`)}\n`)
    .join('');
}

function summary({ flags }: Call, { users, rules, findings }: ImportReport): string {
  const skipped = findings.filter(({ kind }) => kind === 'skipped').length;
  return [
    `Users: ${users.created} created, ${users.replaced} replaced, ${users.unchanged} unchanged.`,
    ` Rules: ${rules.added} added, ${rules.unchanged} unchanged. Lines skipped: ${skipped}.\n`,
    flags.has('dry-run') ? 'This was a dry run: nothing was changed.\n' : '',
  ].join('');
}
