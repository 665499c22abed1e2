import { useState } from 'preact/hooks';
import type { Cluster, LiveQuery } from '../../src/toolkit/client/index.js';
import {
  checkEnteredArguments,
  describeSchema,
  getUnionOptions,
  isEngineIndex,
  isIndex,
  isOperatorCommand,
  type NamedTypes,
  type Operation,
  type ParameterSchema,
  parseEnteredValue,
  takesEntityKey,
  toInternalCall,
  toJson,
} from '../../src/toolkit/protocol/index.js';
import {
  type ReflectedMachine,
  REFLECTION_SERVICE,
  ReflectionClient,
} from '../../src/toolkit/service/client.js';
import { Badge, Placeholder } from '../components.js';
import type { ViewProps } from '../connection.js';
import { type Loaded, settle, useLive, usePoll } from '../hooks.js';

/** Objects below this depth, and thus recursive types, are entered as JSON. */
const MAX_DEPTH = 3;
const HINTS: Readonly<Record<string, string>> = {
  array: 'JSON: […]',
  set: 'JSON: […]',
  tuple: 'JSON: […]',
  map: 'JSON: [[key, value], …]',
  object: 'JSON: {…}',
  record: 'JSON: {…}',
  unknown: 'JSON or text',
  bytes: 'Base64',
  date: '2030-01-31T12:00Z',
};

/** A parameter or property in the form. */
interface Field extends ParameterSchema {
  /** The name of its control. */
  readonly path: string;
  readonly hint: string | undefined;
  /** The fields of an object. */
  readonly properties: readonly Field[] | undefined;
  /** All values as JSON, if the type has only literals. */
  readonly choices: readonly string[] | undefined;
}

function toFields(
  parameters: readonly ParameterSchema[],
  types: NamedTypes,
  parent: readonly number[] = [],
): Field[] {
  return parameters.map((parameter, at) => {
    const path = [...parent, at];
    const all = getUnionOptions(parameter.schema, types);
    const options = all.filter(({ kind }) => kind !== 'void');
    const [first, second] = options;
    const isExpanded = first?.kind === 'object' && !second && parent.length < MAX_DEPTH;
    const choices = options.flatMap((option) => {
      if (option.kind === 'boolean') return ['false', 'true'];
      return option.kind === 'literal' ? toJson(option.value) : '';
    });
    return {
      ...parameter,
      optional: parameter.optional || options.length < all.length,
      path: `field-${path.join('-')}`,
      hint: first && HINTS[first.kind],
      properties: isExpanded ? toFields(first.properties, types, path) : undefined,
      choices: choices.includes('') ? undefined : choices,
    };
  });
}

function isBlank({ path, properties }: Field, data: FormData): boolean {
  return properties?.every((property) => isBlank(property, data)) ?? !data.get(path);
}

function readField(field: Field, types: NamedTypes, data: FormData): unknown {
  if (field.optional && isBlank(field, data)) return undefined;
  if (!field.properties) return parseEnteredValue(data.get(field.path) as string, field.schema, types);
  const entries = field.properties.map((property) => [property.name, readField(property, types, data)]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}

function Control({ field: { choices, hint, name, optional, path, properties, schema } }: { field: Field }) {
  const label = (
    <code>
      <b>{name}</b>
      <span class="muted">
        {optional && '?'}
        {!properties && `: ${describeSchema(schema)}`}
      </span>
    </code>
  );
  if (properties) {
    return (
      <fieldset>
        <legend>{label}</legend>
        {properties.map((property) => (
          <Control field={property} />
        ))}
      </fieldset>
    );
  }
  return (
    <label>
      {label}
      {choices ? (
        <select name={path}>
          {['', ...choices].map((choice) => (
            <option>{choice}</option>
          ))}
        </select>
      ) : (
        <input name={path} placeholder={hint} autocomplete="off" autocapitalize="off" spellcheck={false} />
      )}
    </label>
  );
}

interface Outcome extends Loaded<unknown> {
  readonly status: string;
}

function Result({ error, status, value }: Outcome) {
  const isFresh = status === 'done' || status === 'live';
  const renderValue = () =>
    value === undefined ? <p>{status === 'done' ? 'Done.' : 'No value.'}</p> : <pre>{toJson(value, 2)}</pre>;
  return (
    <section class="card panel" role="status">
      <h2>
        Result{' '}
        {error ? (
          <Badge tone="bad">{status === 'done' && error.mayHaveHappened ? 'not confirmed' : 'failed'}</Badge>
        ) : (
          status && <Badge tone={isFresh ? 'good' : 'warn'}>{status}</Badge>
        )}
      </h2>
      {error && <pre class="bad">{error.message}</pre>}
      {!error && (isFresh || status === 'stale') && renderValue()}
      {!status && <p class="muted">Fill in the arguments and press Enter.</p>}
    </section>
  );
}

const LiveResult = ({ query }: { query: LiveQuery<unknown> }) => <Result {...useLive(query)} />;

function CallForm({
  cluster,
  machine,
  operation,
}: {
  cluster: Cluster;
  machine: ReflectedMachine;
  operation: Operation;
}) {
  const [outcome, setOutcome] = useState<Outcome>({ status: '' });
  const { id, kind, name, parameters, rest } = operation;
  const { types } = machine;
  const repeated: ParameterSchema[] = rest
    ? [{ name: `...${rest.name}`, optional: true, schema: { kind: 'array', element: rest.schema } }]
    : [];
  const fields = toFields([...parameters, ...repeated], types);
  const isRunning = outcome.status === 'running';
  const run = async (data: FormData): Promise<unknown> => {
    const args = fields.map((field) => readField(field, types, data));
    if (rest) args.push(...[args.pop() ?? []].flat());
    while (args.at(-1) === undefined && parameters[args.length - 1]?.optional) args.pop();
    checkEnteredArguments(operation, types, args, `${machine.name}.${name}`);
    const call = { machine: machine.name, operation: id, name, args, isIndex: isIndex(operation) };
    if (operation.internal) {
      const key = takesEntityKey(operation) ? (args[0] as string) : undefined;
      return cluster.command(toInternalCall({ ...call, key }));
    }
    return kind === 'cmd' ? cluster.command(call) : cluster.live(call);
  };
  return (
    <div class="split">
      <form
        class="card panel"
        onSubmit={(event) => {
          event.preventDefault();
          if (isRunning) return;
          setOutcome({ status: 'running' });
          void settle(run(new FormData(event.currentTarget))).then((result) =>
            setOutcome({ ...result, status: 'done' }),
          );
        }}
      >
        <h2>Arguments</h2>
        {operation.internal && (
          <p class="notice warn">This command is internal: it may trust its arguments.</p>
        )}
        {fields.length === 0 && <p class="muted">This method has none.</p>}
        {fields.map((field) => (
          <Control field={field} />
        ))}
        <button class="primary" aria-disabled={isRunning}>
          {kind === 'cmd' ? 'Run command' : 'Follow query'}
        </button>
      </form>
      {kind === 'qry' && outcome.value ? (
        <LiveResult query={outcome.value as LiveQuery<unknown>} />
      ) : (
        <Result {...outcome} />
      )}
    </div>
  );
}

async function listMethods(cluster: Cluster) {
  const reflection = new ReflectionClient(cluster, REFLECTION_SERVICE);
  const names = (await reflection.list()).filter(({ group }) => group === cluster.groupName);
  const described = await Promise.all(names.map(({ name }) => reflection.describe(name)));
  return described.flat().flatMap((machine) => {
    if (machine.kind !== 'machine' || machine.group !== cluster.groupName) return [];
    const callable = machine.operations.filter((each) =>
      each.internal ? isOperatorCommand(machine.name, each) : each.kind !== 'sub' && !isEngineIndex(each),
    );
    return callable.map((operation) => ({ name: `${machine.name}.${operation.name}`, machine, operation }));
  });
}

export function Call({ cluster }: ViewProps) {
  const source = usePoll(() => listMethods(cluster), [], 5_000);
  const [selected, select] = useState('');
  const { value: methods = [] } = source;
  const method =
    methods.find(({ name }) => name === selected) ??
    methods.find(({ operation }) => !operation.internal) ??
    methods[0];
  if (!method) return <Placeholder source={source}>This group has no machines.</Placeholder>;
  return (
    <>
      <div class="toolbar">
        <select
          aria-label="Method"
          aria-keyshortcuts="/"
          value={method.name}
          onChange={(event) => select(event.currentTarget.value)}
        >
          {Object.entries({ cmd: 'Commands', qry: 'Queries', internal: 'Internal commands' }).map(
            ([kind, label]) => (
              <optgroup label={label}>
                {methods.map(
                  ({ name, operation }) =>
                    (operation.internal ? 'internal' : operation.kind) === kind && <option>{name}</option>,
                )}
              </optgroup>
            ),
          )}
        </select>
      </div>
      <CallForm key={method.name} cluster={cluster} {...method} />
    </>
  );
}
