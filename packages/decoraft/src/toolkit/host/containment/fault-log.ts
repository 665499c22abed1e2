import {
  type CallIdentity,
  type Clock,
  type Fault,
  hash32,
  isTrusted,
  type Logger,
  ThrottledLogger,
} from '../../base/index.js';
import { describeFault, type FailedCall, type FaultReport, toJson } from '../../protocol/index.js';
import { toSourceStack, type UserCall } from '../../state-machine/index.js';

const MAX_LISTED_CALLS = 50;
/** Larger arguments are shown as their size. */
const MAX_ARGUMENT_BYTES = 65_536;
const MAX_ARGUMENTS_LENGTH = 1_000;
const MAX_STACK_LENGTH = 3_000;

export function identifyCall({ args, key, method, principal }: UserCall): CallIdentity {
  const user = principal && !principal.roles.some(isTrusted) ? principal.id : undefined;
  const argumentsHash = user === undefined && key === undefined && args ? hash32(args) : undefined;
  return { method, user, key, argumentsHash };
}

export function createReport(call: UserCall, fault: Fault): FaultReport {
  return {
    ...identifyCall(call),
    ...fault,
    stack: formatStack(fault.stack),
    session: call.session,
    args: formatArguments(call),
  };
}

/** Keeps the frames, without those that have only read the stack or stopped the call. */
export function formatStack(stack: string): string {
  const frames = stack
    .split('\n')
    .filter((line) => /^\s+at (?!<anonymous>:1:1|Object\.stop |\$\$\w+ )/.test(line));
  return toSourceStack(frames.join('\n')).slice(0, MAX_STACK_LENGTH);
}

function formatArguments({ args, key, operation }: UserCall): string {
  if (!args || !operation?.read) return '';
  if (args.length > MAX_ARGUMENT_BYTES) return `<${args.length} bytes>`;
  try {
    // The first argument of an entity's method is its key.
    const values = operation.read(args).slice(key === undefined ? 0 : 1);
    const text = values.map((value) => toJson(value)).join(', ');
    return text.length > MAX_ARGUMENTS_LENGTH ? `${text.slice(0, MAX_ARGUMENTS_LENGTH)}…` : text;
  } catch {
    return `<${args.length} bytes>`;
  }
}

/** The calls that have failed for a fault, for the log, the metrics and the console of this node. */
export class FaultLog {
  /** The latest, the newest first. */
  latest: readonly FailedCall[] = [];
  /** The number since the start of this node, by method. */
  readonly counts = new Map<string, number>();
  readonly #logger: ThrottledLogger;

  constructor(logger: Logger, clock: Clock) {
    this.#logger = new ThrottledLogger(logger, clock);
  }

  /** @param isNew False for a call that an earlier process has reported, such as one in the replayed log. */
  add(failed: FailedCall, isNew: boolean): void {
    this.latest = [failed, ...this.latest].slice(0, MAX_LISTED_CALLS);
    if (!isNew) return;
    const { index, key, method, stack, user } = failed;
    this.counts.set(method, (this.counts.get(method) ?? 0) + 1);
    // Without the arguments, which may be secret.
    const fields = Object.entries({ index, key, user, stack: stack === '' ? undefined : stack.split('\n') });
    const known = Object.fromEntries(fields.filter(([, value]) => value !== undefined));
    this.#logger.logOnce(method, 'error', describeFault(method, failed), known);
  }
}
