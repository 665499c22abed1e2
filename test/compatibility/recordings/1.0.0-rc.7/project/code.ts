/** The machines of a node. Commands such as `decoraft backup restore` take this module as `--app`. */
import { authMachines } from '@decoraft/better-auth/server';
import * as collections from '@decoraft/collections';
import { entities, ShardWeights } from 'decoraft/server';
import { Till } from './generated/operations.js';
import { machines as ownMachines } from './generated/server.js';

export const machines = {
  ...ownMachines,
  ...authMachines,
  barriers: () => new collections.Barriers(),
  cache: () => new collections.ResultStore(),
  channels: () => new collections.Channels(),
  charges: () => new collections.ResultStore(),
  counter: () => new collections.Counter(),
  cron: () => new collections.CronJobs(),
  elections: () => new collections.Elections(),
  locks: () => new collections.Locks(),
  map: () => new collections.ReplicatedMap(),
  pages: () => new collections.Pages(),
  queues: () => new collections.Queues(),
  rates: () => new collections.RateLimits(),
  semaphores: () => new collections.Semaphores(),
  set: () => new collections.ReplicatedSet(),
  spare: () => new collections.Counter(),
  value: () => new collections.Value(),
  weights: () => new ShardWeights(),
};
export const groups = { branches: () => ({ machines: { tills: entities(Till) } }) };
export const membership = true;
