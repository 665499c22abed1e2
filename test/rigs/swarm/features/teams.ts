import { authMachines, Logouts } from '@decoraft/better-auth/server';
import { LOGIN_TOKEN_PREFIX } from 'decoraft/generated/server';
import type { Cluster } from 'decoraft/client';
import { hasCode, type Principal } from 'decoraft/internal/base';
import { choose, isExpected, type Stage, type WorkloadContext } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { waitForCopies } from '../../../../packages/better-auth/dist/adapter/copies.js';
import type { Clock } from '../../../../packages/better-auth/dist/clock.js';
import type { TeamMember } from '../../../../packages/better-auth/dist/store/auth-member.machine.js';
import { AuthStoreClient } from '../../../../packages/better-auth/dist/store/generated/auth-store.client.js';
import type { Change, Model } from '../../../../packages/better-auth/dist/store/records.js';
import { BoardClient } from '../../../login/generated/board.client.js';
import { Board } from '../../../login/generated/operations.js';
import { eventually, excuse } from '../clients.js';
import { call, check, type Feature, type Part, type Run, type User } from '../feature.js';
import { Outage, PERIOD_MS } from '../teams/outage.js';
import { includes, type Role, ROLES, Seat } from '../teams/seat.js';
import { keepResuming } from './pauses.js';

const PROMISED_MS = 10_000;
/** A node measures the ten seconds with its own clock, which the fault `clock-drift` slows down to this rate. */
const SLOWEST_RATE = 0.8;
/** Their slots alternate between the halves of a split, and cover all quarters. */
const TEAMS = ['t0', 't2', 't1', 't4'];
/** Each user has one team, because a refusal for another team would hide a missing one. */
const USERS_PER_CLIENT = 3;
const USER_PREFIX = 'teammate';
const CALL_EVERY_MS = 250;
const BACKEND: Principal = { id: 'backend', roles: ['decoraft:admin'] };
const MEMBER: Model = { name: 'member', unique: [['organizationId', 'userId']], references: [] };

/** The simulator replaces both functions with those of the running process. */
const clock: Clock = {
  monotonicMs: () => performance.now(),
  sleep: (durationMs) => new Promise((resolve) => setTimeout(resolve, durationMs)),
};

interface Shared extends Run {
  readonly outage: Outage;
  readonly getNowMs: () => number;
}

/**
 * Backends add, remove, promote and demote the members of teams, who keep calling the boards of their teams. A
 * confirmed change holds at once, and any other loss of a role after ten seconds. In the end, the copies are right.
 */
export const teams: Feature = {
  name: 'teams',
  needs: ['entities'],
  create(run) {
    const outage = new Outage(run);
    const limitMs = run.draws.get('clock-drift') > 0 ? PROMISED_MS / SLOWEST_RATE : PROMISED_MS;
    const seats: Seat[] = [];
    let world: Stage['world'] | undefined;
    const shared: Shared = { ...run, outage, getNowMs: () => world!.nowMs };
    return {
      machines: { ...authMachines, boards: () => entities(Board) },
      security: { principals: [BACKEND] },
      periodMs: PERIOD_MS,
      createIsRevoked: (connect) => followLogouts(connect, run),
      use(context) {
        const own = Array.from({ length: USERS_PER_CLIENT }, (_, at) => {
          const number = seats.length + at;
          return new Seat(TEAMS[number % TEAMS.length]!, `${USER_PREFIX}${number}`, limitMs);
        });
        seats.push(...own);
        return manage(own, context, shared);
      },
      operate(stage) {
        ({ world } = stage);
        outage.operate(stage);
      },
      finish: (stage) => outage.end(stage),
      async audit(client, stage) {
        // A backup may be of the outage.
        if (outage.kind === 'pause') keepResuming(stage);
        await auditCopies(client, seats);
      },
    };
  },
};

/** Does what the program of each node does in the starter. */
function followLogouts(
  connect: (principal: Principal) => Promise<Cluster>,
  { fail }: Run,
): ReturnType<NonNullable<Part['createIsRevoked']>> {
  const logouts = new Logouts(clock);
  async function follow(): Promise<void> {
    await clock.sleep(CALL_EVERY_MS);
    const cluster = await connect(BACKEND).catch((thrown: unknown) => {
      if (!isExpected(thrown)) throw thrown;
    });
    return cluster ? logouts.follow(cluster) : follow();
  }
  follow().catch(fail);
  // Simulated tokens are not signed, so they lack the ID that `createLoginToken` gives them.
  const toToken = ({ id }: Principal) => ({ id: LOGIN_TOKEN_PREFIX + id, issuedAtMs: 0 });
  return (principal) =>
    logouts.isRevoked(principal, principal.id.startsWith(USER_PREFIX) ? toToken(principal) : undefined);
}

/** One backend, and a process for each of its users. */
function manage(seats: readonly Seat[], context: WorkloadContext, shared: Shared): User {
  const { client, random, spawn } = context;
  const { count, fail, getNowMs, note, outage } = shared;
  const store = new AuthStoreClient(client, 'authStore');
  const busy = new Set<Seat>();
  const visiting = new Set(seats);
  const pages = seats.map((seat) =>
    spawn(
      async (page) => {
        while (visiting.has(seat)) {
          await excuse(() => visit(page, seat, shared));
          await clock.sleep(CALL_EVERY_MS);
        }
        await page.close();
      },
      { token: JSON.stringify({ id: seat.user, roles: [] }) },
    ),
  );

  /** Some changes overtake the confirmation of the previous one. A loss of rights stays until it is confirmed. */
  async function change(seat: Seat): Promise<void> {
    const before = seat.latest;
    await write(seat);
    while (random() < 0.3) {
      confirm(seat).catch(fail);
      await write(seat);
    }
    if (includes(seat.latest.role, before.role)) await confirm(seat);
    else while (!(await confirm(seat))) await clock.sleep(CALL_EVERY_MS);
  }

  async function write(seat: Seat): Promise<void> {
    const before = seat.latest;
    const others = ROLES.filter((role) => role !== before.role);
    // Only a removal has the same result whether or not a failed write has taken effect.
    const next = seat.begin(before.committedMs === Infinity ? 'none' : choose(random, others));
    await store.write([{ model: MEMBER, id: seat.user, change: toChange(seat, before.role, next.role) }]);
    next.committedMs = getNowMs();
    note();
  }

  /** Passes each change as an update, because `waitForCopies` does not report an unconfirmed creation. */
  async function confirm(seat: Seat): Promise<boolean> {
    const { key, latest, team, user } = seat;
    const subject = `${key} ${latest.committedMs}`;
    try {
      await waitForCopies(store, [{ kind: 'update', fields: { organizationId: team, userId: user } }], clock);
    } catch (thrown) {
      if ((thrown as { status?: string }).status !== 'SERVICE_UNAVAILABLE') throw thrown;
      count('unconfirmed', subject);
      return false;
    }
    latest.confirmedMs = getNowMs();
    count('confirmed', subject);
    return true;
  }

  /** Counts the changes that only `Logouts` enforces: the user keeps calling, and her part would allow it. */
  async function countOverdue(seat: Seat): Promise<void> {
    const { key, latest, triedMs } = seat;
    if (seat.isOverdue(latest, triedMs) && !includes(latest.role, await readCopy(client, key)))
      count(`overdue-in-${outage.kind ?? 'faults'}`, `${key} ${latest.committedMs}`);
  }

  return {
    // A change may wait for the whole outage, and must not hold up those of the other seats.
    async round() {
      const seat = choose(random, seats);
      if (busy.has(seat)) return countOverdue(seat);
      busy.add(seat);
      void excuse(() => change(seat))
        .catch(fail)
        .finally(() => busy.delete(seat));
    },
    async stop() {
      await eventually(context, () => check(busy.size === 0, 'changes-end', 'a change stays unconfirmed'));
      const sinceMs = getNowMs();
      await eventually(context, () => {
        const refused = seats.find(({ answeredMs }) => answeredMs < sinceMs);
        check(!refused, 'refusals-end', `the nodes do not serve ${refused?.key}`);
      });
      visiting.clear();
    },
    async leave() {
      for (const page of pages) page.kill();
    },
  };
}

function toChange({ team, user }: Seat, before: Role, role: Role): Change {
  if (role === 'none') return { kind: 'delete', where: [] };
  if (before !== 'none') return { kind: 'update', where: [], set: { role }, increment: {} };
  return { kind: 'create', set: { id: user, organizationId: team, userId: user, role } };
}

/** Makes one call. Its query is linearizable, because any other may show the state from before a removal. */
async function visit(page: Cluster, seat: Seat, { count, getNowMs }: Shared): Promise<void> {
  const method = choose(Math.random, ['post', 'members', 'clear'] as const);
  const needed = method === 'clear' ? 'owner' : 'member';
  const board = BoardClient.entities(page, 'boards').get(seat.team).with({ timeoutMs: 1_000 });
  const startMs = getNowMs();
  seat.triedMs = startMs;
  try {
    await board[method]();
    seat.checkAllowed(needed, startMs);
    count('allowed', `${seat.key} ${startMs}`);
  } catch (thrown) {
    if (!hasCode(thrown, 'PermissionDenied')) throw thrown;
    seat.checkDenied(needed, startMs);
    count('denied', `${seat.key} ${startMs}`);
  }
  seat.answeredMs = startMs;
}

async function readCopy(client: Cluster, key: string): Promise<Role> {
  const copy = await call(client, 'authMembers', key).read<TeamMember | undefined>('read');
  return (copy?.roles.join() ?? 'none') as Role;
}

async function auditCopies(client: Cluster, seats: readonly Seat[]): Promise<void> {
  const store = new AuthStoreClient(client, 'authStore');
  check(await store.areCopied(seats.map(({ key }) => key)), 'changes-end', 'a change is still pending');
  const { records } = await store.find({ model: MEMBER.name, where: [] }, undefined);
  for (const { key, user } of seats) {
    const role = String(records.find(({ id }) => id === user)?.['role'] ?? 'none');
    const copied = await readCopy(client, key);
    check(copied === role, 'copies-match-records', `${key} has the role ${role}, but her copy has ${copied}`);
  }
}
