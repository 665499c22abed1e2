import type { TimerId } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import type { Random } from 'decoraft/internal/base';
import type { ImportedPart, ImportResult, ImportStatus } from 'decoraft/internal/protocol';
import { choose, integerBetween } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { isDeepStrictEqual } from 'node:util';
import { readAll } from '../../../toolkit/state-machine/indexes/support.js';
import { beginImport, importData } from '../../../support/imports.js';
import { type Contents, ROWS } from '../catalog/crate.machine.js';
import { CrateClient } from '../catalog/generated/crate.client.js';
import { Crate } from '../catalog/generated/operations.js';
import { call, check, type Feature } from '../feature.js';

const MACHINE = 'crates';
const KEYS_PER_CLIENT = 4;
const MAX_STEPS_PER_ROUND = 3;
/** No run lasts until this timer is due. The reply to a repeated part shows whether it is still there. */
const TIMER = { id: 7 as TimerId, dueMs: 8e15, command: 'write', args: ['r0', 'late'] };

interface Modelled {
  readonly contents: Contents;
  awaitedLink?: string | undefined;
  hasTimer?: boolean;
}

/** A command of the user, or an import: of fields, of rows, or of one of the two parts of a dumped crate. */
interface Step {
  readonly kind: 'write' | 'fields' | 'rows' | 'first' | 'last';
  readonly rows: readonly [string, string];
  readonly text: string;
  readonly overwrites: boolean;
}

/**
 * Each client sends imports, their repetitions and ordinary commands to its own crates, several at a time. The calls
 * for one key run in order, so a model predicts each reply and the final contents.
 */
export const imports: Feature = {
  name: 'imports',
  needs: ['entities'],
  create({ count, note }) {
    const audited = new Map<string, Contents>();
    return {
      machines: { [MACHINE]: () => entities(Crate) },
      use({ client, name, random }) {
        const model = new Map<string, Modelled>();
        let keyCount = 0;
        const createKey = (): string => `${name}-${keyCount++}`;
        const keys = Array.from({ length: KEYS_PER_CLIENT }, createKey);
        let hasBegun = false;
        async function run(key: string, steps: readonly Step[]): Promise<void> {
          const replies = await Promise.allSettled(steps.map((step) => send(client, key, step)));
          for (const [at, reply] of replies.entries()) {
            if (reply.status === 'rejected') {
              // The call may still run, so the model cannot predict this crate any more.
              model.delete(key);
              keys[keys.indexOf(key)] = createKey();
              throw reply.reason;
            }
            const step = steps[at]!;
            const statuses = applyStep(model, key, step);
            checkEqual(
              'imports-overwrite-on-request',
              `the reply of ${key} to ${JSON.stringify(step)}`,
              reply.value,
              statuses,
            );
            for (const status of statuses) count(`${step.kind}-${status}`, key);
            if (statuses.length > 0) note();
          }
        }
        return {
          async round() {
            if (!hasBegun) await beginImport(client, MACHINE);
            hasBegun = true;
            const at = integerBetween(random, 0, keys.length - 1);
            if (random() < 0.15) keys[at] = createKey();
            await run(keys[at]!, drawSteps(random));
          },
          verify() {
            for (const [key, { contents }] of model)
              checkEqual('imports-are-exact', key, audited.get(key), contents);
          },
        };
      },
      async audit(client) {
        const crates = CrateClient.entities(client, MACHINE);
        const keys = await Array.fromAsync(crates.keys());
        await Promise.all(keys.map(async (key) => audited.set(key, await auditCrate(client, key))));
        const items = await readAll((after) => crates.byLabel({ after, limit: 50 }));
        const listed = items.map(({ entity, key }) => `${entity}=${key}`).toSorted();
        const stored = keys.map((key) => `${key}=${audited.get(key)!.label}`).toSorted();
        checkEqual('imports-are-indexed', 'the index of labels', listed, stored);
      },
    };
  },
};

function drawSteps(random: Random): readonly Step[] {
  const drawn = Array.from({ length: integerBetween(random, 1, MAX_STEPS_PER_ROUND) }, (): Step => ({
    kind: choose(random, ['write', 'fields', 'rows', 'first'] as const),
    rows: [choose(random, ROWS), choose(random, ROWS)],
    text: `t${integerBetween(random, 0, 999)}`,
    overwrites: random() < 0.4,
  }));
  // Other calls may come between two parts, and either part may be lost.
  const lastParts = drawn
    .filter(({ kind }) => kind === 'first')
    .map((step): Step => ({ ...step, kind: 'last' }));
  const steps = [...drawn, ...lastParts];
  const sent = steps.filter((step) => !isPart(step) || random() < 0.8);
  // An operator continues an interrupted import by sending all of it again.
  return random() < 0.4 ? [...sent, ...steps.filter(({ kind }) => kind !== 'write')] : sent;
}

const isPart = ({ kind }: Step): boolean => kind === 'first' || kind === 'last';

function toPart({ kind, rows, text }: Step): ImportedPart {
  const tables = [{ field: 'rows', rows: [[rows[kind === 'first' ? 0 : 1], text] as const] }];
  return kind === 'first'
    ? { kind: 'part', next: text, fields: { label: text }, tables, timers: [] }
    : { kind: 'part', link: text, fields: {}, tables, timers: [TIMER] };
}

async function send(client: Cluster, key: string, step: Step): Promise<ImportResult> {
  const { kind, overwrites, rows, text } = step;
  const target = { machine: MACHINE, key, overwrites };
  if (isPart(step)) return importData(client, target, toPart(step));
  if (kind === 'fields') return importData(client, target, { kind, fields: { label: text } });
  if (kind === 'rows')
    return importData(client, target, { kind, field: 'rows', rows: rows.map((row) => [row, text]) });
  await call(client, MACHINE, key).run('write', rows[0], text);
  return [];
}

/** Changes the model, and returns the expected reply. */
function applyStep(model: Map<string, Modelled>, key: string, step: Step): readonly ImportStatus[] {
  const { kind, rows, text } = step;
  if (kind === 'first') return [applyFirstPart(model, key, step)];
  if (kind === 'last') return [applyLastPart(model.get(key), step)];
  const before = model.get(key)?.contents;
  const contents = before ?? { label: '', writes: 0, rows: {} };
  if (!before) model.set(key, { contents });
  if (kind === 'write') {
    contents.label = text;
    contents.writes += 1;
    contents.rows[rows[0]] = text;
    return [];
  }
  if (kind === 'fields') {
    const status = predictStatus(before?.label, step);
    if (status !== 'kept') contents.label = text;
    return [status];
  }
  return rows.map((row) => {
    const status = predictStatus(contents.rows[row], step);
    if (status !== 'kept') contents.rows[row] = text;
    return status;
  });
}

function applyFirstPart(
  model: Map<string, Modelled>,
  key: string,
  { overwrites, rows: [row], text }: Step,
): ImportStatus {
  const before = model.get(key)?.contents;
  if (before && !overwrites) return before.label === text && before.rows[row] === text ? 'unchanged' : 'kept';
  model.set(key, {
    contents: { label: text, writes: before?.writes ?? 0, rows: { [row]: text } },
    awaitedLink: text,
  });
  return before ? 'replaced' : 'created';
}

function applyLastPart(crate: Modelled | undefined, step: Step): ImportStatus {
  const { text } = step;
  const row = step.rows[1];
  if (crate?.awaitedLink !== text)
    return crate?.hasTimer && crate.contents.rows[row] === text ? 'unchanged' : 'kept';
  if (predictStatus(crate.contents.rows[row], step) !== 'kept') crate.contents.rows[row] = text;
  crate.awaitedLink = undefined;
  crate.hasTimer = true;
  return 'created';
}

function predictStatus(stored: string | undefined, { overwrites, text }: Step): ImportStatus {
  if (stored === undefined) return 'created';
  if (stored === text) return 'unchanged';
  return overwrites ? 'replaced' : 'kept';
}

async function auditCrate(client: Cluster, key: string): Promise<Contents> {
  const crate = call(client, MACHINE, key);
  const contents = await crate.read<Contents>('read');
  const stored = Object.entries(contents.rows).map(String);
  checkEqual('imports-are-indexed', `the index of ${key}`, await crate.read('readIndex'), stored);
  return contents;
}

function checkEqual(fact: string, subject: string, actual: unknown, expected: unknown): void {
  const finding = `${subject} is ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`;
  check(isDeepStrictEqual(actual, expected), fact, finding);
}
