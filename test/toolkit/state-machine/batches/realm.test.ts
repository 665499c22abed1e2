import { leaveRealm } from 'decoraft/internal/base';
import { machineId } from 'decoraft/internal/protocol';
import { findRealm, holdRealm, runPure } from 'decoraft/internal/state-machine';
import { beforeEach, describe, expect, it } from 'vitest';
import { startSite } from '../../client/brief/support.js';
import { Probe } from './generated/operations.js';
import { ProbeClient } from './generated/probe.client.js';

const readBuiltIns = (): readonly unknown[] => [
  Reflect.get(Date.prototype, 'getHours'),
  Reflect.get(String.prototype, 'localeCompare'),
  Date.prototype.constructor,
  Buffer.poolSize,
  structuredClone,
];
const OWN = readBuiltIns();

async function start() {
  const seen: { readonly by: string; readonly builtIns: readonly unknown[] }[] = [];
  const note = (by: string): boolean => seen.push({ by, builtIns: readBuiltIns() }) > 0;
  const site = await startSite(
    { machines: { probe: new Probe() }, authorize: (_, { method }) => note(`authorize ${method}`) },
    { log: (_, message) => void note(message) },
  );
  const { page } = await site.open();
  return { ...site, seen, probe: new ProbeClient(page, 'probe') };
}

describe('between the calls of a batch, the process has its own built-ins', () => {
  it('in a logger', async () => {
    const { cluster, probe, seen } = await start();
    const results = await cluster.during(Promise.allSettled([probe.look(), probe.crash(), probe.look()]));
    expect(results).toMatchObject([{ value: 4 }, { status: 'rejected' }, { value: 4 }]);
    expect(seen.map(({ by }) => by).join()).toMatch(/bug/);
    for (const { builtIns, by } of seen) expect(builtIns, by).toEqual(OWN);
    expect(readBuiltIns()).toEqual(OWN);
  });

  it('in authorize', async () => {
    const { cluster, probe, seen } = await start();
    expect(await cluster.during(Promise.all([probe.peek(), probe.peek(), probe.peek()]))).toEqual([4, 4, 4]);
    expect(seen.filter(({ by }) => by === 'authorize peek')).toHaveLength(3);
    for (const { builtIns, by } of seen) expect(builtIns, by).toEqual(OWN);
    expect(readBuiltIns()).toEqual(OWN);
  });
});

describe('a held realm', () => {
  let realm: ReturnType<typeof findRealm>;
  let inRealm: readonly unknown[];
  const call = <Result>(code: () => Result): Result => runPure(realm, code);

  beforeEach(async () => {
    const { cluster } = await start();
    realm = findRealm(cluster.node('a').replica.machines.find(machineId('probe'))!.active.instance);
    inRealm = call(readBuiltIns);
  });

  it('stays in place until the seam, which does nothing within a call', () => {
    const seen = holdRealm(() => {
      call(() => undefined);
      const between = readBuiltIns();
      const within = call(() => (leaveRealm(), readBuiltIns()));
      leaveRealm();
      return { between, within, after: readBuiltIns(), again: call(readBuiltIns) };
    });
    expect(inRealm).not.toEqual(OWN);
    expect(seen).toEqual({ between: inRealm, within: inRealm, after: OWN, again: inRealm });
  });

  it('ends with a batch that throws', () => {
    expect(() => holdRealm(() => call(() => JSON.parse('{')))).toThrow(SyntaxError);
    expect(readBuiltIns()).toEqual(OWN);
  });

  it('hides from each call what the one before it has assigned', () => {
    const seen = holdRealm(() => {
      call(() => Object.assign(Date.prototype, { getHours: () => 0 }));
      return call(readBuiltIns);
    });
    expect(seen).toEqual(inRealm);
    expect(readBuiltIns()).toEqual(OWN);
  });
});
