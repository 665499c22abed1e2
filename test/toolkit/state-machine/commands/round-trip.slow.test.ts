import type { Operation } from 'decoraft/internal/protocol';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import * as fc from 'fast-check';
import { inspect, isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePeers } from '../../../support/node-process.js';
import { getArbitrary, getArgumentsArbitrary } from './round-trip/arbitraries.js';
import {
  type Echo,
  createEcho,
  type GeneratedFixtures,
  type GeneratedMachine,
  generateFixtures,
  PUBLISH,
  PUBLISH_OPERATION,
} from './round-trip/echo-machines.js';
import { closeAll, later } from '../../../support/later.js';
import { makeInvalid } from './round-trip/invalid-values.js';

/** Calls of each operation, valid and invalid ones. */
const CALLS = 12;
const INVALID_CALLS = 6;
const SEED = 20_261_122;

let fixtures: GeneratedFixtures | undefined;
beforeAll(async () => {
  fixtures = await generateFixtures();
});
afterAll(async () => {
  await closeAll();
  fixtures?.remove();
});

test('values of all fixture types pass through a server unchanged, and values of other types are rejected', async () => {
  const machines = fixtures?.machines ?? [];
  const echoes = machines.map((machine, at) => ({ machine, echo: createEcho(machine), name: `echo${at}` }));
  const node = later(
    await startNode({
      id: 'a',
      dataDir: ':memory:',
      peers: await freePeers(['a']),
      machines: Object.fromEntries(echoes.map(({ name, echo }) => [name, echo.machine])),
    }),
  );
  const cluster = later(await connect([node.address]));
  const counts = await Promise.all(
    echoes.map(async ({ machine, echo, name }) => {
      const client = new machine.Client(cluster, name) as unknown as Called;
      const publish = (...args: readonly unknown[]) =>
        cluster.command({ machine: name, operation: PUBLISH_OPERATION.id, name: PUBLISH, args }, {});
      let count = 0;
      for (const operation of machine.table.operations.filter(({ internal }) => internal !== true)) {
        const pair = { machine, echo, client, operation, publish };
        count += operation.kind === 'sub' ? await listen(pair) : await call(pair);
        count += await callWrong(pair);
      }
      return count;
    }),
  );
  expect(machines.length).toBeGreaterThan(60);
  expect(counts.reduce((sum, count) => sum + count, 0)).toBeGreaterThan(2_000);
});

/** A generated client, called by method names. */
type Called = Readonly<Record<string, (...args: readonly unknown[]) => Promise<unknown>>>;

interface Pair {
  readonly machine: GeneratedMachine;
  readonly echo: Echo;
  readonly client: Called;
  readonly operation: Operation;
  /** Makes the machine publish an event. The generated client has no method for that. */
  readonly publish: (event: string, args: readonly unknown[]) => Promise<unknown>;
}

function argumentsFor({ machine, operation }: Pair): fc.Arbitrary<unknown[]> {
  return getArgumentsArbitrary(operation, machine.table.types);
}

function sample<Value>(arbitrary: fc.Arbitrary<Value>, count: number): Promise<readonly Value[]> {
  return fc.sample(arbitrary, { numRuns: count, seed: SEED });
}

/** Round trip of arguments and result. */
async function call(pair: Pair): Promise<number> {
  const { machine, echo, client, operation } = pair;
  const results = getArbitrary(operation.result, machine.table.types);
  for (const [args, result] of await sample(fc.tuple(argumentsFor(pair), results), CALLS)) {
    echo.nextResult = result;
    const answer = await client[operation.name]?.(...args);
    compare(pair, 'arguments', withoutEnd(args), withoutEnd(echo.lastArguments ?? []));
    compare(pair, 'result', result, answer);
  }
  return CALLS;
}

/** The event must reach a subscriber with exactly these arguments. */
async function listen(pair: Pair): Promise<number> {
  const { machine, echo, client, operation, publish } = pair;
  const values = getArbitrary(operation.result, machine.table.types);
  for (const [args, value] of await sample(fc.tuple(argumentsFor(pair), values), CALLS)) {
    const [received, stop] = await new Promise<readonly [unknown, () => Promise<void>]>((resolve, reject) => {
      const subscribed = client[operation.name]?.(...args, (event: unknown) => {
        subscribed?.then((unsubscribe) => resolve([event, unsubscribe as () => Promise<void>]), reject);
      });
      echo.nextResult = value;
      subscribed?.then(() => publish(operation.name, args)).catch(reject);
    });
    compare(pair, 'value', value, received);
    await stop();
  }
  return CALLS;
}

/** An invalid value is rejected anywhere in the arguments. */
async function callWrong(pair: Pair): Promise<number> {
  const { machine, echo, client, operation } = pair;
  const [randomness] = await sample(fc.iterator(fc.nat(), { minLength: Infinity }), 1);
  const pick = (below: number): number => (below === 0 ? 0 : Number(randomness?.next().value) % below);
  let count = 0;
  for (const args of await sample(argumentsFor(pair), INVALID_CALLS)) {
    const at = pick(args.length);
    const schema = operation.parameters[at]?.schema ?? operation.rest?.schema;
    const wrong =
      schema && args.length > 0 ? makeInvalid(schema, machine.table.types, args[at], pick) : undefined;
    if (!wrong) continue;
    count++;
    const sent = args.with(at, wrong.value);
    echo.lastArguments = undefined;
    const listener = operation.kind === 'sub' ? [() => undefined] : [];
    const refusal: unknown = await client[operation.name]?.(...sent, ...listener).then(
      () => 'no refusal',
      (error: unknown) => error,
    );
    expect(refusal, `${describePlace(pair)}(${show(sent)})`).toMatchObject({ code: 'InvalidArgument' });
    expect(echo.lastArguments, 'what reached the machine').toBeUndefined();
  }
  return count;
}

/** Omitted arguments at the end equal `undefined` there. */
function withoutEnd(args: readonly unknown[]): readonly unknown[] {
  return args.slice(0, args.findLastIndex((arg) => arg !== undefined) + 1);
}

function compare(pair: Pair, what: string, sent: unknown, came: unknown): void {
  if (isDeepStrictEqual(sent, came)) return;
  throw new Error(`${describePlace(pair)}: the ${what} ${show(sent)} came as ${show(came)}`);
}

function describePlace({ machine, operation }: Pair): string {
  return `${machine.label}.${operation.name}`;
}

function show(value: unknown): string {
  return inspect(value, { depth: 9, breakLength: Infinity });
}
