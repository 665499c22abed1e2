/**
 * Finds secrets that are used as keys. Keys appear in paths, cursors and logs, where nothing can mask them.
 */
import { listEntryTypes } from '../indexes.js';
import { type ClassModel, isIndexMember, type MemberModel } from '../model.js';
import type { Finding, Position } from '../problem.js';
import { type Definitions, getTypeParts, resolveType, type TypeModel } from '../type-model.js';

export function checkSecrets(model: ClassModel): readonly Finding[] {
  const { definitions } = model;
  const report = (name: string, position: Position, place: string | undefined): readonly Finding[] => {
    if (place === undefined) return [];
    return [
      {
        code: 'type-secret-key',
        position,
        subject: `${model.name ?? ''}.${name}`,
        message: `uses a Secret as ${place}, but keys are compared and shown without a mask`,
        remedy: 'Use an ID as the key, keep the Secret in the value, and compare it with `equals()`.',
      },
    ];
  };
  const fields = model.kind === 'machine' ? model.state.fields : [];
  return [
    ...model.members.flatMap((member) =>
      report(member.name, member.position, findInMember(member, definitions)),
    ),
    ...fields.flatMap(({ name, position, type }) =>
      report(name, position, type && findInContainers([type], definitions)),
    ),
  ];
}

function findInMember(member: MemberModel, definitions: Definitions): string | undefined {
  const parameters = member.parameters.map(({ type }) => type);
  if (member.form === 'event' && containsSecret(parameters, definitions)) return 'a parameter of an event';
  if (isIndexMember(member) && hasSecretIndexKey(member.result, definitions)) return 'the key of an index';
  return findInContainers([...parameters, member.result], definitions);
}

export function hasSecretIndexKey(result: TypeModel, definitions: Definitions): boolean {
  const keys = listEntryTypes(result, definitions)
    .flatMap(getTypeParts)
    .filter(({ step }) => step === '.key' || step === '.keys');
  return containsSecret(
    keys.map(({ type }) => type),
    definitions,
  );
}

/** The model of a table is a Map. */
function findInContainers(roots: readonly TypeModel[], definitions: Definitions): string | undefined {
  for (const type of listReachable(roots, definitions)) {
    if (type.kind === 'map' && containsSecret([type.key], definitions)) return 'the key of a Map or table';
    if (type.kind === 'set' && resolveType(type.element, definitions).kind === 'secret')
      return 'the element of a Set';
  }
  return undefined;
}

function containsSecret(roots: readonly TypeModel[], definitions: Definitions): boolean {
  return listReachable(roots, definitions).some(({ kind }) => kind === 'secret');
}

function listReachable(roots: readonly TypeModel[], definitions: Definitions): readonly TypeModel[] {
  const all = new Set(roots);
  for (const type of all) {
    if (type.kind === 'named') all.add(definitions.get(type.definition)!.structure);
    for (const part of getTypeParts(type)) all.add(part.type);
  }
  return [...all];
}
