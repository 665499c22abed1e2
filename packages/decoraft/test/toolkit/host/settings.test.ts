import { describe, expect, it } from 'vitest';
import {
  DEFAULT_SETTINGS,
  type HostSettings,
  resolveSettings,
} from '../../../src/toolkit/host/common/settings.js';

const NUMBERS = Object.entries(DEFAULT_SETTINGS).flatMap(([name, value]) =>
  typeof value === 'number' ? [name] : [],
);

describe('settings', () => {
  it('override the defaults', () => {
    expect(resolveSettings()).toEqual(DEFAULT_SETTINGS);
    expect(resolveSettings({ tickMs: 0.5, leaseReads: true })).toEqual({
      ...DEFAULT_SETTINGS,
      tickMs: 0.5,
      leaseReads: true,
    });
  });

  it.each(NUMBERS)('reject invalid numbers for %s and name it', (name) => {
    for (const value of [NaN, -1, Infinity, '5', null, {}]) {
      expect(() => resolveSettings({ [name]: value })).toThrow(`InvalidArgument: settings: ${name} must be`);
    }
  });

  it.each<[keyof HostSettings, unknown, string]>([
    ['maxPendingProposals', 0, 'an integer of at least 1, got 0'],
    ['maxClientProposalBytes', 1.5, 'an integer of at least 1, got 1.5'],
    ['tickMs', 0, 'a number of milliseconds above 0 and at most 2147483647, got 0'],
    ['leaseReads', 'yes', "true or false, got 'yes'"],
    ['electionTicks', 2, 'above heartbeatTicks, 2, got 2'],
  ])('reject %s = %s', (name, value, message) => {
    expect(() => resolveSettings({ [name]: value })).toThrow(`settings: ${name} must be ${message}`);
  });

  it('reject an unknown name', () => {
    expect(() => resolveSettings({ maxProposals: 5 } as Partial<HostSettings>)).toThrow(
      'settings: unknown option maxProposals; use electionTicks',
    );
  });
});
