import { GenericContainer, getContainerRuntimeClient, type StartedTestContainer, Wait } from 'testcontainers';
import { freePort } from '../free-port.ts';
import { disableReaperIfUnavailable, PUBLISHED_MINIO, testImage } from './docker-images.ts';
import {
  createBucketAt,
  isReady,
  MINIO,
  READY_MS,
  REGION,
  ROOT_KEY,
  ROOT_SECRET,
  type S3Recipe,
  type S3Server,
  VERSITYGW,
} from './s3-server.ts';

/** The server's port and data directory inside the container. */
const PORT = 9000;
const DIR = '/data';

const MINIO_IMAGE = await testImage('minio', PUBLISHED_MINIO);
const VERSITYGW_IMAGE = await testImage('versitygw');

export function startMinioContainer(): Promise<S3Server> {
  return startContainer(MINIO, MINIO_IMAGE);
}

export function startVersitygwContainer(): Promise<S3Server> {
  return startContainer(VERSITYGW, VERSITYGW_IMAGE);
}

async function startContainer(recipe: S3Recipe, image: string): Promise<S3Server> {
  await disableReaperIfUnavailable();
  // choose the port here, because a port that Docker chooses changes on each start
  const port = await freePort();
  const container = await new GenericContainer(image)
    .withEnvironment(recipe.env(ROOT_SECRET))
    .withCommand(recipe.words(DIR, `:${PORT}`))
    .withExposedPorts({ container: PORT, host: port })
    .withWaitStrategy(Wait.forHttp(recipe.readyPath, PORT).forStatusCode(200))
    .withStartupTimeout(READY_MS)
    .start();
  return new ContainerServer(recipe, container, port);
}

class ContainerServer implements S3Server {
  readonly name: string;
  readonly host: string;
  readonly port: number;
  readonly endpoint: string;
  readonly accessKeyId: string = ROOT_KEY;
  readonly secretAccessKey: string = ROOT_SECRET;
  readonly region: string = REGION;
  readonly #recipe: S3Recipe;
  readonly #container: StartedTestContainer;

  constructor(recipe: S3Recipe, container: StartedTestContainer, port: number) {
    this.name = recipe.name;
    this.host = container.getHost();
    this.port = port;
    this.endpoint = `http://${this.host}:${port}`;
    this.#recipe = recipe;
    this.#container = container;
  }

  createBucket(name: string): Promise<void> {
    return createBucketAt(this, name);
  }

  async kill(): Promise<void> {
    const container = await this.#handle();
    const ended = container.wait();
    await container.kill();
    await ended;
  }

  async pause(): Promise<void> {
    await (await this.#handle()).pause();
  }

  async resume(): Promise<void> {
    await (await this.#handle()).unpause();
  }

  async start(): Promise<void> {
    await (await this.#handle()).start();
    if (!(await isReady(this.endpoint + this.#recipe.readyPath)))
      throw new Error(`the container of ${this.name} does not answer on port ${this.port}`);
  }

  async stop(): Promise<void> {
    await this.#container.stop({ timeout: 0, remove: true, removeVolumes: true });
  }

  async #handle() {
    const { container } = await getContainerRuntimeClient();
    return container.getById(this.#container.getId());
  }
}
