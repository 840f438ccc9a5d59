import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { cp, mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export interface TestResult {
  /** Such as `0012_produce_consume`. */
  readonly name: string;
  readonly passed: boolean;
  /** The test is meant for another cluster, or needs none. */
  readonly skipped: boolean;
  readonly seconds: number;
  /** The tail of its output. */
  readonly output: string;
}

export interface Cluster {
  /** On 127.0.0.1. */
  readonly port: number;
  /** The Kafka version announced to the tests; some run only for certain versions. */
  readonly version: string;
  /** `default` auto-creates topics and `noautocreate` does not. Each test is written for one of the two. */
  readonly scenario: 'default' | 'noautocreate';
  /** A directory with `bin/kafka-topics.sh` and similar tools, for tests that call them. */
  readonly commandLine: string;
  /** The `group.protocol` of the tests' consumers. */
  readonly groupProtocol: string;
  /** The multiplier applied to all timeouts in the tests. */
  readonly timeoutFactor: number;
}

/** A test still running after this time is considered hung. The slowest takes ten minutes. */
const TIMEOUT_MS = 1_200_000;
const OUTPUT_BYTES = 262_144;
const LAST_OUTPUT_MS = 2000;
/**
 * Tests to leave out. Most mock and local tests also declare this to the runner; those from 8000 on are meant to be run
 * by hand.
 */
const EXCLUDED_TESTS = /_(mock|local)$|^[^0-7]/;

/** Runs librdkafka's own test runner with one process per test number, because a timeout ends the whole process. */
export class TestRunner {
  readonly #home: string;
  readonly #directory: string;
  /** The names of all tests that may need a broker. */
  #names: readonly string[] = [];

  private constructor(home: string, directory: string) {
    this.#home = home;
    this.#directory = directory;
  }

  /** @param directory where the tests may write */
  static async open(directory: string): Promise<TestRunner> {
    const installer = join(import.meta.dirname, '../../../tools/install/librdkafka.sh');
    const version = /^package=.*@(.*)$/m.exec(readFileSync(installer, 'utf8'))?.[1] ?? '';
    const home = join(process.env.ROBUST_CACHE ?? join(homedir(), '.cache/robustmq'), 'librdkafka', version);
    if (!existsSync(join(home, 'java')))
      throw new Error(`librdkafka's tests were not found in ${home}. Build them once: tools/install/librdkafka.sh`);
    // one test reads ../src/statistics_schema.json
    await symlink(home, join(directory, 'src'));
    const runner = new TestRunner(home, directory);
    const { tests } = await runner.#spawn('none', {}, join(directory, 'none'));
    runner.#names = Object.keys(tests ?? {}).filter((name) => !EXCLUDED_TESTS.test(name));
    return runner;
  }

  /** The test numbers, such as `0012`. Tests are selected by number, and several may share one. */
  get numbers(): string[] {
    return [...new Set(this.#names.map((name) => name.slice(0, 4)))];
  }

  /** Runs the tests with this number. */
  async run(number: string, cluster: Cluster): Promise<TestResult[]> {
    const directory = join(this.#directory, `${cluster.scenario}-${number}`);
    const address = `127.0.0.1:${cluster.port}`;
    const settings = {
      TEST_KAFKA_VERSION: cluster.version,
      TEST_SCENARIO: cluster.scenario,
      KAFKA_PATH: cluster.commandLine,
      BROKERS: address,
      TEST_CONSUMER_GROUP_PROTOCOL: cluster.groupProtocol,
      CI: 'yes',
    };
    const config = `metadata.broker.list=${address}\ntest.timeout.multiplier=${cluster.timeoutFactor}\n`;
    const { tests, output } = await this.#spawn(number, settings, directory, config);
    return this.#names
      .filter((name) => name.startsWith(number))
      .map((name) => {
        const { state, duration = 0 } = tests?.[name] ?? {};
        return { name, passed: state === 'PASSED', skipped: state === 'SKIPPED', seconds: duration, output };
      });
  }

  async #spawn(
    number: string,
    settings: Readonly<Record<string, string>>,
    directory: string,
    config = '',
  ): Promise<Report> {
    await mkdir(directory, { recursive: true });
    await writeFile(join(directory, 'test.conf'), config);
    // one test builds a Java producer with `make java`
    await cp(join(this.#home, 'java'), join(directory, 'java'), { recursive: true });
    await writeFile(
      join(directory, 'Makefile'),
      '.PHONY: java\njava:\n\t$(MAKE) -C java TransactionProducerCli.class\n',
    );
    const report = join(directory, 'report.json');
    // remove the report of an earlier attempt
    await rm(report, { force: true });
    const child = spawn(join(this.#home, 'test-runner'), ['-L', '-p1'], {
      cwd: directory,
      env: { ...process.env, ...settings, LD_LIBRARY_PATH: this.#home, TESTS: number, TEST_REPORT: report },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => {
        output = (output + text).slice(-OUTPUT_BYTES);
      });
    const limit = setTimeout(() => child.kill('SIGKILL'), TIMEOUT_MS);
    // a command started by a test may outlive it and keep its output open
    await Promise.race([once(child, 'close'), once(child, 'exit').then(() => sleep(LAST_OUTPUT_MS))]);
    clearTimeout(limit);
    const text = await readFile(report, 'utf8').catch(() => undefined);
    return {
      // the runner's own format
      tests: text === undefined ? undefined : (JSON.parse(text) as { tests: Tests }).tests,
      // biome-ignore lint/suspicious/noControlCharactersInRegex: the colours of a terminal
      output: output.replaceAll(/\x1b\[[0-9;]*m/g, ''),
    };
  }
}

type Tests = Readonly<Record<string, { readonly state: string; readonly duration: number }>>;

interface Report {
  /** Undefined if a test crashed. */
  readonly tests: Tests | undefined;
  readonly output: string;
}
