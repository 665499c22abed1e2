/** Builds of one application, composed from the changes that `decoraft check` calls safe. */
import { stableHash } from 'decoraft/internal/base';
import { cmd, event, qry, rpc, RpcService, StateMachine, sub } from 'decoraft';
import { defineOperations, defineService } from 'decoraft/generated/server';
import type { Cluster, Subscription } from 'decoraft/client';
import { MachineClient, ServiceClient } from 'decoraft/generated/client';
import { defineMigration, defineRelease } from '../../../../support/releases.js';

/** A group agrees on these when a call first needs them. */
export const ADDITIONS = [
  'machine-added',
  'machine-renamed',
  'service-added',
  'service-renamed',
  'operation-added',
  'operation-renamed',
  'operation-revived',
  'parameter-renamed',
  'arguments-widened',
  'result-narrowed',
  'field-declared',
  'field-widened',
] as const;

/** A group agrees on these as soon as all members have them, unless upgrades are held. */
export const SWITCHES = ['field-added', 'code-changed', 'version-raised'] as const;

export type Change = (typeof ADDITIONS)[number] | (typeof SWITCHES)[number] | 'widened-again' | 'event-value';
export type Changes = readonly Change[];

/** The name of the command that adds an amount. */
export const getAddName = (changes: Changes): string =>
  changes.includes('operation-renamed') ? 'increase' : 'add';

function createTable(changes: Changes): string {
  const when = (change: Change, now: string, before = ''): string =>
    changes.includes(change) ? now : before;
  const more = when('arguments-widened', ', times?: number') + when('widened-again', ', note?: string');
  const amount = `${when('parameter-renamed', 'by', 'amount')}: number`;
  return [
    `machine ${when('machine-renamed', 'Total', 'Sum')}`,
    `cmd #${stableHash('add')} ${getAddName(changes)}(${amount}${more}): number`,
    `cmd put(entry: { amount: number${when('arguments-widened', '; times?: number')} }): number`,
    `cmd touch(): ${when('result-narrowed', 'number', 'number | undefined')}`,
    'cmd fail(): void',
    `${when('operation-revived', '', 'internal ')}cmd reset(): number`,
    `qry read(offset: number${more}): number`,
    `sub onAdded(): ${when('event-value', 'string', 'number')}`,
    'sub onTouched(): number',
    when('operation-added', 'cmd double(): number\nqry negated(): number\nsub onGrown(): number'),
  ].join('\n');
}

/** Applies a method decorator, for members that only some builds have. */
function decorate({ prototype }: { readonly prototype: object }, decorator: unknown, name: string): void {
  (decorator as MethodDecorator)(prototype, name, Object.getOwnPropertyDescriptor(prototype, name) ?? {});
}

function createSum(changes: Changes): StateMachine {
  const has = (change: Change): boolean => changes.includes(change);
  class Sum extends StateMachine {
    total = 0;
    last: number | string = 0;
    declare additions?: number;
    declare note?: string;
    declare onGrown?: Sum['onTouched'];
    @sub onAdded = event<() => number | string>();
    @sub onTouched = event<() => number>();

    constructor() {
      super();
      if (has('field-added')) this.additions = 0;
      if (has('operation-added')) this.onGrown = event<() => number>();
    }

    add(amount: number, times = 1): number {
      this.total += has('arguments-widened') ? amount * times : amount;
      if (this.additions !== undefined) this.additions += 1;
      if (has('code-changed')) this.last = amount;
      this.onGrown?.().notify(amount);
      this.onAdded().notify(has('event-value') ? String(this.total) : this.total);
      return this.total;
    }

    increase(amount: number, times?: number): number {
      return this.add(amount, times);
    }

    @cmd put({ amount, times }: { readonly amount: number; readonly times?: number }): number {
      return this.add(amount, times);
    }

    @cmd touch(): number {
      this.onTouched().notify(this.total);
      return this.total;
    }

    /** Every build words the error differently. */
    @cmd fail(): void {
      throw new Error(`refused ${changes.join()}`);
    }

    reset(): number {
      return (this.total = 0);
    }

    double(): number {
      if (has('field-declared')) this.note = 'doubled';
      if (has('field-widened')) this.last = 'doubled';
      return (this.total *= 2);
    }

    @qry read(offset: number, times = 1): number {
      return this.total * times + offset;
    }

    negated(): number {
      return -this.total;
    }
  }
  decorate(Sum, has('operation-renamed') ? cmd({ was: 'add' }) : cmd, getAddName(changes));
  decorate(Sum, has('operation-revived') ? cmd : cmd({ internal: true }), 'reset');
  if (has('operation-added')) {
    decorate(Sum, cmd, 'double');
    decorate(Sum, qry, 'negated');
    (sub as unknown as PropertyDecorator)(Sum.prototype, 'onGrown');
  }
  defineOperations(Sum, createTable(changes));
  const createFirst = () => createSum([]).constructor as typeof Sum;
  if (has('code-changed')) Object.defineProperty(Sum, 'name', { value: 'ChangedSum' });
  if (has('version-raised')) {
    Sum.prototype.migrate = () => ({ last: 'migrated' });
    defineMigration(Sum, createFirst());
  } else defineRelease(Sum, has('code-changed') ? createFirst() : undefined);
  return new Sum();
}

/** The factories of a build's machines, by name. */
export function getFactories(changes: Changes): Readonly<Record<string, () => StateMachine>> {
  return {
    sum: () => createSum(changes),
    ...(changes.includes('machine-added') && { other: () => createSum([]) }),
  };
}

export function createMachines(changes: Changes): Readonly<Record<string, StateMachine>> {
  return Object.fromEntries(Object.entries(getFactories(changes)).map(([name, create]) => [name, create()]));
}

export interface SumClient {
  run(name: string, ...args: unknown[]): Promise<number>;
  read(name: string, ...args: unknown[]): Promise<number>;
  events(name: string): Subscription<number>;
}

/** Like a generated client, passes `undefined` for omitted arguments. */
export function createClient(changes: Changes, cluster: Cluster, machine = 'sum'): SumClient {
  const length =
    1 + changes.filter((change) => change === 'arguments-widened' || change === 'widened-again').length;
  const pad = (args: unknown[]): unknown[] =>
    typeof args[0] === 'number' ? Array.from({ length }, (_, at) => args[at]) : args;
  class Client extends MachineClient implements SumClient {
    protected static override readonly table = createTable(changes);
    run = (name: string, ...args: unknown[]): Promise<number> => this.command(name, pad(args));
    read = (name: string, ...args: unknown[]): Promise<number> => this.query(name, pad(args), 'linearizable');
    events = (name: string): Subscription<number> => this.subscribe(name, []);
  }
  return new Client(cluster, machine, { timeoutMs: 60_000 });
}

function createServiceTable(changes: Changes): string {
  const name = changes.includes('service-renamed') ? 'Repeater' : 'Echo';
  return `service ${name}\nrpc echo(text: string${changes.includes('arguments-widened') ? ', times?: number' : ''}): string`;
}

export function createServices(changes: Changes): Readonly<Record<string, RpcService>> {
  class Echo extends RpcService {
    @rpc echo(text: string, times = 1): string {
      return text.repeat(times);
    }
  }
  defineService(Echo, createServiceTable(changes));
  return { echo: new Echo(), ...(changes.includes('service-added') && { second: new Echo() }) };
}

export function callEcho(
  changes: Changes,
  cluster: Cluster,
  service: string,
  ...args: unknown[]
): Promise<string> {
  class Client extends ServiceClient {
    protected static override readonly table = createServiceTable(changes);
    echo = (): Promise<string> => this.unary('echo', args);
  }
  return new Client(cluster, service, { timeoutMs: 60_000 }).echo();
}
