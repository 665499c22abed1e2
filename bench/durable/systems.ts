/** Installs and starts each system: with default settings, on loopback, and without telemetry. */
import { type ChildProcess, execFileSync, spawnSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { freePeers } from '../../test/support/node-process.js';
import { findLeader, NODE_FLAGS, TYPESCRIPT_FLAGS } from '../support/processes.js';
import type { Command, Rig } from './rig.js';

export interface System {
  readonly name: string;
  /** Installs the system if necessary, and returns its version. */
  readonly install?: () => string;
  /** Resolves when the system accepts writes. */
  start(rig: Rig): Promise<{ client: Command; failOverClient?: Command; leader?: ChildProcess }>;
}

const NODE = process.execPath;
const TSX = [NODE, ...TYPESCRIPT_FLAGS] as const;
export const CLIENT = [...TSX, 'client.ts'] as const;
export const ETCD = join(import.meta.dirname, '.tools/etcd');
export const ETCD_CLIENT = `${ETCD}-client`;
const COUNTERS = 100;
const require = createRequire(import.meta.url);

export const decoraft: System = {
  name: 'Decoraft',
  async start(rig) {
    const peers = await freePeers();
    const addresses = Object.values(peers);
    const nodes = Object.keys(peers).map((id) => startDecoraft(rig, 'commands', id, peers));
    for (const address of addresses) await rig.request(`http://${address}/readyz`);
    const leader = nodes[addresses.indexOf(await findLeader(addresses))]!;
    return { client: [...CLIENT, 'decoraft', ...addresses], leader };
  },
};

export const skeleton: System = {
  name: 'Skeleton',
  async start(rig) {
    const peers = await freePeers();
    const startNode = async (id: string, ...followers: string[]): Promise<string> => {
      rig.start([...TSX, 'skeleton.ts', join(rig.directory, id), peers[id]!, ...followers]);
      await rig.request(`http://${peers[id]}`);
      return peers[id]!;
    };
    const followers = await Promise.all([startNode('b'), startNode('c')]);
    return { client: [...CLIENT, 'skeleton', await startNode('a', ...followers)] };
  },
};

export const etcd: System = {
  name: 'etcd',
  install() {
    if (spawnSync('go', ['version']).error) throw new Error('building it needs `go` on the PATH');
    run('go', 'build', '-C', 'etcd', '-o', ETCD, 'go.etcd.io/etcd/server/v3');
    run('go', 'build', '-C', 'etcd', '-o', ETCD_CLIENT);
    return readVersion(ETCD);
  },
  async start(rig) {
    const peers = Object.entries(await freePeers());
    const urls = Object.values(await freePeers()).map((address) => `http://${address}`);
    const nodes = peers.map(([id, address], at) =>
      rig.start([ETCD], {
        ETCD_NAME: id,
        ETCD_DATA_DIR: join(rig.directory, id),
        ETCD_LOG_LEVEL: 'error',
        ETCD_LISTEN_CLIENT_URLS: urls[at]!,
        ETCD_ADVERTISE_CLIENT_URLS: urls[at]!,
        ETCD_LISTEN_PEER_URLS: `http://${address}`,
        ETCD_INITIAL_ADVERTISE_PEER_URLS: `http://${address}`,
        ETCD_INITIAL_CLUSTER: peers.map((peer) => peer.join('=http://')).join(),
      }),
    );
    for (const url of urls) await rig.request(`${url}/health`);
    const metrics = await Promise.all(urls.map((url) => rig.request(`${url}/metrics`)));
    const at = metrics.findIndex((text) => text.includes('\netcd_server_is_leader 1'));
    return {
      client: [ETCD_CLIENT, urls[at]!],
      // Without retries, a write that a follower has forwarded to the old leader waits until it times out.
      failOverClient: [ETCD_CLIENT, '-retry=50ms', urls.at(at - 1)!],
      leader: nodes[at]!,
    };
  },
};

export const decoraftEntities: System = {
  name: 'Decoraft',
  async start(rig) {
    const peers = await freePeers(['a']);
    startDecoraft(rig, 'entities', 'a', peers);
    return createCounters(rig, `http://${peers['a']}/api`);
  },
};

const findRestate = (): string =>
  require.resolve(`@restatedev/restate-server-${process.platform}-${process.arch}/bin/restate-server`);

export const restate: System = {
  name: 'Restate',
  install() {
    if (!canIsolate())
      throw new Error('it contacts GitHub at each start; blocking that needs `unshare -rn` and `ip`');
    return installFromNpm(findRestate);
  },
  start: async (rig) => createCounters(rig, await startRestate(rig)),
};

/** Returns the URL of its ingress. */
async function startRestate(rig: Rig): Promise<string> {
  const { admin, handler, ingress, node } = await freePeers(['admin', 'handler', 'ingress', 'node']);
  rig.start([NODE, 'restate.mjs', handler!], { RESTATE_LOGGING: 'ERROR' });
  rig.start([findRestate()], {
    RESTATE_BASE_DIR: rig.directory,
    RESTATE_DISABLE_TELEMETRY: 'true',
    RESTATE_LOG_FILTER: 'error',
    RESTATE_LISTEN_MODE: 'tcp',
    RESTATE_BIND_ADDRESS: node!,
    RESTATE_ADVERTISED_ADDRESS: `http://${node}`,
    RESTATE_ADMIN__BIND_ADDRESS: admin!,
    RESTATE_INGRESS__BIND_ADDRESS: ingress!,
  });
  await rig.request(`http://${admin}/deployments`, { uri: `http://${handler}` });
  return `http://${ingress}`;
}

export const restateWorkflows: System = {
  ...restate,
  start: async (rig) => prepareBookings(rig, await startRestate(rig)),
};

export const decoraftWorkflows: System = {
  name: 'Decoraft',
  async start(rig) {
    const peers = await freePeers(['a']);
    startDecoraft(rig, 'workflows', 'a', peers);
    return prepareBookings(rig, `http://${peers['a']}/api`);
  },
};

async function prepareBookings(rig: Rig, base: string): Promise<{ client: Command }> {
  await rig.request(`${base}/booking/first/run`, { amount: 1 });
  return { client: [...CLIENT, 'http', `${base}/booking/run-ORDINAL/run`] };
}

const findWorkerd = (): string => (require('workerd') as { default: string }).default;

export const workerd: System = {
  name: 'workerd',
  install: () => installFromNpm(findWorkerd),
  async start(rig) {
    const { http } = await freePeers(['http']);
    const flags = [`--socket-addr=http=${http}`, `--directory-path=disk=${rig.directory}`];
    rig.start([findWorkerd(), 'serve', 'workerd.capnp', ...flags]);
    return createCounters(rig, `http://${http}`);
  },
};

/** Wraps a command so that it runs in a network of its own, which has only loopback. */
export function isolate(...command: string[]): Command {
  return [
    'unshare',
    '--map-root-user',
    '--net',
    'sh',
    '-c',
    'ip link set lo up && exec "$@"',
    'sh',
    ...command,
  ];
}

export function canIsolate(): boolean {
  const [program, ...args] = isolate('true');
  return spawnSync(program, args).status === 0;
}

function startDecoraft(rig: Rig, section: string, id: string, peers: object): ChildProcess {
  const options = { id, peers, dataDir: join(rig.directory, id) };
  const node: Command = section === 'workflows' ? [...TSX] : [NODE];
  return rig.start([...node, ...NODE_FLAGS, 'decoraft.mjs', section, JSON.stringify(options)]);
}

/** Creates all counters in advance: workerd needs a new database for each. */
async function createCounters(rig: Rig, base: string): Promise<{ client: Command }> {
  const urls = Array.from({ length: COUNTERS }, (_, at) => `${base}/counter/key-${at}/add`);
  for (const url of urls) await rig.request(url, { amount: 1 });
  return { client: [...CLIENT, 'http', ...urls] };
}

export function installFromNpm(findProgram: () => string, folder = '.'): string {
  run(
    'npm',
    'install',
    `--prefix=${folder}`,
    '--ignore-scripts',
    '--no-package-lock',
    '--no-audit',
    '--loglevel=error',
  );
  return readVersion(findProgram());
}

function readVersion(program: string): string {
  return /\d[\d.-]+/.exec(run(program, '--version'))![0];
}

export function run(...[program, ...args]: Command): string {
  console.log('$', program, ...args);
  return execFileSync(program, args, { cwd: import.meta.dirname, encoding: 'utf8' });
}
