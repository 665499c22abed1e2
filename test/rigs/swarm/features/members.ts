import { choose, type WorkloadContext } from 'decoraft/internal/testing';
import { Member, type MembershipChange, Observer } from 'decoraft/membership';
import { eventually } from '../clients.js';
import { drawConditions } from '../conditions.js';
import { check, type Feature, type Run, type User } from '../feature.js';
import { withMuteSwitch, worldClock } from '../members/outages.js';
import { Rivals } from '../members/rivals.js';

const TIMEOUT_MS = 2_000;
/** This client holds back its heartbeats at times. The others join and leave groups. */
const SILENT = 'client-2';
/** These faults change the leader, but keep no heartbeat from a leader that is running. */
const HARMLESS_FAULTS = ['kill', 'power-cut', 'transfer', 'pause', 'clock-jump', 'slow-disk', 'snapshot'];

/**
 * Each client is a member, and observes all members. None considers itself online while others see it offline.
 * Most seeds add {@link Rivals}: processes that are cut off, replaced under the same ID, restarted and removed.
 */
export const members: Feature = {
  name: 'members',
  // The simulator has no membership on nodes that place groups.
  excludes: ['drains', 'splits'],
  create(run) {
    const { faults, nodes, stress, tiedClients } = drawConditions(run);
    const hasHarmlessFaults = Object.entries(faults).every(
      ([kind, weight]) => weight === 0 || HARMLESS_FAULTS.includes(kind),
    );
    const isOverloaded = stress || run.has('limits');
    // A client with a single node may still be dialling it in vain long after its restart.
    const hasOtherNodes = nodes > 1 && tiedClients === 0;
    const doHeartbeatsArrive = hasHarmlessFaults && hasOtherNodes && !isOverloaded;
    const shared = { run, doHeartbeatsArrive, members: new Map<string, Member>() };
    const rivals = run.draws.sometimes('rivals', 0.7) > 0 ? new Rivals(run) : undefined;
    return {
      membership: true,
      use: (context) => [new Participant(context, shared), ...(rivals ? [rivals.use(context)] : [])],
      stepped: () => rivals?.check(),
    };
  },
};

interface Shared {
  readonly run: Run;
  /** Whether every heartbeat of this seed can reach the leader, so that only a silent member may go offline. */
  readonly doHeartbeatsArrive: boolean;
  /** The members of all clients, by ID. */
  readonly members: Map<string, Member>;
}

class Participant implements User {
  readonly #context: WorkloadContext;
  readonly #shared: Shared;
  #observer: Observer | undefined;
  #lastVersion: number | undefined;
  #isMuted = false;

  constructor(context: WorkloadContext, shared: Shared) {
    this.#context = context;
    this.#shared = shared;
  }

  async round(): Promise<void> {
    const { name, random, sleep } = this.#context;
    const { member } = await this.#join();
    if (name === SILENT) {
      this.#isMuted = true;
      await sleep(random() * 2 * TIMEOUT_MS);
      this.#isMuted = false;
      await sleep(random() * 2 * TIMEOUT_MS);
    } else {
      const group = choose(random, ['red', 'green', 'blue']);
      await (random() < 0.5 ? member.joinGroup(group) : member.leaveGroup(group));
    }
  }

  /** The silent member goes offline and comes back once more, and each observer receives the last change. */
  async stop(): Promise<void> {
    const { name } = this.#context;
    const { member, observer } = await this.#join();
    for (const isMuted of name === SILENT ? [true, false] : []) {
      this.#isMuted = isMuted;
      const finding = isMuted ? 'stays online without heartbeats' : 'stays offline with heartbeats';
      await eventually(this.#context, () =>
        check(observer.member(name)?.isOnline === !isMuted, 'heartbeats-decide', `${name} ${finding}`),
      );
    }
    const { version } = await member.joinGroup('the end');
    await observer.reached(version);
  }

  async #join(): Promise<{ readonly member: Member; readonly observer: Observer }> {
    const { client, name } = this.#context;
    this.#observer ??= await this.#observe();
    const options = { id: name, address: name, groups: ['all'], timeoutMs: TIMEOUT_MS, clock: worldClock };
    const mutable = withMuteSwitch(client, () => this.#isMuted);
    const member = this.#shared.members.get(name) ?? (await Member.join(mutable, options));
    this.#shared.members.set(name, member);
    return { member, observer: this.#observer };
  }

  async #observe(): Promise<Observer> {
    const { fail, has, note } = this.#shared.run;
    const observer = await Observer.open(this.#context.client);
    // A tiny limit of pending events ends subscriptions. The observer then loads the state, and skips changes.
    if (has('limits')) observer.onReset(() => (this.#lastVersion = undefined));
    observer.onChange((change) => {
      try {
        this.#checkChange(change);
        note();
      } catch (thrown) {
        fail(thrown);
      }
    });
    return observer;
  }

  #checkChange(change: MembershipChange): void {
    const { version } = change;
    const expected = (this.#lastVersion ?? version - 1) + 1;
    check(version === expected, 'gapless-events', `an observer received version ${version}, not ${expected}`);
    this.#lastVersion = version;
    if (change.kind !== 'member-offline') return;
    const { id, incarnation } = change.member;
    const member = this.#shared.members.get(id);
    if (member?.incarnation !== incarnation || member.end !== undefined) return;
    const finding = `${id} was taken offline at version ${version}`;
    const mayGoOffline = id === SILENT || !this.#shared.doHeartbeatsArrive;
    check(mayGoOffline, 'heartbeats-decide', `${finding}, although it sent heartbeats`);
    const isBack = member.onlineVersion > version;
    check(isBack || !member.lease.isValid, 'leases-end-first', `${finding}, and considers itself online`);
  }
}
