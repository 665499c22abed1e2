/**
 * A command with an idempotency key is the argument of another command, `once` of a machine that every group
 * has. So key and command share an entry.
 */
import { DecoraftError, InputLimit, limitInput } from '../base/index.js';
import { checkArguments } from './check-arguments.js';
import { type MachineId, machineId, type OperationId, operationId } from './ids.js';
import type { Call } from './log-entries.js';
import type { Operation, ParameterSchema } from './schema.js';

export const KEYS_NAME = 'decoraft.keys';
export const KEYS_MACHINE = /* @__PURE__ */ machineId(KEYS_NAME);
export const MAX_IDEMPOTENCY_KEY_LENGTH = 255;

const createParameter = (name: string, kind: 'string' | 'number' | 'bytes'): ParameterSchema => ({
  name,
  schema: { kind },
  optional: false,
});

/** Part of the log's format. */
export const ONCE: Operation = {
  id: /* @__PURE__ */ operationId('once'),
  name: 'once',
  kind: 'cmd',
  parameters: [
    /* @__PURE__ */ createParameter('key', 'string'),
    /* @__PURE__ */ createParameter('fingerprint', 'string'),
    /* @__PURE__ */ createParameter('machine', 'number'),
    /* @__PURE__ */ createParameter('operation', 'number'),
    /* @__PURE__ */ createParameter('args', 'bytes'),
  ],
  result: { kind: 'unknown' },
};

export interface KeyedCall {
  readonly key: string;
  /** A hash of the arguments as the caller has sent them. The leader may change those in {@link call}. */
  readonly fingerprint: string;
  readonly call: Call;
}

/** Returns the arguments of {@link ONCE}. */
export function toKeyedArguments({ call, fingerprint, key }: KeyedCall): readonly unknown[] {
  return [key, fingerprint, call.machine, call.operation, call.args];
}

/** A request may be checked several times, but the schemas of its arguments must run once. */
const parsed = /* @__PURE__ */ new WeakMap<Uint8Array, KeyedCall>();

/** Reads a call of {@link ONCE}. @throws DecoraftError `InvalidArgument` */
export function readKeyedCall({ args }: Call, codec: { decode(bytes: Uint8Array): unknown }): KeyedCall {
  let keyed = parsed.get(args);
  if (keyed) return keyed;
  // The permission is not known before this.
  const given = limitInput(new InputLimit(Infinity, 1 + ONCE.parameters.length), () => codec.decode(args));
  parsed.set(args, (keyed = parseKeyedArguments(given)));
  return keyed;
}

/** Replaces the command inside a call of {@link ONCE}. Returns `outer` itself if the command is unchanged. */
export function mapKeyedCall<Outer extends Call>(
  outer: Outer,
  codec: { decode(bytes: Uint8Array): unknown; encode(value: unknown): Uint8Array },
  change: (call: Call) => Call,
): Outer {
  const keyed = readKeyedCall(outer, codec);
  const call = change(keyed.call);
  return call === keyed.call ? outer : { ...outer, args: codec.encode(toKeyedArguments({ ...keyed, call })) };
}

function parseKeyedArguments(given: unknown): KeyedCall {
  const [key, fingerprint, machine, operation, args] = checkArguments(ONCE, {}, given, KEYS_NAME) as [
    string,
    string,
    MachineId,
    OperationId,
    Uint8Array,
  ];
  if (Math.max(key.length, fingerprint.length) <= MAX_IDEMPOTENCY_KEY_LENGTH && machine !== KEYS_MACHINE)
    return { key, fingerprint, call: { machine, operation, args } };
  const message = `a command takes one idempotency key of at most ${MAX_IDEMPOTENCY_KEY_LENGTH} characters`;
  throw new DecoraftError('InvalidArgument', message);
}
