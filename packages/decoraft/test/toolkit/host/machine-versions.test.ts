import { describe, expect, it } from 'vitest';
import { hasPendingUpgrades, planUpgrades } from '../../../src/toolkit/host/duties/machine-versions.js';
import {
  decodeSupportedVersions,
  encodeSupportedVersions,
  type LocalSupportedVersion,
  type SupportedVersion,
} from '../../../src/toolkit/host/members/supported-versions.js';
import type { MachineId } from '../../../src/toolkit/protocol/index.js';

const machine = 7 as MachineId;
const own = (version: number, table = `t${version}`, id = machine): LocalSupportedVersion => ({
  machine: id,
  version,
  table,
  application: `m${id}`,
  release: version,
  activated: { machine: id, name: `m${id}`, version, table: 'text' },
});
const offer = (version: number, table = `t${version}`, id = machine): SupportedVersion => ({
  machine: id,
  version,
  table,
});
const member = (id: string, ...offers: SupportedVersion[]) => [id, { id, offers }] as const;

/** Proposed versions by machine, and the members that delay the others. */
function next(
  offers: readonly LocalSupportedVersion[],
  activated: { version: number; table: string } | undefined,
  others: readonly (readonly [string, { id: string; offers: readonly SupportedVersion[] } | undefined])[],
): unknown {
  const { machines, waiting } = planUpgrades(offers, () => activated, new Map(others));
  return {
    next: machines.map(({ version }) => version),
    waits: waiting.map(({ members, version }) => ({ version, members })),
  };
}

describe('a group switches to the highest version that all members support', () => {
  const first = { version: 1, table: 't1' };

  it('but to none while a member runs the old code or does not respond', () => {
    const code = [own(1), own(2)];
    expect(next(code, first, [member('b', offer(1), offer(2)), member('c', offer(1))])).toEqual({
      next: [],
      waits: [{ version: 2, members: ['c'] }],
    });
    expect(next(code, first, [member('b', offer(1), offer(2)), ['c', undefined]])).toEqual({
      next: [],
      waits: [{ version: 2, members: ['c'] }],
    });
    expect(next(code, first, [member('b', offer(2)), member('c', offer(1), offer(2))])).toEqual({
      next: [2],
      waits: [],
    });
  });

  it('with the same operation table on all members', () => {
    expect(next([own(1, 'wide')], first, [member('b', offer(1, 'wide')), member('c', offer(1))])).toEqual({
      next: [],
      waits: [{ version: 1, members: ['c'] }],
    });
    expect(next([own(1, 'wide')], first, [member('b', offer(1, 'wide'))])).toEqual({ next: [1], waits: [] });
  });

  it('but never to an older one', () => {
    expect(next([own(1), own(2)], { version: 2, table: 't2' }, [member('b', offer(1))])).toEqual({
      next: [],
      waits: [],
    });
    expect(next([own(1)], { version: 2, table: 't2' }, [])).toEqual({ next: [], waits: [] });
    expect(hasPendingUpgrades([own(1), own(2)], () => ({ version: 2, table: 't2' }))).toBe(false);
  });

  it('and adds a new machine as soon as all members have it', () => {
    expect(next([own(1)], undefined, [member('b', offer(1, 't1', 8 as MachineId))])).toEqual({
      next: [],
      waits: [{ version: 1, members: ['b'] }],
    });
    expect(next([own(1)], undefined, [member('b', offer(1))])).toEqual({ next: [1], waits: [] });
    expect(hasPendingUpgrades([own(1)], () => undefined)).toBe(true);
  });

  it('but not to one whose migration has failed before', () => {
    const failed = ({ version }: LocalSupportedVersion): boolean => version === 2;
    expect(hasPendingUpgrades([own(1), own(2)], () => first, failed)).toBe(false);
    expect(hasPendingUpgrades([own(1), own(2), own(3)], () => first, failed)).toBe(true);
  });
});

it('supported versions are decoded as they were encoded', () => {
  const offers = {
    id: 'größer',
    appliedIndex: 2 ** 40,
    offers: [offer(1), offer(0xffff_ffff, '', 0xffff_ffff as MachineId)],
  };
  expect(decodeSupportedVersions(encodeSupportedVersions(offers))).toEqual(offers);
  expect(() => decodeSupportedVersions(encodeSupportedVersions(offers).subarray(1))).toThrow();
});

it('an application waits as a whole for an active machine, but not for a new one', () => {
  const other = 8 as MachineId;
  const offers = [own(2), own(2, 't2', other)].map((each) => ({ ...each, application: 'shop' }));
  const others = new Map([member('b', offer(2))]);
  const first = { version: 1, table: 't1' };
  expect(planUpgrades(offers, () => first, others).machines).toEqual([]);
  expect(planUpgrades(offers, (id) => (id === other ? undefined : first), others).machines).toMatchObject([
    { machine },
  ]);
});
