import { DecoraftError } from 'decoraft/internal/base';
import { type ApiTarget, createOpenApi } from 'decoraft/internal/protocol';
import { isWorkflowModel, type NamedClass } from '../model.js';
import { toMarkdown } from './documentation.js';
import { createOperationTable, createServiceTable } from './operations.js';

/** A class as `startNode` receives it. Its source does not say under which names it is served. */
export interface ServedClass {
  /** The key in `machines` or `services`. */
  readonly name: string;
  readonly className: string;
  /** Whether it is passed to `entities`. */
  readonly isEntities: boolean;
}

/** Emits the document that a node serves, and adds the comments of the classes. */
export function emitOpenApi(classes: readonly NamedClass[], served?: readonly ServedClass[]): string {
  const targets = (served ?? classes.map(toDefault)).map((each) => toTarget(findClass(classes, each), each));
  return `${JSON.stringify(createOpenApi(targets), undefined, 2)}\n`;
}

function toDefault(model: NamedClass): ServedClass {
  const { name } = model;
  return {
    name: name.replace(/^./, (first) => first.toLowerCase()),
    className: name,
    isEntities: isWorkflowModel(model),
  };
}

function findClass(classes: readonly NamedClass[], { className, isEntities }: ServedClass): NamedClass {
  const candidates = classes.filter(({ kind }) => kind === 'machine' || !isEntities);
  const [found, other] = candidates.filter(({ name }) => name === className);
  if (found && !other) return found;
  const message = other
    ? `${found?.sourcePath} and ${other.sourcePath} both declare ${className}; pass only one of these files`
    : `found no class ${className}; choose one of ${candidates.map(({ name }) => name).join(', ')}`;
  throw new DecoraftError('InvalidArgument', message);
}

function toTarget(model: NamedClass, { isEntities, name }: ServedClass): ApiTarget {
  const table = model.kind === 'service' ? createServiceTable(model) : createOperationTable(model);
  const operations = ('methods' in table ? table.methods : table.operations).map((operation, at) => ({
    ...operation,
    description: describe(model.members[at]?.documentation),
  }));
  const kind = isEntities ? 'entities' : model.kind;
  return { name, kind, operations, types: table.types, description: describe(model.documentation) };
}

function describe(comment: string | undefined): string | undefined {
  return toMarkdown(comment).join('\n\n') || undefined;
}
