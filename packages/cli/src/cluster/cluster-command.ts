import { type Command, InvalidArgumentError, Option } from 'commander';
import { type Cluster, connect, DecoraftError, type ErrorCode, type Logger } from 'decoraft/client';
import { getDetail } from 'decoraft/internal/base';
import { isEntityMissing, isNotReady, OPERATOR_METADATA, toJson } from 'decoraft/internal/protocol';
import { CREDENTIALS_HELP, readCredentials } from '../credentials.js';
import { type CliCommand, EXIT, type ExitCode, type Terminal, UsageError } from '../command.js';

/** The parsed command line of a command for a running cluster. */
export interface Invocation {
  readonly addresses: readonly string[];
  readonly group: string | undefined;
  readonly timeoutMs: number;
  readonly positionals: readonly string[];
  /** The command's own options by name. */
  readonly options: Readonly<Record<string, unknown>>;
  readonly terminal: Terminal;
  /** Prints `data` as one line with `--json`, and `lines` otherwise. */
  readonly report: (data: unknown, lines: readonly string[]) => void;
}

type NextSteps = Partial<Record<ErrorCode, string>>;

interface ClusterCommand {
  readonly description: string;
  /** Declares the command's own arguments and options. */
  readonly define?: (command: Command) => void;
  /** Replaces the usual advice after an error. */
  readonly nextSteps?: NextSteps;
  readonly run: (invocation: Invocation) => Promise<ExitCode | void>;
}

type CommonOptions = {
  readonly addresses?: string;
  readonly group?: string;
  readonly timeout: number;
  readonly json?: true;
};

const MAX_TIMEOUT_SECONDS = 86_400;
const CONNECT_TIMEOUT_MS = 10_000;

const SEE_STATUS = 'Run `decoraft status` to see the nodes and what they wait for.';
const NEXT_STEPS: NextSteps = {
  Unavailable:
    'Check the addresses, and that a majority runs: `curl HOST:PORT/readyz` and the log show the state of a node.',
  Indeterminate: 'The command may have run. Check with `decoraft get` before you repeat it.',
  AlreadyExists: 'A unique index has refused the value, and nothing has changed.',
  CommandRejected: 'The method threw this error. Check its arguments and the state.',
  ResourceExhausted: 'Run `decoraft group faults` to see the call with its stack.',
  Unimplemented:
    'Check --group, and the features of the node. `get`, `call` and `machine watch` need its reflection service. A plain server only serves `status` and `call`.',
  Unauthenticated:
    "Set DECORAFT_SECRET to the cluster's secret, or DECORAFT_TOKEN to a token. Start the node with the same secret: `node --env-file=.env` reads it from there. For a node without a secret, remove both, also from .env.",
  PermissionDenied: 'Set DECORAFT_SECRET, or DECORAFT_TOKEN to a token with the required role.',
  NotMember: 'Pass the address of a current node.',
  SessionExpired: 'The connection was lost for too long. Run the command again.',
};

/** Adds the common options, the help and the error output to a command. */
export function defineClusterCommand({
  define,
  description,
  nextSteps = {},
  run,
}: ClusterCommand): CliCommand<CommonOptions> {
  return {
    define(command) {
      define?.(command);
      command
        .description(`${description}\n\n${CREDENTIALS_HELP}`)
        .addOption(createAddressesOption())
        .option('--group <name>', 'The Raft group, if the nodes host several.')
        .option('--timeout <seconds>', 'Time limit of a call or change.', parseTimeout, 30)
        .option('--json', 'Print results and errors as JSON, one per line.');
    },
    async run(positionals, options, terminal) {
      const { addresses, group, json, timeout } = options;
      const exitCode = await run({
        addresses: parseAddressList(addresses),
        group,
        timeoutMs: timeout * 1_000,
        positionals,
        options,
        terminal,
        report: (data, lines) => terminal.print(json ? toJson(data) : lines.join('\n')),
      });
      return exitCode ?? EXIT.done;
    },
    formatError(thrown, help, line) {
      const error = describeError(thrown, help, nextSteps);
      return line.includes('--json') ? toJson({ error }) : `decoraft: ${error.message}\n${error.next}`;
    },
  };
}

/** Connects to the main group for the duration of `work`. */
export async function withCluster<Result>(
  { addresses, terminal, timeoutMs }: Pick<Invocation, 'addresses' | 'terminal' | 'timeoutMs'>,
  work: (cluster: Cluster) => Promise<Result>,
): Promise<Result> {
  const logger: Logger = {
    log: (level, message) => void (level !== 'debug' && terminal.printError(message)),
  };
  const connectTimeoutMs = Math.min(timeoutMs, CONNECT_TIMEOUT_MS);
  const cluster = await connect(addresses, {
    ...readCredentials(terminal),
    connectTimeoutMs,
    logger,
    reservedSession: true,
    metadata: OPERATOR_METADATA,
  });
  try {
    return await work(cluster);
  } finally {
    await cluster.close();
  }
}

function describeError(thrown: unknown, help: string, nextSteps: NextSteps) {
  if (thrown instanceof UsageError) {
    return { code: 'InvalidArgument', message: thrown.message, next: `Try \`${help}\`.` };
  }
  const { code, data, issues, message } = DecoraftError.from(thrown);
  if (isNotReady(thrown)) return { code, message, next: SEE_STATUS, data };
  if (isEntityMissing(thrown)) return { code, message, next: 'Check the key.', data };
  const declared = code === 'CommandRejected' ? getDetail(thrown, 'code') : undefined;
  if (typeof declared === 'string')
    return {
      code,
      message,
      next: `The method threw the error ${declared}. Check its arguments and the state.`,
      data,
    };
  const lines = issues?.map((issue) => `\n  ${issue.path.join('.')}: ${issue.message}`);
  const next = lines ? `Correct the arguments:${lines.join('')}` : (nextSteps[code] ?? NEXT_STEPS[code]);
  return { code, message, next: next ?? SEE_STATUS, data };
}

function parseTimeout(text: string): number {
  const seconds = Number(text);
  if (seconds > 0 && seconds <= MAX_TIMEOUT_SECONDS) return seconds;
  throw new InvalidArgumentError(`It must be above 0 and at most ${MAX_TIMEOUT_SECONDS}.`);
}

export function createAddressesOption(): Option {
  const option = new Option('--addresses <host:port,…>', 'Nodes of the cluster; one is enough.');
  return option.env('DECORAFT_ADDRESSES');
}

/** Splits the value of `--addresses`. There is no default: a change must not reach a cluster by chance. */
export function parseAddressList(list = ''): readonly string[] {
  const addresses = list.split(/[\s,]+/).filter((address) => address !== '');
  if (addresses.length > 0) return addresses;
  throw new UsageError('no cluster given; pass --addresses HOST:PORT, or set DECORAFT_ADDRESSES');
}
