/**
 * Empties all disks of a cluster while its clients live. This needs a world of its own, because every other
 * check of the swarm demands that acknowledged data stays.
 */
import { hasCode } from 'decoraft/internal/base';
import {
  HistoryRecorder,
  PLACED_GROUP,
  Randomness,
  SimulatedClient,
  SimulatedCluster,
  type TunedSimulationOptions,
  type Workload,
  World,
} from 'decoraft/internal/testing';
import { call, check } from './feature.js';
import { type Effect, type KeyEvent, Ledger } from './ledger/ledger.js';

/** Each cluster gets so many new clients. They open their sessions at about the same log indexes. */
const NEW_CLIENTS = 3;
const PROGRESS_MS = 60_000;
const FACT = 'clusters-stay-apart';

/** Throws a violation if two clients are confused, or if one never works again. */
export async function checkRefounding(options: TunedSimulationOptions, refoundings: number): Promise<void> {
  if (refoundings === 0) return;
  const { nodes = 3, placed, seed = 1 } = options;
  const randomness = new Randomness(seed);
  const random = randomness.fork('refounding');
  const world = new World(randomness);
  const group = placed ? PLACED_GROUP : 'main';
  const clients: string[] = [];
  /** The clients whose command has succeeded in the current cluster. */
  const served = new Set<string>();

  function startClient(addresses: readonly string[]): void {
    const name = `client-${clients.length + 1}`;
    clients.push(name);
    const history = new HistoryRecorder(() => world.nowMs);
    const workload = createWorkload(() => served.add(name));
    const fixed = { limits: {}, principal: undefined, lastRound: undefined, thinkMs: 200 };
    new SimulatedClient({
      ...fixed,
      world,
      randomness,
      name,
      group,
      history,
      workload,
      addresses: () => addresses,
    }).start();
  }

  async function runCluster(number: number): Promise<void> {
    const cluster = new SimulatedCluster({
      world,
      nodes,
      randomness: new Randomness(seed + number),
      machines: { ledger: () => new Ledger() },
      placement: placed ? { root: group } : undefined,
      membership: false,
      access: undefined,
      limits: {},
      settings: {},
    });
    for (const node of cluster.nodes) world.after(random() * 300, 'start', () => node.start());
    // Most survivors return after the new clients have opened their sessions.
    for (const name of clients)
      world.after(
        random() * 6_000,
        'heal',
        world.network.links.refuse((from) => from === name),
      );
    for (let count = 0; count < NEW_CLIENTS; count++) startClient(cluster.addresses);
    const limitMs = world.nowMs + PROGRESS_MS;
    await world.run(() => cluster.leader !== undefined || world.nowMs > limitMs);
    served.clear();
    await world.run(() => served.size === clients.length || world.nowMs > limitMs);
    const stuck = clients.filter((name) => !served.has(name));
    check(stuck.length === 0, FACT, `cluster ${number} has not served ${stuck.join(', ')}`);
    for (const node of cluster.nodes) node.kill(random() < 0.5 ? 'killed' : 'power-cut');
  }

  const leave = world.enter();
  try {
    for (let number = 0; number <= refoundings; number++) await runCluster(number);
  } finally {
    leave();
  }
}

/** A client writes its name to its own key, so each result and each event shows whose it is. */
function createWorkload(onServed: () => void): Workload {
  let isListening = false;
  return async ({ client, name, round }) => {
    const checkOwn = (value: string | null, what: string): void =>
      check((value ?? name) === name, FACT, `${name} has received ${what} of ${value}`);
    const ledger = call(client, 'ledger');
    try {
      if (!isListening)
        await ledger.listen('onKey', (event) => checkOwn((event as KeyEvent).value, 'an event'), name);
      isListening = true;
      const effect = await ledger.run<Effect | undefined>('put', name, round, name, name);
      checkOwn(effect ? effect.before : 'a subscription', 'the result');
      onServed();
    } catch (thrown) {
      if (!hasCode(thrown, 'ClusterMismatch', 'SessionExpired')) throw thrown;
    }
  };
}
