import assert from 'node:assert/strict';
import { join } from 'node:path';
import { until } from '../../support/wait.ts';
import type { ControlPlane } from './control-plane.ts';
import { type Kubelet, passes, type RunningPod } from './kubelet.ts';

export const CHART = join(import.meta.dirname, '../../../docker/chart');
/** The prefix of the objects of a release named `mq`. */
export const NAME = 'mq-robustmq';

/** The release `mq` in one namespace. */
export class Release {
  readonly plane: ControlPlane;
  readonly kubelet: Kubelet;
  readonly namespace: string;
  chart = CHART;

  constructor(plane: ControlPlane, kubelet: Kubelet, namespace: string) {
    this.plane = plane;
    this.kubelet = kubelet;
    this.namespace = namespace;
  }

  get host(): string {
    return `${NAME}.${this.namespace}.svc.cluster.local`;
  }

  /** Installs or upgrades. @returns Helm's output, with the notes */
  apply(values: object, ...flags: string[]): Promise<string> {
    const args = ['upgrade', '--install', 'mq', this.chart, '-n', this.namespace, '-f', '-', ...flags];
    return this.plane.run('helm', args, JSON.stringify(values));
  }

  async uninstall(): Promise<void> {
    await this.plane.run('helm', ['uninstall', 'mq', '-n', this.namespace]);
    await until('all pods to stop', () => this.kubelet.pods.size === 0);
  }

  pods(component: 'member' | 'broker'): RunningPod[] {
    const pods = [...this.kubelet.pods.values()];
    return pods.filter(({ pod }) => pod.metadata.labels['app.kubernetes.io/component'] === component);
  }

  /** Runs the command line in a member, as the notes describe. */
  command(...words: string[]): Promise<string> {
    const member = this.pods('member').find(({ isReady }) => isReady);
    assert.ok(member, 'no member is ready');
    return member.container.exec('robust-server', ...words);
  }

  /** Waits until the controllers have finished, and exactly the expected nodes are up. */
  async settled(brokers: number, members = 3): Promise<void> {
    const workloads = await this.plane.run('kubectl', [
      'get',
      'statefulset,deployment',
      '-n',
      this.namespace,
      '-oname',
    ]);
    for (const workload of workloads.trim().split('\n'))
      await this.plane.run('kubectl', ['rollout', 'status', workload, '-n', this.namespace, '--timeout=5m']);
    await until(`${members} members and ${brokers} brokers`, () => {
      const pods = [...this.kubelet.pods.values()];
      return pods.length === members + brokers && pods.every(({ isReady }) => isReady);
    });
    await until('the cluster to agree', async () => {
      const { nodes, meta } = await this.status();
      const voters = meta.members.filter(({ isVoter }) => isVoter);
      return voters.length === members && nodes.filter(({ state }) => state === 'up').length === members + brokers;
    });
    for (const running of this.kubelet.pods.values()) {
      const [{ livenessProbe }] = running.pod.spec.containers;
      if (livenessProbe) assert.ok(await passes(running, livenessProbe));
    }
  }

  async status() {
    return JSON.parse(await this.command('cluster', 'status', '--json'));
  }
}
