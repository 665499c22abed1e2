import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { choose, type WorkloadContext } from 'decoraft/internal/testing';
import { Member, MEMBER_REGISTRY_NAME, MemberRegistryClient, Observer } from 'decoraft/membership';
import { eventually, excuse } from '../clients.js';
import { check, type Run, type User } from '../feature.js';
import { withDelayedEvents, withMuteSwitch, worldClock } from './outages.js';

const GROUP = 'rivals';
/** Short, so that a run of a few seconds has several successions. */
const TIMEOUT_MS = 600;
/** An older process of a client is killed above this number. */
const MAX_PROCESSES = 3;
const STEPS = ['replace', 'replace', 'cut off', 'cut off', 'restart', 'remove', 'delete group'] as const;

/** A process with a member and an observer. */
class Worker {
  member: Member | undefined;
  #observer: Observer | undefined;
  #mutedUntilMs = 0;
  #delayedUntilMs = 0;
  #isStopping = false;
  readonly #process: { kill(): void };

  /** @param id `undefined` for a generated one. */
  constructor(context: WorkloadContext, id: string | undefined, onChange: () => void) {
    this.#process = context.spawn((client) =>
      excuse(() => this.#run(client, id, onChange)).catch(excuseRefusal),
    );
  }

  get leads(): boolean {
    const { member } = this;
    return member?.lease.isValid === true && this.#observer?.groupLeader(GROUP)?.id === member.id;
  }

  /** Its heartbeats fail for a while, and its events arrive even later. */
  cutOff(durationMs: number): void {
    this.#mutedUntilMs = performance.now() + durationMs;
    this.#delayedUntilMs = this.#mutedUntilMs + TIMEOUT_MS;
  }

  /** Makes the process close its connection. */
  stop(): void {
    this.#isStopping = true;
  }

  kill(): void {
    this.#process.kill();
  }

  async #run(client: Cluster, id: string | undefined, onChange: () => void): Promise<void> {
    const delayed = withDelayedEvents(client, () => performance.now() < this.#delayedUntilMs);
    const muted = withMuteSwitch(client, () => performance.now() < this.#mutedUntilMs);
    this.#observer = await Observer.open(delayed);
    this.#observer.onChange(onChange);
    this.#observer.onReset(onChange);
    const options = { address: 'here', groups: [GROUP], timeoutMs: TIMEOUT_MS, clock: worldClock };
    const member = await Member.join(muted, { ...options, ...(id !== undefined && { id }) });
    this.member = member.on('online', onChange).on('ended', onChange);
    onChange();
    while (member.end === undefined && !this.#isStopping) {
      await new Promise((resolve) => setTimeout(resolve, TIMEOUT_MS / 4));
      if (this.leads && Math.random() < 0.15) await excuse(() => member.leaveGroup(GROUP));
      else if (!this.#observer.member(member.id)?.groups.includes(GROUP))
        await excuse(() => member.joinGroup(GROUP));
    }
    if (this.#isStopping) await client.close();
  }
}

/** A process that was replaced, also while it joined, receives these errors. */
function excuseRefusal(thrown: unknown): void {
  if (!hasCode(thrown, 'AlreadyExists') && !hasCode(thrown, 'CommandRejected')) throw thrown;
}

/** The processes of all clients. They compete for one group, and those of one client for one ID. */
export class Rivals {
  readonly #run: Run;
  readonly #workers = new Set<Worker>();

  constructor(run: Run) {
    this.#run = run;
  }

  /** Checks the present moment. */
  check(): void {
    const holders = [...this.#workers].filter(({ member }) => member?.lease.isValid);
    const ids = holders.map(({ member }) => member!.id);
    check(
      new Set(ids).size === ids.length,
      'one-lease-per-id',
      `valid leases have the IDs ${ids.join(', ')}`,
    );
    const leaders = holders.filter(({ leads }) => leads).map(({ member }) => member!.id);
    check(leaders.length <= 1, 'one-group-leader', `${leaders.join(' and ')} lead the group at once`);
  }

  /** Returns the orchestrator of one client's processes. */
  use(context: WorkloadContext): User {
    const { client, name, random, sleep } = context;
    const registry = new MemberRegistryClient(client, MEMBER_REGISTRY_NAME);
    const own: Worker[] = [];
    const id = name === 'client-3' ? undefined : `rival of ${name}`;
    const kill = (worker: Worker): void => {
      worker.kill();
      this.#workers.delete(worker);
    };
    const start = (): void => {
      const worker = new Worker(context, id, () => this.#checkChange());
      this.#workers.add(worker);
      if (own.push(worker) > MAX_PROCESSES) kill(own.shift()!);
    };
    const round = async (): Promise<void> => {
      const newest = own.at(-1);
      const step = newest?.member?.lease.isValid ? choose(random, STEPS) : undefined;
      if (step) this.#run.count(step, `${name} ${performance.now()}`);
      if (step === 'restart') newest!.stop();
      else if (step) newest!.cutOff(random() * 3 * TIMEOUT_MS);
      if (step === 'remove') await registry.leave(newest!.member!.id);
      if (step === 'delete group') await registry.deleteGroup(GROUP);
      const isMissing = !newest?.member || newest.member.end !== undefined;
      if (isMissing || step === 'replace' || step === 'restart') start();
      await sleep(random() * 3 * TIMEOUT_MS);
    };
    const stop = async (): Promise<void> => {
      const isSettled = ({ member }: Worker): boolean =>
        !member || member.end !== undefined || member.lease.isValid;
      await eventually(context, () =>
        check(own.every(isSettled), 'members-return', `a process of ${name} has neither a lease nor an end`),
      ).finally(() => own.forEach(kill));
    };
    return { round, stop };
  }

  #checkChange(): void {
    try {
      this.check();
      this.#run.note();
    } catch (thrown) {
      this.#run.fail(thrown);
    }
  }
}
