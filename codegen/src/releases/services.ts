/**
 * A run ends on its release, but calls the services of the current build. So each release of a workflow
 * records the methods that it calls, and these methods must keep accepting its calls until it is pruned.
 */
import { compareText, stableHash } from 'decoraft/internal/base';
import {
  describeDifference,
  findResultDifferences,
  parseSchema,
  parseSignature,
  schemaText,
} from 'decoraft/internal/protocol';
import { resolve } from 'pathe';
import { describeRenumbered, getOperationMembers } from '../lock/enums.js';
import { signatureText, typeText } from '../lock/lock-text.js';
import {
  type CalledService,
  type CurrentClass,
  getReferencedTypes,
  type LockedClass,
  type LockedMachine,
  type LockedOperation,
} from '../lock/lock.js';
import type { ServiceUse } from '../model.js';
import type { Finding } from '../problem.js';
import { findCallChange } from './losses.js';
import { listDistinct, type ReleasedClass } from './folder.js';

/** A service whose file this run has not read is only known from the lock, and has no positions. */
export type KnownService = LockedClass & Partial<Pick<CurrentClass, 'model' | 'positions'>>;

type Caller = LockedMachine & Pick<CurrentClass, 'model'> & { readonly releases: readonly ReleasedClass[] };

/** @param root The directory of the lock. */
export function listCalledServices(
  uses: readonly ServiceUse[],
  services: readonly LockedClass[],
  root: string,
): readonly CalledService[] {
  const findClass = ({ sourcePath, type }: ServiceUse): LockedClass | undefined =>
    services.find(({ name, source }) => name === type && resolve(root, source) === sourcePath);
  // An interface or a base class stands for each service that has all methods which are called through it.
  const mayImplement = (service: LockedClass, { type }: ServiceUse): boolean => {
    const methods = uses.filter((use) => use.type === type && use.kind === 'method');
    return methods.length > 0 && methods.every(({ name }) => findMethod(service, name));
  };
  return services
    .toSorted((one, other) => compareText(one.name, other.name) || compareText(one.source, other.source))
    .flatMap((service) => {
      const own = uses.filter((use) => {
        const named = findClass(use);
        return named ? named === service : mayImplement(service, use);
      });
      return describeCalls(service, own) ?? [];
    });
}

function describeCalls(service: LockedClass, uses: readonly ServiceUse[]): CalledService | undefined {
  const listNames = (kind: ServiceUse['kind']): readonly string[] =>
    [...new Set(uses.filter((use) => use.kind === kind).map(({ name }) => name))].toSorted();
  const methods = listNames('method').flatMap((name) => findMethod(service, name) ?? []);
  if (methods.length === 0) return undefined;
  const types = getReferencedTypes(methods, [], service.types);
  const typeNames = Object.keys(types).toSorted();
  const enums = methods
    .filter((method) => method.enums)
    .map((method) => [method.name, getOperationMembers([method, service])] as const);
  return {
    service: service.name,
    source: service.source,
    registrations: listNames('registration'),
    methods: Object.fromEntries(methods.map((method) => [method.name, signatureText(method)])),
    types: Object.fromEntries(typeNames.map((name) => [name, typeText(types[name]!)])),
    ...(enums.length > 0 && { enums: Object.fromEntries(enums) }),
  };
}

/** Reports each method that would refuse or misread the calls of a release, once. */
export function checkCalledServices(caller: Caller, services: readonly KnownService[]): readonly Finding[] {
  const findings = new Map<string, Finding>();
  for (const { called, release } of listKeptCalls(caller)) {
    const successors = findSuccessors(called, caller, services);
    for (const [method, signature] of Object.entries(called.methods)) {
      const report = (detail: string, service?: KnownService): void => {
        const subject = `${service?.name ?? called.service}.${method}`;
        findings.set(subject, {
          code: 'called-service-changed',
          position: service?.positions?.get(method) ?? (service?.model ?? caller.model).position,
          subject,
          message: `runs of release ${release} of ${caller.name} may call it as \`${signature}\`, but ${detail}`,
          remedy: `Keep it as it was, and give the new one another name. You can delete it when those runs have ended, and \`npx decoraft release --prune REF\` has pruned release ${release}.`,
        });
      };
      if (successors.length === 0) report(`the service ${called.service} no longer exists`);
      for (const service of successors) {
        const detail = findMethodChange(called, method, service);
        if (detail !== undefined) report(detail, service);
      }
    }
  }
  return [...findings.values()];
}

/** Returns `MachineFacts.earlierServiceCalls`. Only a node can tell which services are registered. */
export function listEarlierServiceCalls(caller: Caller): Readonly<Record<string, number>> | undefined {
  const current = new Set(caller.code.services?.flatMap(listStepNames));
  const earlier = listKeptCalls(caller)
    .flatMap(({ called, release }) => listStepNames(called).map((step) => [step, release] as const))
    .filter(([step]) => !current.has(step));
  return earlier.length > 0 ? Object.fromEntries(earlier) : undefined;
}

function listStepNames({ methods, registrations }: CalledService): readonly string[] {
  return registrations.flatMap((name) => Object.keys(methods).map((method) => `${name}.${method}`));
}

function listKeptCalls({ releases }: Caller) {
  return listDistinct(releases).flatMap(({ code, release }) =>
    (code.services ?? []).map((called) => ({ called, release: release.number })),
  );
}

/**
 * Returns the classes that now receive the calls of a release. Its class may be renamed, moved or replaced.
 */
function findSuccessors(
  called: CalledService,
  { code }: Caller,
  services: readonly KnownService[],
): readonly KnownService[] {
  const registered = (code.services ?? []).filter(({ registrations }) =>
    registrations.some((name) => called.registrations.includes(name)),
  );
  const bestFirst = [
    services.filter((service) => registered.some((each) => isClass(service, each))),
    services.filter((service) => isClass(service, called)),
    services.filter(({ name }) => name === called.service),
    services.filter((service) => Object.keys(called.methods).every((name) => findMethod(service, name))),
  ];
  const found = bestFirst.find(({ length }) => length > 0) ?? [];
  // An interface may stand for several classes, each of which has a record of its own.
  const same = found.find((service) => isClass(service, called));
  return same ? [same] : found;
}

function findMethodChange(called: CalledService, name: string, service: LockedClass): string | undefined {
  const own = findMethod(service, name);
  if (!own) return 'it no longer exists';
  if (own.kind !== 'unary') return 'it now has a stream';
  const signature = parseSignature(called.methods[name]!);
  const was: LockedOperation = { ...signature, id: own.id, kind: own.kind, isInternal: false, names: [] };
  const types = Object.entries(called.types).map(([type, text]) => [type, parseSchema(text)] as const);
  const older = { ...service, types: Object.fromEntries(types) };
  const [renumbered] = describeRenumbered(called.enums?.[name] ?? {}, getOperationMembers([own, service]));
  const change = renumbered ?? findCallChange(was, older, service) ?? findPossibleSwap(was, older, own);
  if (change !== undefined || was.result.kind === 'void') return change;
  const [difference] = findResultDifferences(
    { operation: own, types: service.types },
    { operation: was, types: older.types },
    { older: 'now', newer: 'before' },
  );
  return difference && describeDifference(difference);
}

/** Only names tell two parameters of one type apart: `pay(from, to)` may have become `pay(payee, payer)`. */
function findPossibleSwap(
  was: LockedOperation,
  { types }: LockedClass,
  own: LockedOperation,
): string | undefined {
  const renamedByType = new Map<string, string>();
  for (const [at, { name, schema }] of was.parameters.entries()) {
    if (own.parameters[at]?.name === name) continue;
    const type = schemaText(schema, types);
    const other = renamedByType.get(type);
    if (other) return `the parameters ${other} and ${name} both have new names, and may have changed places`;
    renamedByType.set(type, name);
  }
  return undefined;
}

function isClass({ name, source }: LockedClass, called: CalledService): boolean {
  return name === called.service && source === called.source;
}

/** Finds a method as a node does for a workflow: by its current name, or else by its first one. */
function findMethod({ operations }: LockedClass, name: string): LockedOperation | undefined {
  return (
    operations.find((each) => each.name === name) ?? operations.find(({ id }) => id === stableHash(name))
  );
}
