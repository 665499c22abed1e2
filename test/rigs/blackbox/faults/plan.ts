import type { Random } from 'decoraft/internal/base';

/** Target of a process fault. The leader is determined when the fault starts. */
export type Victim = 'leader' | 'follower' | 'everybody';

/** Process faults. */
export type ProcessFault =
  /** Killed, and restarted with its disk after a while. */
  | { readonly kind: 'kill'; readonly victim: Victim; readonly forMs: number }
  /** Paused, and resumed after a while. */
  | { readonly kind: 'pause'; readonly victim: Victim | 'clients'; readonly forMs: number };

/** Network faults between two parties, or between one and several. */
export type NetworkMode =
  /** Messages in one direction are lost, those in the other arrive. */
  | { readonly kind: 'one-way'; readonly isOutgoing: boolean }
  /** Connections stay open but transfer nothing. */
  | { readonly kind: 'half-open' }
  | { readonly kind: 'delay'; readonly maxMs: number }
  /** Every connection breaks after some bytes, repeatedly. */
  | { readonly kind: 'drop'; readonly afterBytes: number }
  /** Existing connections break once. */
  | { readonly kind: 'cut' }
  /** New connections are refused. */
  | { readonly kind: 'refuse' };

/** `chance` selects one of the nodes that are present when the fault starts. */
export type Between =
  | { readonly kind: 'two nodes'; readonly chance: number }
  | { readonly kind: 'the leader and the others' }
  | { readonly kind: 'a follower and the others'; readonly chance: number }
  | { readonly kind: 'a client and a node'; readonly chance: number }
  | { readonly kind: 'a client and all nodes'; readonly chance: number }
  | { readonly kind: 'all clients and the leader' };

export interface NetworkFault {
  readonly between: Between;
  readonly mode: NetworkMode;
  readonly forMs: number;
  /** Delayed data arrives at the end, or is lost with its connection. */
  readonly end: 'arrives' | 'is lost';
}

/** Long enough for elections, shorter than the timeout of most calls. */
const DOWN_MS = { min: 0, max: 3_000 };
const SHORT_PAUSE_MS = { min: 50, max: 900 };
const LONG_PAUSE_MS = { min: 1_000, max: 6_000 };
const NETWORK_MS = { min: 200, max: 6_000 };
/** Longer than the shortest session timeout of the clients. */
const CUT_OFF_MS = { min: 5_000, max: 10_000 };
/** Probability of such a long disconnection of a client. */
const CUT_OFFS = 0.15;
const MAX_DELAY_MS = 400;
const MAX_BYTES = 20_000;

export function planProcessFault(random: Random): ProcessFault {
  const kind = random();
  if (kind < 0.5) {
    return { kind: 'kill', victim: drawVictim(random), forMs: between(random, DOWN_MS) };
  }
  const forMs = between(random, random() < 0.5 ? SHORT_PAUSE_MS : LONG_PAUSE_MS);
  return { kind: 'pause', victim: random() < 0.15 ? 'clients' : drawVictim(random), forMs };
}

/** @param whose Whether the fault is between nodes, or between clients and nodes. */
export function planNetworkFault(random: Random, whose: 'nodes' | 'clients'): NetworkFault {
  return {
    between: whose === 'nodes' ? drawAmongNodes(random) : drawForClients(random),
    mode: drawMode(random),
    forMs: between(random, whose === 'clients' && random() < CUT_OFFS ? CUT_OFF_MS : NETWORK_MS),
    end: random() < 0.5 ? 'arrives' : 'is lost',
  };
}

function drawVictim(random: Random): Victim {
  const kind = random();
  if (kind < 0.6) return 'leader';
  return kind < 0.92 ? 'follower' : 'everybody';
}

function drawAmongNodes(random: Random): Between {
  const kind = random();
  const chance = random();
  if (kind < 0.45) return { kind: 'two nodes', chance };
  return kind < 0.8 ? { kind: 'the leader and the others' } : { kind: 'a follower and the others', chance };
}

function drawForClients(random: Random): Between {
  const kind = random();
  const chance = random();
  if (kind < 0.5) return { kind: 'a client and a node', chance };
  return kind < 0.85 ? { kind: 'a client and all nodes', chance } : { kind: 'all clients and the leader' };
}

function drawMode(random: Random): NetworkMode {
  const kind = random();
  const part = random();
  if (kind < 0.25) return { kind: 'one-way', isOutgoing: part < 0.5 };
  if (kind < 0.45) return { kind: 'half-open' };
  if (kind < 0.6) return { kind: 'delay', maxMs: part * MAX_DELAY_MS };
  if (kind < 0.75) return { kind: 'drop', afterBytes: Math.floor(part * MAX_BYTES) };
  return kind < 0.9 ? { kind: 'cut' } : { kind: 'refuse' };
}

function between(random: Random, { min, max }: { readonly min: number; readonly max: number }): number {
  return Math.round(min + random() * (max - min));
}
