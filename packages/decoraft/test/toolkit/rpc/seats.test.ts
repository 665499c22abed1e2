import { expect, it } from 'vitest';
import { noopLogger, systemClock, ThrottledLogger } from '../../../src/toolkit/base/index.js';
import { Accounts } from '../../../src/toolkit/rpc/security/quotas.js';
import { Seats } from '../../../src/toolkit/rpc/security/seats.js';
import { WorkScheduler } from '../../../src/toolkit/rpc/work-scheduler.js';

it('a flood from one host displaces only its own connections', () => {
  const seats = new Seats(4);
  const closed: string[] = [];
  for (const address of ['probe:1', 'flood:1', 'flood:2', 'flood:3', 'flood:4', 'backend:1'])
    seats.take(address, () => closed.push(address));
  expect(closed).toEqual(['flood:1', 'flood:2']);
});

it('with few free descriptors, strangers displace each other below the limit', () => {
  const seats = new Seats(1_000);
  let free = 200;
  for (let port = 0; port < 500; port++) {
    free--;
    seats.take(
      `flood:${port}`,
      () => free++,
      () => free,
    );
  }
  expect(free).toBe(128);
});

it('the last descriptors are refused to users, until more are free', () => {
  const seats = new Seats(1_000);
  const scheduler = new WorkScheduler(systemClock, setImmediate);
  const account = new Accounts(
    undefined,
    systemClock,
    new ThrottledLogger(noopLogger, systemClock),
    scheduler,
  ).get({
    id: 'ada',
    roles: [],
  });
  let free = 50;
  const seat = seats.take(
    'host:1',
    () => undefined,
    () => free,
  );
  expect(() => seats.claim(seat, account, true)).toThrow('nearly out of file descriptors');
  seats.claim(seat, undefined, true)();
  free = 500;
  seats.claim(seat, account, true);
});

it('backends leave the last seats to nodes', () => {
  const seats = new Seats(100);
  const enter = (isClient: boolean) =>
    seats.claim(
      seats.take('host:1', () => undefined),
      undefined,
      isClient,
    );
  for (let count = 0; count < 95; count++) enter(true);
  expect(() => enter(true)).toThrow('for other nodes');
  enter(false);
});
