import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** The network namespace of a client that can reach the machines, but no pod. */
export const OUTSIDE = 'outside';
/** The hosts file keeps this size, so that a reader never finds it truncated. */
const HOSTS_BYTES = 8192;

export interface PodAddresses {
  /** The name of the pod's network namespace, and of its machine. */
  readonly name: string;
  readonly podIP: string;
  readonly hostIP: string;
}

/**
 * A bridge with a network namespace for each pod, and a hosts file in place of the cluster's DNS. The caller must run
 * in its own network and mount namespaces.
 */
export class Network {
  readonly hostsFile: string;
  #count = 0;

  constructor(folder: string) {
    // `ip netns` keeps its names in /run
    execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', '/run']);
    ip('link add switch up address 02:00:00:00:00:01 type bridge');
    ip('address add 192.0.2.254/24 dev switch');
    attach(OUTSIDE, ['198.51.100.254']);
    this.hostsFile = join(folder, 'hosts');
    writeFileSync(this.hostsFile, '');
    this.publish([], []);
    execFileSync('mount', ['--bind', this.hostsFile, '/etc/hosts']);
  }

  /** No address is used twice. Only a pod with a host port answers at its machine's address. */
  addPod(hasHostPort: boolean): PodAddresses {
    const n = ++this.#count;
    const addresses = { name: `machine-${n}`, podIP: `192.0.2.${n}`, hostIP: `198.51.100.${n}` };
    attach(addresses.name, hasHostPort ? [addresses.podIP, addresses.hostIP] : [addresses.podIP]);
    return addresses;
  }

  removePod({ name }: PodAddresses): void {
    ip(`link delete ${name}`);
    ip(`netns delete ${name}`);
  }

  /**
   * Publishes only the names that every cluster DNS has, so none for a pod without a host name. A Service with a
   * cluster IP resolves to one of its ready pods.
   */
  publish(services, endpointSlices): void {
    const lines = ['127.0.0.1 localhost'];
    for (const { metadata, endpoints } of endpointSlices) {
      const { namespace, labels } = metadata;
      const name = labels['kubernetes.io/service-name'];
      const service = services.find((one) => one.metadata.name === name && one.metadata.namespace === namespace);
      const domain = `${name}.${namespace}.svc.cluster.local`;
      const ready = (endpoints ?? []).filter(({ conditions }) => conditions.ready);
      if (service?.spec.clusterIP !== 'None')
        lines.push(...ready.slice(0, 1).map((one) => `${one.addresses[0]} ${domain}`));
      else
        for (const { addresses, hostname } of ready) if (hostname) lines.push(`${addresses[0]} ${hostname}.${domain}`);
    }
    writeFileSync(this.hostsFile, lines.join('\n').padEnd(HOSTS_BYTES, '\n'), { flag: 'r+' });
  }
}

function attach(name: string, addresses: readonly string[]): void {
  ip(`netns add ${name}`);
  ip(`link add name ${name} up master switch type veth peer name eth0 netns ${name}`);
  for (const address of addresses) ip(`-n ${name} address add ${address}/24 dev eth0`);
  for (const device of ['lo', 'eth0']) ip(`-n ${name} link set ${device} up`);
}

function ip(command: string): void {
  execFileSync('ip', command.split(' '));
}
