import type { Cluster } from 'decoraft/client';
import { type Clock, DecoraftError } from 'decoraft/internal/base';
import type { ServiceCaller } from 'decoraft/internal/client';
import { Eraser } from 'decoraft/internal/features/erasure';
import { GROUP_METADATA } from 'decoraft/internal/protocol';
import { choose, type Stage, type WorkloadContext } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { Bill, Claim, Club, Patron } from '../../../features/erasure/generated/operations.js';
import { excuse } from '../clients.js';
import { call, check, type Feature, listReplicas } from '../feature.js';

const LIFE_MS = 500;
const STEP_TIMEOUT_MS = 2_000;
const POLL_MS = 4;
const MAX_USERS = 8;

/**
 * A user starts the clock of a club, which bills a friend, and makes the club send that friend a gift. Then the
 * user is exported and erased. The export has nothing of the friend, who keeps all runs, entities and coins.
 */
export const owners: Feature = {
  name: 'owners',
  needs: ['quotas'],
  // With a short history, an erasure soon drops the replies that the books of other features need.
  excludes: ['history'],
  create({ note }) {
    const users: string[] = [];
    let current: Stage | undefined;

    async function erase(context: WorkloadContext, stage: Stage, user: string): Promise<void> {
      const eraser = openEraser(context, stage, user);
      for await (const item of eraser.export({ revealsSecrets: true })) {
        const text = JSON.stringify(item);
        check(!text.includes('friend'), 'exports-spare-others', `the export of ${user} has ${text}`);
      }
      const report = await eraser.erase();
      const foreign = report.entities.find(({ key }) => key !== user);
      check(!foreign, 'erasures-spare-others', `${user} was erased with ${JSON.stringify(foreign)}`);
      if (report.entities.length > 0 && report.shared.length > 0) note();
    }

    return {
      machines: {
        clubs: () => entities(Club),
        bills: () => entities(Bill),
        patrons: () => entities(Patron),
        claims: () => entities(Claim),
      },
      operate: (stage) => void (current = stage),
      use: (context) => ({
        async round() {
          const { client, random, sleep, spawn } = context;
          if (!current || users.length === MAX_USERS) return;
          const user = `leaver${users.length}`;
          users.push(user);
          await call(client, 'clubs', `of-${user}`).run('join', 'friend', 'card-of-friend');
          const delayMs = choose(random, [10, 400]);
          const options = { token: JSON.stringify({ id: user, roles: [] }), sessionTimeoutMs: 5_000 };
          const visitor = spawn((own) => visit(own, user, delayMs), options);
          await sleep(LIFE_MS);
          visitor.kill();
          await erase(context, current, user);
        },
      }),
      async audit(client) {
        for (const user of users) await auditFriend(client, user);
      },
    };
  },
};

async function visit(client: Cluster, user: string, delayMs: number): Promise<void> {
  const club = call(client, 'clubs', `of-${user}`);
  const commands = [
    call(client, 'patrons', user).run('order', user, 'own-card'),
    club.run('open', 2, delayMs, 'timer'),
    club.run('give', `friend-of-${user}`),
    club.run('copyTo', `branch-of-${user}`),
  ];
  await Promise.all(commands.map((command) => excuse(() => command)));
}

async function auditFriend(client: Cluster, user: string): Promise<void> {
  const { actors, gifts } = await call(client, 'clubs', `of-${user}`).read<ReturnType<Club['read']>>('read');
  const coins = await call(client, 'patrons', `friend-of-${user}`).read('count');
  check(coins === gifts, 'erasures-spare-others', `the friend of ${user} has ${coins} of ${gifts} coins`);
  check(actors.length !== 1, 'erasures-spare-others', `the clock that ${user} has started has stopped`);
  for (const at of actors.keys()) {
    const id = `of-${user}-friend-${at + 1}`;
    const status = await call(client, 'bills', id).read<unknown>('status');
    check(status !== undefined, 'erasures-spare-others', `the run ${id} is gone`);
  }
}

/** Like `ClusterAdmin`, in the process of a simulated client. */
function openEraser(context: WorkloadContext, stage: Stage, principal: string): Eraser {
  const clock: Clock = {
    now: () => Date.now(),
    monotonicMs: () => performance.now(),
    after(delayMs, callback) {
      const timer = setTimeout(callback, delayMs);
      return { cancel: () => clearTimeout(timer) };
    },
  };
  const services = {
    call: (request, options) => callLeader(context, stage, request, options),
  } as ServiceCaller;
  const admin = { services, group: 'main', timeoutMs: STEP_TIMEOUT_MS };
  return new Eraser(admin, { principal, includesCreated: true }, clock);
}

/** Polls for the response, because a promise must not cross simulated processes. */
async function callLeader(
  { sleep }: WorkloadContext,
  stage: Stage,
  ...[request, options]: Parameters<ServiceCaller['call']>
): Promise<unknown> {
  const part = options?.metadata?.[GROUP_METADATA];
  const leader = listReplicas(stage).find(({ group, isLeader }) => isLeader && group === part);
  if (!leader) throw new DecoraftError('Unavailable', `${part} has no leader`);
  let response: { readonly value: unknown } | undefined;
  stage.operator.request(stage.cluster.node(leader.id)!, 'erase', async () => {
    response = {
      value: await leader.groupStatus.leaders.services.call(request, { timeoutMs: STEP_TIMEOUT_MS }),
    };
  });
  for (let waitedMs = 0; waitedMs < STEP_TIMEOUT_MS; waitedMs += POLL_MS) {
    await sleep(POLL_MS);
    if (response) return response.value;
  }
  throw new DecoraftError('Unavailable', `a step of an erasure has failed in ${part}`);
}
