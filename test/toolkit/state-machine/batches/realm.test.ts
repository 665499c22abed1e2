import { leaveRealm } from 'decoraft/internal/base';
import { findRealm, holdRealm, runPure } from 'decoraft/internal/state-machine';
import { describe, expect, it } from 'vitest';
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
  const note = (by: string): true => seen.push({ by, builtIns: readBuiltIns() }) > 0 || true;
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
  const call = <Result>(code: () => Result): Result => runPure(findRealm(Probe), code);
  const REALM = call(readBuiltIns);

  it('stays in place until the seam, which does nothing within a call', () => {
    const seen = holdRealm(() => {
      call(() => undefined);
      const between = readBuiltIns();
      const within = call(() => (leaveRealm(), readBuiltIns()));
      leaveRealm();
      return { between, within, after: readBuiltIns(), again: call(readBuiltIns) };
    });
    expect(REALM).not.toEqual(OWN);
    expect(seen).toEqual({ between: REALM, within: REALM, after: OWN, again: REALM });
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
    expect(seen).toEqual(REALM);
    expect(readBuiltIns()).toEqual(OWN);
  });
});
