import { setTimeout as pause } from 'node:timers/promises';
import { unreachable } from 'decoraft/internal/base';
import { type NodeProcess, until } from '../../../support/node-process.js';
import type { FaultLog } from './fault-log.js';
import type { ProcessFault, Victim } from './plan.js';

/** Timeout for a busy computer. */
const STARTING_LIMIT_MS = 180_000;

export interface Processes {
  readonly nodes: readonly NodeProcess[];
  /** Client processes, which can be paused and resumed. */
  readonly clients: readonly { readonly name: string; signal(signal: 'SIGSTOP' | 'SIGCONT'): void }[];
  /** The current leader, if known. */
  leader(): string;
}

/** Injects process faults, one at a time. */
export class ProcessFaultInjector {
  readonly #processes: Processes;
  readonly #faultLog: FaultLog;

  constructor(processes: Processes, faultLog: FaultLog) {
    this.#processes = processes;
    this.#faultLog = faultLog;
  }

  /** Runs one fault from start to end. */
  async perform(fault: ProcessFault): Promise<void> {
    if (fault.kind === 'kill') return this.#kill(this.#getNodes(fault.victim), fault);
    if (fault.victim !== 'clients') return this.#pause(this.#getNodes(fault.victim), fault);
    return this.#pause(this.#processes.clients.slice(0, 1), fault);
  }

  async #kill(victims: readonly NodeProcess[], { forMs, kind, victim }: ProcessFault): Promise<void> {
    const ids = victims.map(({ id }) => id).join(' ');
    this.#faultLog.note(`kill ${ids} for ${forMs} ms`, `${kind} ${victim}`);
    await Promise.all(victims.map((node) => node.kill()));
    await pause(forMs);
    const starts = victims.map(countStarts);
    for (const node of victims) node.start();
    const haveStarted = (): boolean => victims.every((node, at) => countStarts(node) > (starts[at] ?? 0));
    await until(`${ids} have started`, haveStarted, STARTING_LIMIT_MS);
    this.#faultLog.note(`started ${ids}`);
  }

  async #pause(
    victims: readonly { signal(signal: 'SIGSTOP' | 'SIGCONT'): void }[],
    { forMs, kind, victim }: ProcessFault,
  ): Promise<void> {
    const leader = this.#processes.leader();
    const description = `${kind} ${victim} (${leader} leads) for ${forMs} ms`;
    this.#faultLog.note(description, `${kind} ${victim}`);
    for (const process of victims) process.signal('SIGSTOP');
    await pause(forMs);
    for (const process of victims) process.signal('SIGCONT');
    this.#faultLog.note(`ended: ${description}`);
  }

  #getNodes(victim: Victim): readonly NodeProcess[] {
    const { nodes } = this.#processes;
    const leader = this.#processes.leader();
    switch (victim) {
      case 'leader':
        return nodes.filter(({ id }) => id === leader);
      case 'follower':
        return nodes.filter(({ id }) => id !== leader).slice(0, 1);
      case 'everybody':
        return nodes;
      default:
        return unreachable(victim);
    }
  }
}

function countStarts({ output }: NodeProcess): number {
  return output.split('STARTED ').length - 1;
}
