import { join } from 'node:path';
import { kafkaJars } from '../../support/servers/apache-kafka.ts';
import { Kcat } from './kcat.ts';
import { BUILD_DIR, type Program, SMALL_JVM, startProgram } from './program.ts';

/** A client's credentials, used over TLS. */
export interface Login {
  readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512';
  readonly user: string;
  readonly password: string;
  /** A PEM file with the CA that must have signed the broker's certificate. */
  readonly authority: string;
}

export interface Client {
  readonly name: string;
  readonly codecs: readonly string[];
  /** The features that the client does not support. */
  readonly lacks: readonly ('create' | 'idempotence' | 'transactions' | 'alter' | 'grow' | 'trim' | 'groups')[];
  /** Starts a new program that uses the client. */
  start(broker: string, login?: Login): Program;
}

const ALL_CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];

const NODE = [process.execPath, join(import.meta.dirname, 'node/main.ts')];
const PYTHON = [join(BUILD_DIR, 'python/bin/python3'), join(import.meta.dirname, 'python/main.py')];
const GO = [join(BUILD_DIR, 'go-clients')];

/** The clients and the features that each supports. */
export const CLIENTS = {
  kcat: [
    {
      name: 'kcat',
      codecs: ALL_CODECS,
      lacks: ['create', 'transactions', 'alter', 'grow', 'trim', 'groups'],
      start: (broker, login) => new Kcat(broker, login),
    },
  ],
  java: [{ name: 'the Java client', codecs: ALL_CODECS, lacks: [], start: startJava }],
  node: [
    // the other codecs need third-party plug-ins
    { ...defineClient(NODE, 'kafkajs'), codecs: ['none', 'gzip'] },
    defineClient(NODE, '@platformatic/kafka'),
  ],
  python: [
    defineClient(PYTHON, 'confluent-kafka'),
    defineClient(PYTHON, 'aiokafka'),
    defineClient(PYTHON, 'kafka-python'),
  ],
  go: [
    defineClient(GO, 'sarama'),
    { ...defineClient(GO, 'kafka-go'), lacks: ['idempotence', 'transactions', 'trim'] },
    defineClient(GO, 'franz-go'),
  ],
} satisfies Readonly<Record<string, readonly Client[]>>;

/** confluent-kafka, whose `read` also reports offsets, offset validations and seeks. */
export const TRACED_CONFLUENT: Client = defineClient(PYTHON, 'traced-confluent-kafka');

function defineClient(command: readonly string[], name: string): Client {
  return {
    name,
    codecs: ALL_CODECS,
    lacks: [],
    start: (broker, login) => startProgram(command, name, broker, ...loginArgs(login)),
  };
}

function loginArgs(login?: Login): string[] {
  return login === undefined ? [] : [login.mechanism, login.user, login.password, login.authority];
}

/**
 * The Java program has one extra step, `tool`, which runs an Apache Kafka command line tool by class name, with
 * arguments and input.
 */
export function startJava(broker: string, login?: Login): Program {
  return startJavaWith([], broker, login);
}

/**
 * The newest Java client. The other tests use the client of the Apache Kafka release that serves as their reference
 * broker.
 */
export const NEWEST_JAVA_CLIENT: Client = {
  name: 'java',
  codecs: ALL_CODECS,
  lacks: [],
  start: (broker, login) => startJavaWith([join(BUILD_DIR, 'java-newest/*')], broker, login),
};

/** Starts the Java program with `jars` ahead of Apache Kafka's own jars on the class path. */
function startJavaWith(jars: readonly string[], broker: string, login?: Login): Program {
  const classes = [join(BUILD_DIR, 'java'), ...jars, join(kafkaJars(), '*')].join(':');
  const command = ['java', ...SMALL_JVM, '-cp', classes, 'JavaClient'];
  return startProgram(command, 'the Java client', broker, ...loginArgs(login));
}
