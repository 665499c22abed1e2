/** Finds misspelled names of Decoraft's environment variables, so that a mistake in a name never selects a default. */
import { DecoraftError } from './errors.js';

/** Environment variables by name. */
export type Variables = Readonly<Record<string, string | undefined>>;

/** All variables of nodes and of the command line. */
export const OWN_VARIABLES = [
  /** For the command line: the default of `--addresses`. */
  'DECORAFT_ADDRESSES',
  /** The option `advertise`. */
  'DECORAFT_ADVERTISE',
  /** The option `backup.to`, such as `s3://bucket/prefix`. It turns the continuous backup on. */
  'DECORAFT_BACKUP',
  /** The option `backup.key`, and the key for the commands that read or write backups. */
  'DECORAFT_BACKUP_KEY',
  /** The option `console`: `true`, `false` or `open`. */
  'DECORAFT_CONSOLE',
  /** The option `dataDir`. */
  'DECORAFT_DATA',
  /** `decoraft dev` and the Vite plugin set it to `true` for the program that they run. */
  'DECORAFT_DEV_SERVER',
  /** The option `id`. */
  'DECORAFT_ID',
  /** The option `insecure`: `true` allows plain text, and production without a secret. */
  'DECORAFT_INSECURE',
  /** The option `listen`. */
  'DECORAFT_LISTEN',
  /** The option `monitorToken`. */
  'DECORAFT_MONITOR_TOKEN',
  /** The option `peers`: `a=db-0:2100,b=db-1:2100,c=db-2:2100`, or a DNS name of all nodes: `db:2100?expect=3`. */
  'DECORAFT_PEERS',
  /**
   * The option `secret`, also for the command line. Without authentication or `insecure`, a node only serves
   * loopback, and refuses to start in production.
   */
  'DECORAFT_SECRET',
  /** For the command line: the path of `tls.ca`. */
  'DECORAFT_TLS_CA',
  /** For the command line: the path of `tls.cert`. */
  'DECORAFT_TLS_CERT',
  /** For the command line: the path of `tls.key`. */
  'DECORAFT_TLS_KEY',
  /** For the command line: a token, in place of the secret. */
  'DECORAFT_TOKEN',
  /** Confirms for one start that you have removed safeguards on purpose, such as `backup,tls`. */
  'DECORAFT_WITHOUT',
  /** The option `placement.zone`. */
  'DECORAFT_ZONE',
] as const;

/** Other programs have longer names that begin with these, so a suffix is not a mistake here. */
type SharedVariable = 'NODE_ENV' | `AWS_${string}`;
export type VariableName = (typeof OWN_VARIABLES)[number] | SharedVariable;

/** Kubernetes adds these for each service of the namespace, which may be called `decoraft-data`. */
const SERVICE_LINK = /_SERVICE_(?:HOST|PORT(?:_\w+)?)$|_PORT_\d+_(?:TCP|UDP|SCTP)(?:_(?:PROTO|PORT|ADDR))?$/;
const SERVICE_URL = /^(?:tcp|udp|sctp):\/\//;
const BYTE_ORDER_MARK = '\uFEFF';
/** The tests of Decoraft have a prefix of their own, and their nodes inherit those variables. */
const OWN_PREFIX = /^DECORAFT_(?!TEST_)/;

/** Returns the value without surrounding white space. An empty variable counts as missing. */
export function readVariable(variables: Variables, name: VariableName): string | undefined {
  return variables[name]?.trim() || undefined;
}

/**
 * Refuses every unknown variable with the prefix of Decoraft, also after a byte order mark or in another case. An
 * empty variable counts as missing.
 *
 * @param shared Variables of other programs. If one is missing, a name that differs from it only by a byte order mark,
 *   white space or case is refused too.
 * @throws DecoraftError `InvalidArgument` with the unknown name and the nearest known one, and never a value.
 */
export function assertSpelling(variables: Variables, shared: readonly SharedVariable[] = []): void {
  for (const [name, value] of Object.entries(variables)) {
    if (!value?.trim() || isServiceLink(name, value)) continue;
    // After a byte order mark, Node.js reads `export` as a part of the first name.
    const word = name.trim().split(/\s/).at(-1)!.toUpperCase();
    const missing = shared.find((each) => each === word && !readVariable(variables, each));
    if (missing) throw createSpellingError(name, missing);
    if (!OWN_PREFIX.test(word)) continue;
    // The lookup also accepts a name in another case on Windows, which ignores the case of variables.
    const isRead = OWN_VARIABLES.some((own) => own === word && variables[own] === value);
    if (!isRead) throw createSpellingError(name, findNearestVariable(word));
  }
}

function createSpellingError(name: string, nearest: VariableName): DecoraftError {
  const shown = JSON.stringify(name).replaceAll(BYTE_ORDER_MARK, String.raw`\uFEFF`);
  const remedy = name.includes(BYTE_ORDER_MARK)
    ? 'save the file of the variables as UTF-8 without a byte order mark (BOM)'
    : 'correct the name, or give a variable of your own another prefix';
  return new DecoraftError(
    'InvalidArgument',
    `the unknown variable ${shown} is set, and the nearest known one is ${nearest}; ${remedy}`,
  );
}

function isServiceLink(name: string, value: string): boolean {
  return SERVICE_LINK.test(name) || (name.endsWith('_PORT') && SERVICE_URL.test(value));
}

function findNearestVariable(name: string): VariableName {
  return OWN_VARIABLES.reduce((best, other) =>
    countEdits(name, other) < countEdits(name, best) ? other : best,
  );
}

/**
 * Counts the insertions and deletions that turn one text into another. A replaced letter counts twice, so that the
 * ending `BACKUP_URL` is nearer to `BACKUP` than to `BACKUP_KEY`.
 */
function countEdits(from: string, to: string): number {
  let previous = Array.from({ length: to.length + 1 }, (_, at) => at);
  for (const letter of from) {
    const row = [previous[0]! + 1];
    for (let at = 0; at < to.length; at++)
      row.push(letter === to[at] ? previous[at]! : Math.min(previous[at + 1]!, row[at]!) + 1);
    previous = row;
  }
  return previous.at(-1)!;
}
