import assert from 'node:assert/strict';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { until } from '../../../support/wait.ts';
import { AmqpLoad } from '../../crash/amqp.ts';
import { ROCKET_SETTINGS, ROCKET_TOPIC, RocketLoad } from '../../crash/rocketmq.ts';
import { pick, type ScenarioContext, type Scenarios, sleepUpTo } from '../scenario.ts';

const DAY_MS = 86_400_000;
const BROKER_SETTINGS = [...ROCKET_SETTINGS, 'node.removeAfterMs=5000'];

export const DISPOSABLE_BROKERS: Scenarios = {
  'disposable-brokers': {
    what: 'with AMQP and RocketMQ too, disposable brokers go from 1 to 5, to 0, to 2; half are killed and wiped',
    run: (stage) =>
      stage.workload.withoutLocal(async () => {
        const { nodes, workload } = stage;
        await nodes.startDisposable(BROKER_SETTINGS);
        await restartMembers(stage, ['roles=[meta,journal]']);
        const others = new OtherProtocols(stage);
        try {
          await others.begin();
          await scaleUpAndDown(stage, () => others.waitUntilServed());
          await others.finish();
        } finally {
          others.abort();
        }
        await restartMembers(stage, []);
        await endAll(stage, () => Promise.resolve());
        await workload.waitUntilServed();
        for (const engine of ['journal', 's3']) await workload.readAgain(engine);
      }),
  },
  'wrong-clock': {
    what: 'a disposable broker whose clock is 30 days ahead crashes three times and then serves; then one that is behind',
    run: async (stage) => {
      await serveWithWrongClock(stage, 30 * DAY_MS, 3);
      await serveWithWrongClock(stage, -30 * DAY_MS, 0);
    },
  },
};

/** The topics keep their records for the default of 7 days. */
async function serveWithWrongClock(
  { nodes, workload, random }: ScenarioContext,
  aheadMs: number,
  crashes: number,
): Promise<void> {
  const start = async (): Promise<number> => {
    await nodes.startDisposable([], aheadMs);
    return pick(random, nodes.disposables);
  };
  const crashed: number[] = [];
  while (crashed.length < crashes) {
    const id = await start();
    await nodes.endDisposable(id, 'kill');
    crashed.push(id);
  }
  const broker = await start();
  await workload.moveTo('journal', broker);
  await workload.waitUntilServed();
  await until('a warning about the clock', async () =>
    (await nodes.admin(broker, 'GET', '/readyz')).includes('CLOCKS_DIFFER'),
  );
  await workload.waitUntilDelivered('replicated');
  await nodes.endDisposable(broker, 'stop');
  for (const id of crashed) await nodes.remove(id);
  await workload.waitUntilServed();
  await workload.readAgain('journal');
}

async function scaleUpAndDown(stage: ScenarioContext, othersServed: () => Promise<void>): Promise<void> {
  const { nodes, workload } = stage;
  const served = () => Promise.all([workload.waitUntilServed(), othersServed()]);
  const add = async (count: number): Promise<void> => {
    await Promise.all(Array.from({ length: count }, () => nodes.startDisposable(BROKER_SETTINGS)));
    await stage.recovers(`${nodes.disposables.length} brokers have their shares`, waitForShares(stage));
    await served();
  };
  await served();
  await add(4);
  await workload.withoutMeasuring(async () => {
    await endAll(stage, served);
    await add(2);
  });
}

async function restartMembers({ nodes, workload }: ScenarioContext, sets: readonly string[]): Promise<void> {
  for (const id of nodes.ids) {
    await nodes.stop(id);
    await nodes.start(id, [], sets);
    await workload.waitUntilServed();
  }
}

function waitForShares({ nodes }: ScenarioContext): Promise<void> {
  return until('every broker to have its share', async () => {
    const all = (await nodes.status(await nodes.leader())).nodes;
    const counts = nodes.disposables.map((broker) => all.find(({ id }) => id === broker)?.shards ?? 0);
    return (Math.min(...counts) > 0 && Math.max(...counts) - Math.min(...counts) <= 1) || counts.join();
  });
}

/** Ends the brokers one by one, alternately with kill -9 and SIGTERM, and waits until the cluster has removed them. */
async function endAll({ nodes, random }: ScenarioContext, served: () => Promise<unknown>): Promise<void> {
  while (nodes.disposables.length > 0) {
    await sleepUpTo(random, 1000);
    await nodes.endDisposable(pick(random, nodes.disposables), nodes.disposables.length % 2 === 1 ? 'kill' : 'stop');
    if (nodes.disposables.length > 0) await served();
  }
  await until('the brokers to be removed', async () => {
    const left = (await nodes.status(await nodes.leader())).nodes.filter(({ isDisposable }) => isDisposable);
    return left.length === 0 || JSON.stringify(left);
  });
}

/** The AMQP and RocketMQ loads of the crash tests. Only the disposable brokers serve these protocols. */
class OtherProtocols {
  readonly #stage: ScenarioContext;
  readonly #amqp: AmqpLoad;
  readonly #rocket: RocketLoad;
  readonly #stop = new AbortController();

  constructor(stage: ScenarioContext) {
    const { nodes } = stage;
    const random = new SeededRandom(Math.floor(stage.random.next() * 2 ** 31));
    const ports = () => nodes.portsOf(pick(random, nodes.disposables.length > 0 ? nodes.disposables : nodes.ids));
    this.#stage = stage;
    this.#amqp = new AmqpLoad(() => ports().amqp, random);
    this.#rocket = new RocketLoad(ports, random);
  }

  async begin(): Promise<void> {
    await this.#amqp.begin(this.#stop.signal);
    await this.#rocket.begin(this.#stop.signal);
  }

  waitUntilServed(): Promise<void> {
    const counts = () => [
      this.#amqp.counts.confirmed,
      this.#amqp.counts.delivered,
      this.#rocket.counts.acknowledged,
      this.#rocket.counts.received,
    ];
    const before = counts();
    return until(
      'AMQP and RocketMQ to be served',
      () => counts().every((count, index) => count > (before[index] ?? 0) + 10) || `${before} then ${counts()}`,
    );
  }

  async finish(): Promise<void> {
    const { nodes } = this.#stage;
    await Promise.all([this.#amqp.finish(), this.#rocket.finish()]);
    await this.#rocket.readAgain();
    assert.deepEqual([...this.#amqp.violations, ...this.#rocket.violations], []);
    console.log(`AMQP ${JSON.stringify(this.#amqp.counts)}\nRocketMQ ${JSON.stringify(this.#rocket.counts)}`);
    // the next round expects a new topic
    await nodes.admin(await nodes.leader(), 'DELETE', `topics/${ROCKET_TOPIC}`);
  }

  abort(): void {
    this.#stop.abort();
  }
}
