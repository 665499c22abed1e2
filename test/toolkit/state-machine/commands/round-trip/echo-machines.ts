import { stableHash } from 'decoraft/internal/base';
import { generate, writeFiles } from '@decoraft/codegen';
import type { Operation, OperationTable } from 'decoraft/internal/protocol';
import { getOperations, type MemberTag, getMemberTags } from 'decoraft/internal/state-machine';
import { cmd, event, qry, StateMachine, sub } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import type { Cluster, MachineClient } from 'decoraft/client';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../../../../..', import.meta.url));
const FIXTURES = join(ROOT, 'codegen/test/fixtures');

/** Fixtures that require standard decorators: legacy decorators do not support class expressions. */
const STANDARD_ONLY: ReadonlySet<string> = new Set(['mixins_may_be_class_expressions']);

/** Package from which fixtures import only types. */
const NOTHING_BUT_TYPES = '{ "name": "crm", "version": "1.0.0", "type": "module", "exports": "./index.js" }';

/** One fixture imports layers in the way of the built-in machines. */
const LAYERS = '{ "type": "module", "imports": { "#*": "decoraft/internal/*" } }';

/** Code generated from the generator's fixtures, as imported modules. */
export interface GeneratedFixtures {
  readonly machines: readonly GeneratedMachine[];
  readonly remove: () => void;
}

export interface GeneratedMachine {
  /** `fixture/Class`. */
  readonly label: string;
  readonly table: OperationTable;
  /** Decorator options by member name. Options of overridden members are merged. */
  readonly tags: ReadonlyMap<string, MemberTag>;
  readonly Client: new (cluster: Cluster, name: string) => MachineClient;
}

/** Generates code for all valid fixtures, in a copy within the repository so that their imports resolve. */
export async function generateFixtures(): Promise<GeneratedFixtures> {
  const home = join(ROOT, '.decoraft-test');
  mkdirSync(home, { recursive: true });
  const root = mkdtempSync(join(home, 'round-trip-'));
  const remove = (): void => rmSync(root, { recursive: true, force: true });
  try {
    cpSync(FIXTURES, root, { recursive: true });
    writeFileSync(join(root, 'package.json'), LAYERS);
    mkdirSync(join(root, 'node_modules/crm'), { recursive: true });
    writeFileSync(join(root, 'node_modules/crm/package.json'), NOTHING_BUT_TYPES);
    writeFileSync(join(root, 'node_modules/crm/index.js'), '');
    const claims = readdirSync(root).filter(
      (name) => existsSync(join(root, name, 'input.ts')) && !STANDARD_ONLY.has(name),
    );
    const toPatterns = (names: readonly string[]) => names.map((name) => `${name}/input.ts`);
    const { problems } = generate({ cwd: root, patterns: toPatterns(claims) });
    const refused = new Set(problems.map(({ position }) => position?.file.split('/')[0]));
    const sound = generate({
      cwd: root,
      patterns: toPatterns(claims.filter((claim) => !refused.has(claim))),
    });
    writeFiles(sound);
    const machines = sound.classes.filter(({ kind }) => kind === 'machine');
    return { machines: await Promise.all(machines.map(load)), remove };
  } catch (error) {
    remove();
    throw error;
  }
}

async function load({
  name,
  sourcePath,
}: {
  readonly name: string;
  readonly sourcePath: string;
}): Promise<GeneratedMachine> {
  const directory = join(dirname(sourcePath), 'generated');
  const files = readdirSync(directory);
  for (const file of files.filter((each) => each.endsWith('.operations.ts'))) {
    await import(/* @vite-ignore */ join(directory, file));
  }
  const source = (await import(/* @vite-ignore */ sourcePath)) as Readonly<Record<string, unknown>>;
  const declared = Object.values(source).find(
    (value) => typeof value === 'function' && value.name === name,
  ) as new () => StateMachine;
  const instance = Object.create(declared.prototype as object) as StateMachine;
  const tags = new Map<string, MemberTag>();
  for (const tag of getMemberTags(instance).toReversed().flat())
    tags.set(tag.member, { ...tags.get(tag.member), ...tag });
  for (const file of files.filter((each) => each.endsWith('.client.ts'))) {
    const module = (await import(/* @vite-ignore */ join(directory, file))) as Readonly<
      Record<string, unknown>
    >;
    const Client = module[`${name}Client`];
    if (Client) {
      const label = `${basename(dirname(sourcePath))}/${name}`;
      return {
        label,
        table: getOperations(instance),
        tags,
        Client: Client as GeneratedMachine['Client'],
      };
    }
  }
  throw new Error(`no client of ${name} in ${directory}`);
}

/**
 * Records the arguments of each call and returns a preset value. Repeated execution of a call has the same
 * result.
 */
export interface Echo {
  readonly machine: StateMachine;
  /** Arguments of the last call. */
  lastArguments: readonly unknown[] | undefined;
  /** Result of the next call. */
  nextResult: unknown;
}

/**
 * Operation that makes an echo machine publish an event. Its arguments select the subscribers; the preset
 * result is the value.
 */
export const PUBLISH = 'echoTell';

export const PUBLISH_OPERATION: Operation = {
  id: stableHash(PUBLISH),
  name: PUBLISH,
  kind: 'cmd',
  parameters: [
    { name: 'name', schema: { kind: 'string' }, optional: false },
    { name: 'args', schema: { kind: 'unknown' }, optional: false },
  ],
  result: { kind: 'void' },
};

/** Creates a machine with the same operations, and an additional one to publish events. */
export function createEcho({ table: given, tags }: GeneratedMachine): Echo {
  const { format, operations, types } = given;
  const table: OperationTable = { format, machine: given.machine, operations, types };
  class Echoing extends StateMachine {}
  const echo: Echo = { machine: undefined as never, lastArguments: undefined, nextResult: undefined };
  const call = (...args: unknown[]): unknown => {
    echo.lastArguments = args;
    return echo.nextResult;
  };
  const prototype = Echoing.prototype as unknown as Record<string, unknown>;
  for (const { kind, name } of table.operations) {
    const { was, internal } = tags.get(name) ?? {};
    const options = {
      ...(was === undefined ? {} : { was }),
      ...(internal === undefined ? {} : { internal }),
    };
    if (kind === 'sub') {
      sub(options)(prototype, name);
      continue;
    }
    prototype[name] = call;
    (kind === 'cmd' ? cmd(options) : qry(options))(prototype, name, { value: call });
  }
  prototype[PUBLISH] = function tell(this: StateMachine, name: string, args: readonly unknown[]): void {
    const source = (
      this as unknown as Record<string, (...given: readonly unknown[]) => { notify(value: unknown): void }>
    )[name];
    source?.(...args).notify(echo.nextResult);
  };
  cmd(prototype, PUBLISH, { value: prototype[PUBLISH] as () => void });
  defineOperations(Echoing, { ...table, operations: [...table.operations, PUBLISH_OPERATION] });
  const machine = new Echoing();
  for (const { kind, name } of table.operations) {
    if (kind === 'sub') Object.assign(machine, { [name]: event<(...args: never[]) => unknown>() });
  }
  return Object.assign(echo, { machine });
}
