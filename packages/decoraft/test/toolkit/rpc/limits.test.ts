import { expect, it } from 'vitest';
import { defaultLimits, resolveLimits, type RpcLimits } from '../../../src/toolkit/rpc/limits.js';

it('a misspelt limit is refused', () => {
  expect(() => resolveLimits({ maxConections: 5 } as Partial<RpcLimits>)).toThrow(
    /limits: unknown option maxConections; use .*maxConnections/,
  );
});

it('an undefined limit is the default', () => {
  const given: Record<string, undefined> = { maxConnections: undefined, maxBufferedBytes: undefined };
  expect(resolveLimits(given)).toEqual(defaultLimits);
});

it('a ping is always due before the keep-alive timeout', () => {
  expect(resolveLimits({ keepAliveTimeoutMs: 3_000 }).keepAliveIntervalMs).toBe(1_000);
  expect(() => resolveLimits({ keepAliveIntervalMs: 20_000 })).toThrow(
    'limits: keepAliveIntervalMs must be below keepAliveTimeoutMs, 15000, got 20000',
  );
});

it('resolved limits resolve to themselves', () => {
  const limits = resolveLimits({ maxMessageBytes: 1 << 27, keepAliveTimeoutMs: 100 });
  expect(resolveLimits(limits)).toEqual(limits);
});
