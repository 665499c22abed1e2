import { isWorkflow } from 'decoraft/internal/protocol';
import { IDENTIFIER } from 'decoraft/internal/base';
import type { LockedMachine } from '../lock/lock.js';
import { KEEP_MEMBERS } from '../lock/rules.js';
import { parseDeferredCall } from '../model.js';
import type { Finding } from '../problem.js';
import { findRenumberedFields, findRenumberedOperations } from './enums.js';
import { listDistinct } from './folder.js';
import {
  classifyTables,
  findCallLosses,
  findEventLosses,
  findResultLosses,
  findStateLosses,
  type IsCalled,
  type Loss,
} from './losses.js';
import { checkMigrations, describeMigrate, RESET } from './migration-checks.js';
import { type Build, listSteps } from './plan.js';

/** The calls that earlier code may have left behind, as in `CodeModel.defers`, and the names of its classes. */
export interface Senders {
  readonly names: readonly string[];
  readonly calls: readonly string[];
  readonly callsOfRuns: readonly string[];
}

/** For each description of a release, the last comparison that has found no loss. */
const passed = new WeakMap<object, { readonly model: object; readonly inputs: string }>();

/** @param machines All code that may have scheduled timers or sent messages. */
export function listSenders(machines: readonly LockedMachine[]): Senders {
  return {
    names: [...new Set(machines.map(({ name }) => name))],
    calls: [...new Set(machines.flatMap(({ code }) => code.defers))],
    callsOfRuns: [...new Set(machines.filter(isWorkflow).flatMap(({ code }) => code.defers))],
  };
}

/**
 * Reports all that a build would lose of its releases and of its draft.
 *
 * @param types The specifier of the file with the types of its states.
 */
export function checkBuild(build: Build, senders: Senders, types: string): readonly Finding[] {
  const [blocking] = checkMigrations(build, types);
  if (blocking) return [blocking];
  const findings = new Map<string, Finding>();
  const { draft, releases } = build;
  // Consumers in development do not hold back the edit of an event.
  const isOfEvent = ({ code, name }: Loss): boolean =>
    code === 'event-changed' || (code === 'enum-renumbered' && findOlderKind(name, build) === 'sub');
  for (const loss of draft ? findLosses(draft, build, senders).filter((each) => !isOfEvent(each)) : []) {
    const finding = describeLoss(loss, build, 'the code that was generated last', types);
    findings.set(loss.name, { ...finding, remedy: `${finding.remedy}\n    ${RESET}` });
  }
  const inputs = JSON.stringify([build.code.id, senders, releases.length]);
  for (const older of listDistinct(releases)) {
    const last = passed.get(older.code);
    if (last?.model === build.model && last.inputs === inputs) continue;
    const losses = findLosses(older, build, senders);
    if (losses.length === 0) passed.set(older.code, { model: build.model, inputs });
    for (const loss of losses)
      findings.set(loss.name, describeLoss(loss, build, `release ${older.release.number}`, types));
  }
  return [...findings.values()];
}

/** Returns all that `older` may have left behind, and that a build would lose. */
export function findLosses(older: LockedMachine, build: Build, senders: Senders): readonly Loss[] {
  const own = new Set([older, build, ...build.releases].map(({ name }) => name));
  const isCalledBy = (defers: readonly string[]): IsCalled => {
    const calls = defers
      .map(parseDeferredCall)
      // A receiver without a name in the lock may be a base class.
      .filter(({ receiver }) => own.has(receiver) || !senders.names.includes(receiver));
    return (operation, ...kinds) =>
      calls
        .filter(({ kind }) => kinds.includes(kind) && operation.kind === (kind === 'query' ? 'qry' : 'cmd'))
        .some(({ method }) => method === '*' || method === (operation.names[0] ?? operation.name));
  };
  const isCalled = { byAny: isCalledBy(senders.calls), byRuns: isCalledBy(senders.callsOfRuns) };
  return [
    ...(isWorkflow(older) ? findRunFieldLosses(older, build) : findUnmigrated(older, build)),
    ...findCallLosses(older, build, isCalled.byAny),
    ...findResultLosses(older, build, isCalled.byRuns),
    ...findEventLosses(older, build),
    ...findRenumberedOperations(older, build, isCalled),
  ];
}

/** Old runs keep writing their fields. So even a name that was dropped cannot return with another type. */
function findRunFieldLosses(older: LockedMachine, build: Build): readonly Loss[] {
  const changed = findStateLosses(older, build).filter(({ code }) => code === 'field-changed');
  const others = findUnmigrated(older, build).filter(
    ({ name }) => !changed.some((loss) => loss.name === name),
  );
  return [...changed, ...others];
}

function findUnmigrated(older: LockedMachine, build: Build): readonly Loss[] {
  const steps = listSteps(older.version, build);
  if (!steps) return [];
  const tables = classifyTables(older, build, steps);
  const losses = [...findRenumberedFields(older, build, steps), ...findStateLosses(older, build, steps)].map(
    (loss): Loss => {
      const table = tables.get(loss.name.split('.')[0]!);
      return table ? { ...loss, table } : loss;
    },
  );
  if (!steps.some(({ by }) => by)) return losses;
  // A method that never names a field does not convert it. Earlier methods were checked at their release.
  const isCurrent = steps.length === 1 && steps[0]!.by === 'self';
  return losses.filter(
    ({ code, name, table }) =>
      table === 'whole' ||
      (isCurrent && table && !build.model.evolution.migrate?.tables?.includes(name.split('.')[0]!)) ||
      (code === 'field-dropped' && !name.includes('.')) ||
      (isCurrent && !build.model.code.migrate.names.has(name.split('.').at(-1)!)),
  );
}

function describeLoss(
  { code, detail, name, table }: Loss,
  build: Build,
  origin: string,
  types: string,
): Finding {
  const [member = ''] = name.split('.');
  const place = {
    code,
    position: build.positions.get(member) ?? build.model.position,
    subject: `${build.name}.${member}`,
  };
  const adviseInternal = (kind: string): string =>
    `Keep it as it was, with \`@${kind}({ internal: true })\`, and give the new one another name. If it was only renamed, write \`@${kind}({ was: '${name}' })\`.`;
  const convert = describeMigrate(
    build,
    types,
    IDENTIFIER.test(member) ? member : undefined,
    table !== undefined,
  );
  const drop =
    member === name
      ? `If it was renamed, write \`@field({ was: '${name}' })\` before the new field. To discard the data, write \`static override readonly dropped = ['${name}'];\`. To move it, read it here:${describeMigrate(build, types)}`
      : `Move or remove that property, as in \`({ ${name.split('.').at(-1)}: _, ...rest }) => rest\`:${convert}`;
  const isStep = isWorkflow(build) || findOlderKind(member, build) === 'qry';
  const texts: Record<Loss['code'], Pick<Finding, 'message' | 'remedy'>> = {
    'field-changed': {
      message: `the stored data of ${origin} does not fit the new type: ${detail}`,
      remedy: `Make the type accept the old values too, or convert them:${convert}`,
    },
    'field-dropped': {
      message: `the stored data of ${origin} would be lost: ${detail}`,
      remedy: drop,
    },
    'deferred-command-changed': {
      message: `${isStep ? 'runs of a workflow' : 'pending timers or messages'} may call it as ${origin} declares it, but ${detail}`,
      remedy: adviseInternal(findOlderKind(member, build)),
    },
    'awaited-result-changed': {
      message: `runs of a workflow may rely on its result as ${origin} declares it, but ${detail}`,
      remedy:
        member === 'status'
          ? 'Make the result of `run` accept the old values too, or write a new workflow. The result of a child cannot change at all.'
          : 'Keep it as it was, and give the new one another name.',
    },
    'event-changed': {
      message: `undelivered events have the type of ${origin}, but ${detail}`,
      remedy: `Make the type accept the old values too. Or: ${adviseInternal('sub')}`,
    },
    'enum-renumbered': {
      message: `pending timers, messages, events or runs have the values of ${origin}, but ${detail}`,
      remedy: KEEP_MEMBERS,
    },
  };
  const keep = `A migration cannot change the keys of a table, or read its rows. Keep the table until commands have moved them. To discard them, write \`static override readonly dropped = ['${name}'];\`. If it was renamed, write \`@field({ was: '${name}' })\` before the new field.`;
  const special = table === 'whole' ? keep : findWorkflowRemedy(code, member, build);
  return { ...place, ...texts[code], remedy: special ?? texts[code].remedy };
}

function findOlderKind(member: string, { draft, releases }: Build): string {
  const operations = [draft, ...releases].flatMap((older) => older?.operations ?? []);
  return operations.find(({ name }) => name === member)?.kind ?? 'cmd';
}

/** A workflow has no `migrate()`, and only one `run`. */
function findWorkflowRemedy(code: Loss['code'], member: string, build: Build): string | undefined {
  if (!isWorkflow(build)) return undefined;
  if (code === 'field-changed' || code === 'field-dropped')
    return `Earlier runs still write this field with its old type. Declare a new field for the new type, and discard the old one with \`static override readonly dropped = ['${member}'];\`.`;
  if (code === 'deferred-command-changed' && member === 'start')
    return 'Make `run` accept the old arguments too, or write a new workflow.';
  return undefined;
}
