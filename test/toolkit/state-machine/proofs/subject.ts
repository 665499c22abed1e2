/** Compiles methods as a release does, and runs them on two replicas: one with their proofs, and one without. */
import type { LoggedPrincipal } from 'decoraft/internal/base';
import {
  createArgumentsEncoder,
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  machineId,
  operationId,
  type Outcome,
  type Proposal,
  type SessionId,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import {
  defineOperations,
  getDefinition,
  loadProgram,
  type StateMachine,
} from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { proveClasses, type ProvedMethod } from '../../../../codegen/dist/proofs/prove.js';
import { type Files, Project } from '../../../project/project.js';
import { toReleased } from '../../../project/released-function.js';
import { getRawInstance } from '../../../support/damage.js';
import { FullReplica } from '../../../support/replicas.js';

export interface Method extends ProvedMethod {
  readonly body: string;
}

export interface SubjectOptions {
  /** Precedes the class. */
  readonly before?: string;
  /** Further members of the class. */
  readonly members?: string;
  /** Follows the class. */
  readonly after?: string;
  readonly base?: string;
  readonly hasLegacyDecorators?: boolean;
  readonly files?: Files;
}

const ITEM = '{ id: number; n: number; tags: string[]; when?: Date }';
const PARAMETERS = `n: number, item: ${ITEM}, bytes: Uint8Array, items: ${ITEM}[]`;

function writeClass(methods: readonly Method[], options: SubjectOptions): string {
  const { after = '', base = 'StateMachine', before = '', members = '' } = options;
  return `import { cmd, DecoraftError, event, qry, ref, StateMachine, sub, table } from 'decoraft';
${before}
export class Subject extends ${base} {
  static access = 'everybody';
  list = Array.from({ length: 24 }, (_, id) => ({ id, n: (id * 7) % 5, tags: ['t' + id] }));
  byId = new Map(this.list.slice(0, 9).map((item) => [item.id, item]));
  item = this.list[5];
  twice = [this.list[3], this.list[1], this.list[3], Object.freeze({ id: 2, n: 1, tags: [] }), this.list[2]];
  record = { a: this.list[1], b: { id: 30, n: 3, tags: [] } };
  ids = new Set([3, 1, 2]);
  when = new Date(5);
  bytes = new Uint8Array(4);
  count = 0;
  rows = table();
  @sub onNote = event();
  ${members}
${methods.map(({ body, kind, name }) => `  @${kind} ${name}(${PARAMETERS}) { ${body} }`).join('\n')}
}
${after}`;
}

export function compileSubject(methods: readonly Method[], options: SubjectOptions = {}) {
  const compilerOptions = { target: 'esnext', experimentalDecorators: options.hasLegacyDecorators ?? false };
  const project = new Project({ ...options.files, 'subject.ts': writeClass(methods, options) });
  try {
    project.write({ 'tsconfig.json': JSON.stringify({ compilerOptions }) });
    const released = toReleased(project, 'subject.ts', 'Subject');
    const { obstacles, proofs } = proveClasses(released, [methods])[0]!;
    const lines = methods.map(({ kind, name }) => `${kind} ${name}(${PARAMETERS}): unknown`);
    const table = ['machine Subject', 'sub onNote(): unknown', ...lines].join('\n');
    const load = (isProved: boolean): new () => StateMachine => {
      const [type] = loadProgram({ ...released, ...(isProved && { proofs: [proofs] }) });
      return defineOperations(type as new () => StateMachine, table, {
        state: { fields: { rows: 'unknown' } },
      });
    };
    return { load, obstacles, proofs };
  } finally {
    project.remove();
  }
}

const ID = machineId('things');
const PRINCIPAL: LoggedPrincipal = {
  id: 'ada',
  roles: [],
  quotas: { entities: 10, storedBytes: 1e6, timers: 1_000, messages: 1_000 },
};

export const createArguments = (n: number): unknown[] => [
  n,
  { id: n, n: 2, tags: ['new'], ...(n % 2 === 0 && { when: new Date(n) }) },
  Uint8Array.from({ length: 40 + 300 * (n % 3) }, (_, at) => at + n),
  [0, 1, 2, 3, 4].map((at) => ({ id: 40 + at, n: at, tags: [] })),
];

/** One replica with a user who has quotas, and a subscriber. */
export class SubjectLog {
  readonly replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  readonly #type: new () => StateMachine;
  readonly #key: string | undefined;
  readonly #session: SessionId;

  /** @param key `undefined` for a single machine. */
  constructor(type: new () => StateMachine, key?: string) {
    this.#type = type;
    this.#key = key;
    this.replica.register('things', key === undefined ? new type() : entities(type));
    this.#append({ ...this.replica.upgrades.createFirstProposal(), onlyFirst: false });
    this.#session = getOpenedSession(this.#append({ kind: 'open-session', timeoutMs: 5_000 }), decodeValue);
    const args = encodeValue(key === undefined ? [] : [key]);
    const subscription = { machine: ID, operation: operationId('onNote'), args };
    this.#append({ kind: 'subscribe', origin: this.#nextOrigin(), ...subscription });
  }

  // oxlint-disable-next-line typescript/no-explicit-any -- The class only exists while the test runs.
  get fields(): Record<string, any> {
    return getRawInstance(this.replica, 'things', this.#key) as never;
  }

  command(name: string, n: number) {
    return this.#append({ kind: 'command', origin: this.#nextOrigin(), calls: [this.toCall(name, n)] });
  }

  query(name: string, n: number): Outcome {
    return this.replica.query(this.toCall(name, n));
  }

  /** Encodes the arguments by position, as a generated client does. Every seventh call uses MessagePack. */
  toCall(name: string, n: number) {
    const { operations, types } =
      this.replica.machines.find(ID)?.active.table ?? getDefinition(this.#type).table;
    const operation = operations.find((each) => each.name === name)!;
    const values = [...(this.#key === undefined ? [] : [this.#key]), ...createArguments(n)];
    const args = n % 7 === 6 ? encodeValue(values) : createArgumentsEncoder(operation, types)!(values)!;
    return { machine: ID, operation: operationId(name), args };
  }

  #nextOrigin() {
    const acknowledged = this.replica.sessions.get(this.#session)!.lastApplied;
    return { session: this.#session, acknowledged, sequence: acknowledged + 1 };
  }

  #append(proposal: Proposal) {
    const data = encodeTimestampedProposal(1_000, encodeProposal(proposal), PRINCIPAL, () => 0.5);
    return this.replica.apply({ index: this.replica.appliedIndex + 1, term: 1, data });
  }
}

/** Returns the value of an outcome, or the message of its error. */
export const readOutcome = (outcome: Outcome): unknown =>
  outcome.kind === 'value' ? decodeValue(outcome.value) : `${outcome.code}: ${outcome.message}`;
