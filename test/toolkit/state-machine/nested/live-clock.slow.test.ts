/** Only a release has its own clock and random numbers, so these tests need a project. */
import type { LiveQuery } from 'decoraft/client';
import { localProject } from 'decoraft/internal/project';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { buildProgram, deploy, type Program } from '../../../project/deployment.js';
import { Project } from '../../../project/project.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { createReplica, SharedLog, view } from './support.js';

const project = new Project({
  'src/club.machine.ts': `import { type AccessRule, cmd, qry, ref, StateMachine } from 'decoraft';

export class Club extends StateMachine {
  static readonly entities = 'clubs';
  static override readonly access: AccessRule<Club> = (caller, key) => key === 'lobby' || ref(Club, key).has(caller.id);
  private ends = new Map<string, number>();
  private news = 'none';
  @cmd admit(id: string, forMs: number): void { this.ends.set(id, this.context.time + forMs); }
  @cmd post(news: string): void { this.news = news; }
  // decoraft-allow impure-clock: memberships expire
  @qry has(id: string): boolean { return Date.now() < (this.ends.get(id) ?? 0); }
  @qry read(): string { return this.news; }
  @qry readOther(key: string): string { return ref(Club, key).read(); }
  // decoraft-allow impure-random: each call draws its own
  @qry draw(isSecret: boolean): string { return isSecret ? crypto.randomUUID() : String(Math.random()); }
  @qry drawTwice(isSecret: boolean): string[] { return [0, 1].map(() => ref(Club, this.key).draw(isSecret)); }
}`,
  'program.ts': `import { entities } from 'decoraft/server';
import { ClubClient } from './src/generated/club.client.js';
import { Club } from './src/generated/operations.js';
export const createMachines = () => ({ clubs: entities(Club) });
export const open = (cluster) => ClubClient.entities(cluster, 'clubs').get('chess');`,
});

let program: Program<{
  admit(id: string, forMs: number): Promise<void>;
  has(id: string): Promise<boolean>;
  live: { has(id: string): LiveQuery<boolean> };
}>;

beforeAll(async () => {
  program = await buildProgram(project, 'club');
});
afterAll(() => project.remove());

const createLog = () => new SharedLog([createReplica(program.createMachines(), { project: localProject })]);

describe.each([
  ['of the query', 'clubs.read', ['chess']],
  ['of a nested call', 'clubs.readOther', ['lobby', 'chess']],
])('a membership that expires in the rule %s', (_, target, args) => {
  function start() {
    const log = createLog();
    log.call('clubs.admit', 'chess', 'ada', 5_000);
    log.call('clubs.admit', 'chess', 'bob', 50_000);
    const viewers = ['ada', 'bob'].map((user) => view(log.replica, user, target, args));
    const readAll = () => viewers.map(({ read }) => read());
    expect(readAll()).toEqual(['none', 'none']);
    return { log, readAll };
  }

  it('ends the live query without an entry', () => {
    const { log, readAll } = start();
    log.replica.readClock = () => log.replica.time + 5_000;
    log.replica.live.tick();
    expect(readAll()).toEqual(['PermissionDenied', 'none']);
  });

  it('hides each later entry, also before the next tick', () => {
    const { log, readAll } = start();
    log.settle();
    log.call('clubs.post', 'chess', 'secret');
    expect(readAll()).toEqual(['PermissionDenied', 'secret']);
  });
});

it('time passes for queries and live queries while the log is idle', async () => {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  const club = await deploy(cluster, program);
  await cluster.during(club.admit('ada', 3_000));
  const isMember = club.live.has('ada');
  isMember.subscribe(() => undefined);
  await cluster.pass(2_500);
  expect(isMember.current).toBe(true);
  await cluster.pass(1_600);
  expect([isMember.current, await cluster.during(club.has('ada'))]).toEqual([false, false]);
});

it.each([false, true])('no two calls share a random value (secret: %s)', (isSecret) => {
  const { replica } = createLog();
  const values = ['ada', 'bob'].flatMap((user) =>
    view(replica, user, 'clubs.drawTwice', ['lobby', isSecret]).read(),
  );
  expect(new Set(values).size).toBe(4);
});
