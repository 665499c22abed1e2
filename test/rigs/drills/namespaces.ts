/**
 * Linux namespaces in place of servers. The drill has its own network and mounts, so this computer is not changed.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** The hosts file keeps its size, so that a resolver never reads a truncated one. */
const HOSTS_BYTES = 4_000;

const shell = (script: string): void => void execFileSync('sh', ['-ec', script]);

/** A bridge, and a hosts file in place of DNS. */
export class Network {
  readonly #hostsFile: string;
  readonly #hosts = new Map<string, string>();
  #created = 0;

  constructor(directory: string) {
    if (process.pid !== 1) throw new Error('the drill needs its own namespaces; start it with npm run drill');
    this.#hostsFile = join(directory, 'hosts');
    writeFileSync(this.#hostsFile, '');
    this.#publish();
    shell(`mount --bind ${this.#hostsFile} /etc/hosts; mount -t tmpfs none /run; ip link set lo up
      ip link add hub address 02:00:00:00:00:01 type bridge; ip addr add 10.0.255.1/16 dev hub; ip link set hub up`);
  }

  /** @returns The name of the new network namespace. */
  attach(address: string, names: readonly string[]): string {
    const name = `host${++this.#created}`;
    const mac = address.split('.').map((part) => Number(part).toString(16).padStart(2, '0'));
    shell(`ip netns add ${name}
      ip link add ${name} type veth peer name eth0 address 02:00:${mac.join(':')} netns ${name}
      ip link set ${name} master hub up
      ip -n ${name} addr add ${address}/16 dev eth0; ip -n ${name} link set eth0 up; ip -n ${name} link set lo up`);
    this.#hosts.set(name, `${address} ${names.join(' ')}`);
    this.#publish();
    return name;
  }

  /** Packets to the address vanish afterwards. */
  detach(name: string): void {
    if (!this.#hosts.delete(name)) return;
    this.#publish();
    shell(`ip link del ${name}; ip netns del ${name}`);
  }

  #publish(): void {
    const text = ['127.0.0.1 localhost', ...this.#hosts.values()].join('\n');
    writeFileSync(this.#hostsFile, text.padEnd(HOSTS_BYTES, '\n'), { flag: 'r+' });
  }
}

/** The configuration of one host. */
export interface Instance {
  readonly hostName: string;
  /** DNS names that lead to it while it exists. The first one is its own. */
  readonly names: readonly string[];
  readonly command: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  /** The only path that survives a restart. */
  readonly volumePath: string;
}

export interface HostOptions {
  readonly network: Network;
  readonly instance: Instance;
  readonly ip: string;
  /** Directory of the build. */
  readonly build: string;
  readonly volume: string;
}

/** Returns the data directory of an instance on this computer. */
export function getDataDirectory({ variables, volumePath }: Instance, volume: string): string {
  const path = variables['DECORAFT_DATA'] ?? '';
  if (!path.startsWith(`${volumePath}/`)) throw new Error(`the data directory ${path} is not on the volume`);
  return path.replace(volumePath, volume);
}

/** A process with ID 1, its own host name and its own network. */
export class Host {
  readonly options: HostOptions;
  readonly exitCode: Promise<unknown>;
  output = '';
  readonly #process: ChildProcess;
  readonly #namespace: string;

  constructor(options: HostOptions) {
    const { build, instance, ip, network, volume } = options;
    this.options = options;
    this.#namespace = network.attach(ip, instance.names);
    const isolate = ['netns', 'exec', this.#namespace, 'unshare', '--uts', '--pid', '--fork', '--mount-proc'];
    const run = ['sh', '-c', 'hostname "$0" && exec "$@"', instance.hostName, ...instance.command];
    const { PATH, RESOLV_MULTI } = process.env;
    const env = {
      PATH,
      RESOLV_MULTI,
      ...instance.variables,
      DECORAFT_DATA: getDataDirectory(instance, volume),
    };
    this.#process = spawn('ip', [...isolate, ...run], { cwd: build, env, detached: true });
    this.exitCode = once(this.#process, 'close').then(([code]: unknown[]) => code);
    for (const stream of [this.#process.stdout, this.#process.stderr]) {
      stream?.on('data', (chunk: Buffer) => {
        this.output += chunk.toString();
        appendFileSync(`${volume}.log`, chunk);
      });
    }
  }

  get isLeader(): boolean {
    return this.output.match(/is now \w+/g)?.at(-1) === 'is now leader';
  }

  /** Returns the body; `undefined` unless the status is 200. */
  async get(path: string): Promise<string | undefined> {
    try {
      const response = await fetch(`http://${this.options.ip}:2100${path}`, {
        signal: AbortSignal.timeout(2_000),
      });
      const text = await response.text();
      return response.ok ? text : undefined;
    } catch {
      return undefined;
    }
  }

  /** SIGKILL stands for a power failure, which closes no connection. @returns Milliseconds until the exit. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<number> {
    const { instance, network } = this.options;
    if (signal === 'SIGKILL') network.detach(this.#namespace);
    const startMs = performance.now();
    if (this.#process.exitCode === null) process.kill(-this.#process.pid!, signal);
    const code = await this.exitCode;
    const durationMs = performance.now() - startMs;
    network.detach(this.#namespace);
    if (signal === 'SIGTERM' && code !== 0)
      throw new Error(`${instance.hostName} exited with ${String(code)}`);
    return durationMs;
  }
}
