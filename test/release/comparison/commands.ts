/** Runs each command with `--json`: as it is meant, and in ways that fail. */
import { join } from 'node:path';
import { commitOffset } from '../../clients/access/kafka.ts';
import { freePorts } from '../../support/free-port.ts';
import { until } from '../../support/wait.ts';
import type { Answer } from './facts.ts';
import { NOBODY, type Stage } from './stage.ts';

/** A command line whose words contain no spaces, or something to do between two commands. */
type Step = string | ((commands: Commands) => Promise<unknown>);

const CONFIG = '-c robust.json';
const NEW_NODE =
  '--set admin.port=0 --set brokers.kafka.port=0 --set brokers.mqtt.port=0 --set cluster.port=0 --set log.level=error';
/** These run until they are interrupted. */
const SERVERS = ['start', 'cluster init', 'cluster join'];

export const WHILE_RUNNING: readonly Step[] = [
  ...['status', 'clock show', 'clock accept', 'explain', 'explain TOPIC_UNKNOWN', 'explain NO_SUCH_CODE'],
  ...[
    'rollback check a633bc55',
    'rollback check a633bc55 --clear',
    'rollback check 9.9.9',
    'rollback check 0.1.1',
    'rollback check 0.1.2',
  ],
  ...['cluster status', 'cluster members', 'cluster rules', 'cluster rules --apply', 'cluster balance'],
  ...['cluster move t-shared 0 --to 1', 'cluster move missing 0 --to 1', 'cluster drain 3 --force'],
  ...['cluster drain 1 --undo', 'cluster drain 9', 'cluster confirm 2', 'cluster remove 2 --machine-is-off'],

  'engines add extra --use s3 --set bucket=bucket --set prefix=extra/',
  ...[
    'engines add extra --use s3',
    'engines alter extra --set storageClass=STANDARD_IA',
    'engines alter missing --set storageClass=STANDARD_IA',
  ],
  ...['engines ls', 'engines export', 'cost', 'cost archived', 'cost missing', 'cost --load 1MB/s --retention 1d'],

  ...[
    'topic create made --shards 2 --dry-run',
    'topic create made --shards 2',
    'topic create made',
    'topic create a/b',
  ],
  ...['topic alter made --retention 1d --dry-run', 'topic alter made --retention 1d', 'topic alter made --shards 1'],
  ...['pub made value --key k --header h=v', 'pub made value --shard 9', 'sub made --from start --no-follow'],
  ...['sub missing --no-follow', 'topic get t-compact k', 'topic get t-compact missing'],
  ...['topic ls', 'topic ls --internal', 'topic recover made --accept-loss', 'topic recover missing --accept-loss'],
  ...['made', 'archived', 'cold', 'rows', 'far-3', 'missing'].map((topic) => `topic describe ${topic}`),
  ...['topic delete made', 'topic delete made'],

  ...['table ls', 'table describe rows', 'table describe missing', 'topic create dropped --table-to directory'],
  ({ stage }) => stage.shows('tables?search=dropped', /"location"/),
  ...['table drop dropped --yes', 'table drop missing --yes'],

  ...['group ls', 'group describe readers', 'group describe missing', 'group reset readers --topic orders --to start'],
  ({ stage }) => commitOffset({ site: stage.site, group: 'idle' }),
  ...['group reset idle --topic t-shared --to earliest --dry-run', 'group reset idle --topic t-shared --to earliest'],
  ...['group delete idle', 'group delete idle', 'group delete readers'],
  ...['queue ls', 'queue describe g-queue', 'queue describe missing', 'queue set jobs --max-deliveries 3'],
  ...['queue reset jobs --topic orders --to earliest', 'queue delete jobs', 'queue delete jobs'],
  ...['dead ls', 'dead ls d-letters', 'dead show d-letters 0:0', 'dead show d-letters 0:999', 'dead ls missing'],
  ...['dead retry d-letters 0:28', 'dead drop d-letters 0:29', 'dead drop d-letters 0:29'],

  ...['schema add order schema.avsc --dry-run', 'schema add order schema.avsc', 'schema add order acl --type avro'],
  ...['schema ls', 'schema ls order', 'schema get order', 'schema get order 9', 'schema get missing'],
  ...[
    'schema compatibility',
    'schema compatibility order --set full',
    'schema mode',
    'schema mode order --set readwrite',
  ],
  ...['schema delete order 1', 'schema delete order --permanent', 'schema delete missing'],

  ...['client ls', 'client kick kicked', 'client kick missing', 'bridge ls', 'session ls', 'session describe device'],
  ...['session describe missing', 'session delete --search deleted --dry-run', 'session delete deleted --yes'],
  ...['retained ls', 'retained tree', 'retained delete m/# --dry-run', 'retained delete m/none --yes'],

  ...['mirror status', 'mirror status far-1', 'mirror status orders', 'mirror verify far-1', 'mirror verify orders'],
  ...['mirror resume far-1', 'mirror copy-late far-1', 'mirror promote far-1 --dry-run', 'mirror promote far-1'],
  ({ stage }) => stage.writeAtSource('far-1'),
  ...['mirror copy-late far-1', 'mirror promote orders'],

  ...['user add ann --role read', 'user add ann --role read', 'user alter ann --role write --password-file password'],
  ...[
    'user alter missing --role read',
    'user ls',
    'acl add allow ann read topic orders',
    'acl add allow ann fly topic a',
  ],
  ...['acl ls', 'acl explain ann read topic orders', 'acl explain nobody write topic orders'],
  ...['acl delete allow ann read topic orders', 'acl delete allow ann read topic orders'],
  ...['quota set --user ann --bytes-in 1MB', 'quota ls', 'user delete ann', 'user delete ann'],
  'import mosquitto --passwords passwords --plain-text --acl acl --dry-run',
  'import mosquitto --passwords passwords --plain-text --acl acl',
  'import mosquitto --passwords missing --role read',

  ...[
    'later add orders value --delay 1d --key k',
    'later add orders value --delay soon',
    'later ls',
    'later ls --cron',
  ],
  async (commands) => {
    const { messages } = await commands.stage.site.api('GET', 'later?topic=orders');
    await commands.run(`later cancel orders ${messages[0].id}`, 'later cancel orders ID');
  },
  'later cancel orders missing',

  ...['archive status archived --wait', 'archive status', 'archive status --all', 'archive status missing'],
  ...['snapshot create first', 'snapshot create first', 'snapshot create second --full'],
];

/** After the requests, because these disturb the cluster. */
export const LAST: readonly Step[] = ['cluster transfer 3', 'cluster transfer 9', joinAndRemove];

export const WHILE_STOPPED: readonly Step[] = [
  ...[
    `check ${CONFIG}`,
    `check ${CONFIG} --set nothing=1`,
    `config print ${CONFIG}`,
    `config print ${CONFIG} --origin`,
  ],
  ...[`engines ls ${CONFIG}`, `cost ${CONFIG} --load 1MB/s --nodes 3`],
  ...['ls', 'ls archived', 'ls --manifests', 'cat archived', 'cat missing', 'verify'].map(
    (words) => `archive ${words} ${CONFIG} --engine bucket`,
  ),
  ...[' --dry-run', '', ' --old-cluster-is-gone --accept-loss'].map(
    (flag) => `archive restore ${CONFIG} --engine bucket --data from-archive${flag}`,
  ),
  ...['ls', 'verify first', 'verify missing', 'restore missing --data none'].map(
    (words) => `snapshot ${words} ${CONFIG}`,
  ),
  ...[`snapshot restore first ${CONFIG} --data restored`, `snapshot restore first ${CONFIG} --data restored`],
  `snapshot restore --latest ${CONFIG} --data drill`,
  ...['delete second', 'delete second', 'prune --keep 1'].map((words) => `snapshot ${words} ${CONFIG}`),
  ...[`start --data single ${NEW_NODE}`, 'start --data single --set nothing=1'],
  async (commands) => {
    const [port] = await freePorts(1);
    await commands.run(`cluster init --data member ${NEW_NODE} --set meta.port=${port}`, 'cluster init');
  },
  ...['cluster recover --data member --dry-run', 'cluster recover --data member --others-are-lost'],
  'cluster recover --data single --others-are-lost',
];

/** The command line of one build, run in this process. */
export class Commands {
  readonly answers: Answer[] = [];
  readonly stage: Stage;
  readonly #runCommand;
  readonly #surface: ReadonlySet<string>;
  #isRunning = true;

  /** @param surface commands with a verb or flag that it lacks are skipped */
  constructor(stage: Stage, runCommand, surface: ReadonlySet<string>) {
    this.stage = stage;
    this.#runCommand = runCommand;
    this.#surface = surface;
  }

  async runAll(steps: readonly Step[]): Promise<void> {
    this.#isRunning = steps !== WHILE_STOPPED;
    for (const step of steps) await (typeof step === 'string' ? this.run(step) : step(this));
  }

  /** @param label for a line that differs between runs */
  async run(line: string, label: string = line): Promise<void> {
    const words = line.split(' ');
    const verb = [words.slice(0, 2).join(' '), words[0]].find((one) => this.#surface.has(`verb ${one}`));
    const has = (flag: string) => ['', ' VALUE'].some((end) => this.#surface.has(`flag ${verb} ${flag}${end}`));
    if (![...words.filter((word) => word.startsWith('-')), '--json'].every(has)) return;
    const deaf = { ROBUST_ADMIN_URL: `http://127.0.0.1:${this.stage.deaf.address().port}` };
    const node = this.#isRunning ? { ROBUST_ADMIN_URL: `http://127.0.0.1:${this.stage.site.ports.admin}` } : deaf;
    if (!this.answers.some(({ way }) => way === `verb ${verb}`)) {
      await this.#keep(verb, `${label} [unknown flag]`, [...words, '--no-such-flag'], node);
      if (has('--admin')) {
        await this.#keep(verb, `${label} [no node]`, words, deaf);
        const login = { ROBUST_USER: NOBODY.user, ROBUST_PASSWORD: NOBODY.password };
        await this.#keep(verb, `${label} [no permission]`, words, { ...node, ...login });
      }
    }
    const isRepeated = this.answers.some((answer) => answer.label === label);
    await this.#keep(verb, isRepeated ? `${label} [again]` : label, words, node);
  }

  async #keep(verb: string, label: string, words: readonly string[], env: object): Promise<void> {
    const stop = new AbortController();
    let text = '';
    const out = (more: string): void => {
      text += more;
      if (SERVERS.includes(verb)) stop.abort();
    };
    // an error is printed there as JSON, among warnings and log lines
    const error = (more: string): void => {
      if (more.startsWith('{')) text += `{"stderr":${more.trimEnd()}}\n`;
    };
    const io = { env, cwd: this.stage.folder, stdin: [], out, error, signal: stop.signal };
    const status = await this.#runCommand([...words, '--json'], io);
    this.answers.push({ way: `verb ${verb}`, label, status, text });
  }
}

async function joinAndRemove(commands: Commands): Promise<void> {
  const { site, folder } = commands.stage;
  if (site.isAlone) return;
  const [port] = await freePorts(1);
  const token = `--token-file ${join(site.folder, 'token')}`;
  const node = `--data ${join(folder, 'joined')} ${NEW_NODE} --set node.id=4 --set meta.port=${port} --set roles=[broker]`;
  await commands.run(`cluster join 127.0.0.1:${site.ports.meta} ${token} ${node}`, 'cluster join');
  await until('node 4 to be down', async () =>
    (await site.api('GET', 'cluster')).nodes.some(({ id, state }) => id === 4 && state !== 'up'),
  );
  await commands.run('cluster remove 4 --machine-is-off');
}
