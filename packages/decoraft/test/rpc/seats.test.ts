import { expect, it } from 'vitest';
import { Seats } from '../../src/rpc/security/seats.js';

it('a flood from one host displaces only its own connections', () => {
  const seats = new Seats(4);
  const closed: string[] = [];
  for (const address of ['probe:1', 'flood:1', 'flood:2', 'flood:3', 'flood:4', 'backend:1'])
    seats.take(address, () => closed.push(address));
  expect(closed).toEqual(['flood:1', 'flood:2']);
});
