/**
 * The compiler decides which values have a type, and nodes must agree. `docs/machines/values.md` lists the
 * exceptions. `DECORAFT_TEST_SCALE=25` draws 5,000 types.
 */
import { isPlainObject } from 'decoraft/internal/protocol';
import * as fc from 'fast-check';
import { isDeepStrictEqual } from 'node:util';
import { expect, test } from 'vitest';
import { seeds } from '../../support/seeds.js';
import { assignLiteral, assignVariable, judge, toLiteral } from './judge.js';
import { MachineProject } from './machine-project.js';
import { DECLARATIONS, drawTypes, NOMINAL } from './random-types.js';
import { generateMachine, type Outcome, REFUSED, sendValues, throughJson } from './send-values.js';

const TYPES = 200;
const VALUES = 20;
/** These exceptions are recognised by the text of a type, so their number is limited too. */
const LOSS = 'rare exception';

interface Case extends Outcome {
  readonly type: string;
  readonly hasWarning: boolean;
  readonly isLiteral: (value: unknown) => boolean;
  readonly isVariable: (value: unknown) => boolean;
}

test.each(seeds(1))(
  'nodes accept the values that the compiler accepts, and no others: seed %i',
  { tags: 'long' },
  async (seed) => {
    const cases = await run(seed);
    const verdicts = cases.flatMap((each) =>
      [judgeSocket, judgeHttp, judgeOpenApi].map((check) => ({ each, verdict: check(each) })),
    );
    const counts: Record<string, number> = {};
    for (const { verdict } of verdicts) counts[verdict] = (counts[verdict] ?? 0) + 1;
    if (seeds(1).length > 1) console.log(JSON.stringify(counts));
    const wrong = verdicts.filter(({ verdict }) => verdict.startsWith('WRONG'));
    const examples = new Map(wrong.map(({ each, verdict }) => [`${verdict}: ${each.type}`, describe(each)]));
    expect(Object.fromEntries(examples)).toEqual({});
    const lossy = new Set(
      verdicts.filter(({ verdict }) => verdict.startsWith(LOSS)).map(({ each }) => each.at),
    );
    expect(lossy.size).toBeLessThan(TYPES / 20);
    for (const verdict of ['unchanged', 'refused', 'lost excess properties'])
      expect(counts[verdict]).toBeGreaterThan(TYPES / 4);
  },
);

async function run(seed: number): Promise<readonly Case[]> {
  const project = new MachineProject();
  const types = await fc.sample(fc.noBias(drawTypes(3)), { seed, numRuns: TYPES });
  const samples = await Promise.all(
    types.map(({ values }, at) => fc.sample(fc.noBias(values), { seed: seed + at, numRuns: VALUES })),
  );
  const trials = samples.flatMap((values, at) => values.map((value) => ({ at, value })));
  const warned = generateMachine(
    project,
    types.map(({ text }) => text),
  );
  const outcomes = await sendValues(project, trials);
  const statements = outcomes.flatMap(({ at, overHttp, overSocket, value }) =>
    [value, withoutUndefined(value), overSocket, overHttp]
      .filter((each) => each !== REFUSED)
      .flatMap((each) => [assignLiteral(`Type${at}`, each), ...assignVariable(`Type${at}`, each)]),
  );
  const aliases = types.map(({ text }, at) => `type Type${at} = ${text};`).join('\n');
  const accepted = judge(project.directory, NOMINAL.erased + DECLARATIONS + aliases, statements);
  return outcomes.map((outcome) => ({
    ...outcome,
    type: types[outcome.at]!.text,
    hasWarning: warned.has(outcome.at),
    isLiteral: (value) => accepted.has(assignLiteral(`Type${outcome.at}`, value)),
    isVariable: (value) => assignVariable(`Type${outcome.at}`, value).some((each) => accepted.has(each)),
  }));
}

function describe({ overHttp, overSocket, value }: Case): string {
  return [value, overSocket, overHttp]
    .map((each) => (each === REFUSED ? 'refused' : toLiteral(each)))
    .join(' → ');
}

function judgeSocket(each: Case): string {
  const { isLiteral, overSocket, value } = each;
  if (isLiteral(value)) return isDeepStrictEqual(overSocket, value) ? 'unchanged' : excuseLoss(each);
  if (overSocket === REFUSED) return 'refused';
  if (!isPartOf(overSocket, value)) return 'WRONG: more than properties was lost';
  return isLiteral(overSocket) ? 'lost excess properties' : excuse(each, overSocket);
}

/** Explains why a valid literal has not arrived unchanged. */
function excuseLoss({ overSocket, type, value }: Case): string {
  const hasLostOnlyLists = isDeepStrictEqual(omit(overSocket, isList), omit(value, isList));
  if ((overSocket === REFUSED || hasLostOnlyLists) && /Record<[^,]*number/.test(type))
    return `${LOSS}: an array or string is not a record`;
  if (overSocket === REFUSED && /Deep<(?:List<|\("a" \| \(string)/.test(type))
    return `${LOSS}: an object is not a mapped array or string`;
  if (isPartOf(overSocket, value) && /\?: \(\{[^{}]*"kind": [^{}]*} & \{[^{}]*"kind"/.test(type))
    return `${LOSS}: a contradiction counts as never`;
  return 'WRONG: a valid value is changed or refused';
}

/** Explains why a command has received a value that is not a valid literal. */
function excuse({ hasWarning, isVariable, type }: Case, received: unknown): string {
  if (hasWarning) return 'exception: the generator has warned';
  const hasStray =
    toLiteral(received).includes('"extra"') &&
    !/unknown|\{}|Omit<\{ "b"[^;]*}, |object|string[>\],]/.test(type);
  if (isVariable(received) && !hasStray && /[|&]|Either|Tree/.test(type))
    return 'exception: another part of the type declares a property';
  if (/undefined|unknown/.test(type)) return 'exception: absent counts as undefined';
  return 'WRONG: an invalid value is accepted';
}

function judgeHttp(each: Case): string {
  const { isLiteral, overHttp, overSocket, value } = each;
  if (isDeepStrictEqual(overHttp, overSocket)) return 'HTTP agrees';
  const isValid =
    isLiteral(value) && isLiteral(withoutUndefined(value)) && isDeepStrictEqual(overSocket, value);
  if (isValid && (overHttp === REFUSED || !isDeepStrictEqual(throughJson(overHttp), throughJson(value))))
    return 'WRONG: HTTP changes or refuses a valid value';
  return overHttp === REFUSED || isLiteral(overHttp)
    ? 'exception: another value has the same JSON'
    : excuse(each, overHttp);
}

function judgeOpenApi({ fitsOpenApi, overHttp, type }: Case): string {
  if (fitsOpenApi === (overHttp !== REFUSED)) return 'OpenAPI agrees';
  if (fitsOpenApi && /Tree<|\[\.\.\.|\$\{[^`]*\$\{/.test(type)) return 'exception: JSON Schema is wider';
  return `WRONG: OpenAPI ${fitsOpenApi ? 'accepts' : 'refuses'} it`;
}

const isList = (value: unknown): boolean => Array.isArray(value) || typeof value === 'string';

/** JSON has no such properties. */
const withoutUndefined = (value: unknown): unknown => omit(value, (part) => part === undefined);

/** Removes properties by their values, at all depths. */
function omit(value: unknown, isOmitted: (part: unknown) => boolean): unknown {
  if (!isPlainObject(value)) return Array.isArray(value) ? value.map((part) => omit(part, isOmitted)) : value;
  const kept = Object.entries(value).filter(([, part]) => !isOmitted(part));
  return Object.fromEntries(kept.map(([name, part]) => [name, omit(part, isOmitted)]));
}

/** Whether a value equals another one, except that it lacks properties. */
function isPartOf(part: unknown, whole: unknown): boolean {
  if (isPlainObject(part) && isPlainObject(whole))
    return Object.entries(part).every(
      ([name, value]) => Object.hasOwn(whole, name) && isPartOf(value, whole[name]),
    );
  if (![Array, Set, Map].some((kind) => part instanceof kind && whole instanceof kind))
    return isDeepStrictEqual(part, whole);
  const [left, right] = [part, whole].map((each) => [...(each as Iterable<unknown>)]);
  return left!.length === right!.length && left!.every((value, at) => isPartOf(value, right![at]));
}
