/**
 * Runs the schemas that a method declares for its arguments. They check what types cannot express, on the
 * node that admits a call. Replicas never run them: their result may depend on the clock or on a library's
 * version.
 */
import {
  type ArgumentIssue,
  DecoraftError,
  getErrorMessage,
  isFromApplication,
  isThenable,
  RevealedSecrets,
  runUserCode,
} from '../base/index.js';

/** A schema of any library that implements [Standard Schema](https://standardschema.dev), version 1. */
export interface InputSchema {
  readonly '~standard': {
    readonly version: 1;
    readonly validate: (value: unknown) => SchemaResult | Promise<SchemaResult>;
  };
}

interface SchemaResult {
  readonly value?: unknown;
  readonly issues?: readonly SchemaIssue[] | undefined;
}

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: unknown })[] | undefined;
}

/** One schema for each parameter of a method; `undefined` for a parameter without one. */
export type InputSchemas = readonly (InputSchema | undefined)[];

/** A parameter with a schema. */
export interface InputParameter {
  readonly name: string;
  readonly schema: InputSchema;
  /** The position of its argument. */
  readonly at: number;
  /** If true, the schema receives an array of all arguments from {@link at} on. */
  readonly isRest: boolean;
}

/**
 * Reads the option `input` of a decorator. Rejects a single `undefined`: a constant that a circular import
 * has not initialised must not turn validation off.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function toInputSchemas(input: unknown): InputSchemas {
  const schemas: readonly unknown[] = Array.isArray(input) ? input : [input];
  const given = schemas.filter((schema) => schema !== undefined);
  if (given.length > 0 && given.every(isSchema)) return schemas as InputSchemas;
  throw new DecoraftError(
    'InvalidArgument',
    'the option input must be a Standard Schema, such as z.string(), or an array with one for each parameter, ' +
      `got ${schemas.map((schema) => (isSchema(schema) ? 'a schema' : typeof schema)).join(', ') || '[]'}`,
  );
}

function isSchema(value: unknown): boolean {
  return typeof Object(Object(value)['~standard']).validate === 'function';
}

/**
 * Assigns schemas to the parameters of a method.
 *
 * @param first The position of the first argument of the method: 1 after the key of an entity.
 * @throws DecoraftError `InvalidArgument` if there are more schemas than parameters.
 */
export function getInputParameters(
  { parameters, rest }: { readonly parameters: readonly Named[]; readonly rest?: Named },
  schemas: InputSchemas,
  where: string,
  first = 0,
): readonly InputParameter[] {
  const names = [...parameters, ...(rest ? [rest] : [])].slice(first).map(({ name }) => name);
  if (schemas.length > names.length) {
    const message = `${where} has ${names.length} parameter(s), but its option input has ${schemas.length} schema(s); remove the others, or run \`decoraft generate\``;
    throw new DecoraftError('InvalidArgument', message);
  }
  return schemas.flatMap((schema, index) => {
    const at = first + index;
    return schema ? [{ name: names[index]!, schema, at, isRest: at === parameters.length }] : [];
  });
}

interface Named {
  readonly name: string;
}

/**
 * Returns the arguments with the outputs of their schemas.
 *
 * @param where Names the call in messages: `users.add`.
 * @throws DecoraftError `InvalidArgument` with the issues of all arguments; without issues if a schema throws
 *   or returns a promise.
 */
export function parseInput(
  parameters: readonly InputParameter[],
  args: readonly unknown[],
  where: string,
): readonly unknown[] {
  let output = [...args];
  const issues: ArgumentIssue[] = [];
  let count = 0;
  const revealed = new RevealedSecrets();
  for (const parameter of parameters) {
    const { at, isRest, name } = parameter;
    const result = validate(parameter, isRest ? args.slice(at) : args[at], where, revealed);
    if (result.issues) {
      // An empty list is a failure too.
      const found = result.issues.length > 0 ? result.issues : [{ message: 'is invalid' }];
      count += found.length;
      for (let index = 0; index < found.length && issues.length < MAX_ISSUES; index++)
        issues.push(toArgumentIssue(name, found[index]!, revealed));
    } else if (isRest) output = Array.from({ length: at }, (_, index) => output[index]).concat(result.value);
    else if (at < args.length || result.value !== undefined) output[at] = result.value;
  }
  if (count > 0) throw createIssuesError(where, issues, count);
  return output;
}

function validate(
  { name, schema }: InputParameter,
  value: unknown,
  where: string,
  revealed: RevealedSecrets,
): SchemaResult {
  let result: SchemaResult | Promise<SchemaResult>;
  try {
    result = runUserCode(() => revealed.run(() => schema['~standard'].validate(value)));
  } catch (cause) {
    const message = `${where}: the schema of ${name} threw: ${shorten(getErrorMessage(cause))}`;
    const isBug = !isFromApplication(cause) && !(cause instanceof DecoraftError);
    throw new DecoraftError('InvalidArgument', message, { cause, data: isBug ? { isBug } : undefined });
  }
  if (!isThenable(result)) return result;
  // Zod returns a rejected promise if a refinement or transform throws.
  result.then(undefined, () => undefined);
  throw new DecoraftError(
    'InvalidArgument',
    `${where}: the schema of ${name} threw or is asynchronous; it must return its issues at once`,
  );
}

/** The caller controls the number of issues, and the keys and values that they quote. */
const MAX_ISSUES = 100;
const MAX_ISSUES_LENGTH = 8_192;
const MAX_TEXT_LENGTH = 256;
const MAX_PATH_LENGTH = 16;

function toArgumentIssue(
  parameter: string,
  { message, path = [] }: SchemaIssue,
  revealed: RevealedSecrets,
): ArgumentIssue {
  // Not `path.map`: libraries subclass Array.
  const keys = Array.from({ length: Math.min(path.length, MAX_PATH_LENGTH) }, (_, at) => {
    const step = path[at];
    const key: unknown = typeof step === 'object' && step !== null ? step.key : step;
    if (Number.isFinite(key)) return key as number;
    // The key of a Map may be any value, and an element of a Set has none.
    return typeof key === 'string' ? shorten(key) : '';
  });
  return { path: [parameter, ...keys], message: shorten(revealed.maskText(message)) };
}

function shorten(text: string): string {
  return (text.length > MAX_TEXT_LENGTH ? `${text.slice(0, MAX_TEXT_LENGTH - 1)}…` : text).toWellFormed();
}

function createIssuesError(where: string, found: readonly ArgumentIssue[], count: number): DecoraftError {
  let length = 0;
  const issues = found.filter(
    (issue) => (length += [issue.message, issue.path].join().length) <= MAX_ISSUES_LENGTH,
  );
  const { message, path } = found[0]!;
  const more = count > 1 ? ` (and ${count - 1} more)` : '';
  return new DecoraftError('InvalidArgument', `${where}: ${path.join('.')}: ${message}${more}`, {
    data: { issues, message, isFromApplication: true },
  });
}
