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

/** Returns the value without surrounding white space. An empty variable counts as missing. */
export function readVariable(variables: Variables, name: VariableName): string | undefined {
  return variables[name]?.trim() || undefined;
}

/**
 * Refuses a variable that differs from a missing one only by a byte order mark, white space, case or a suffix.
 *
 * @param options The variables to check, each with the value of the option that replaces it, or `undefined`.
 * @throws DecoraftError `InvalidArgument` with both names, and never a value.
 */
export function assertSpelling(variables: Variables, options: Partial<Record<VariableName, unknown>>): void {
  for (const [name, value] of Object.entries(variables)) {
    if (!value?.trim() || isServiceLink(name, value)) continue;
    const meant = findMeantName(name);
    if (!(meant in options) || options[meant] !== undefined || readVariable(variables, meant)) continue;
    const shown = JSON.stringify(name).replaceAll(BYTE_ORDER_MARK, String.raw`\uFEFF`);
    const remedy = name.includes(BYTE_ORDER_MARK)
      ? 'save the file of the variables as UTF-8 without a byte order mark (BOM)'
      : `set ${meant} instead, or remove the unknown variable`;
    throw new DecoraftError(
      'InvalidArgument',
      `${meant} is not set, but the unknown variable ${shown} is; ${remedy}`,
    );
  }
}

function isServiceLink(name: string, value: string): boolean {
  return SERVICE_LINK.test(name) || (name.endsWith('_PORT') && SERVICE_URL.test(value));
}

function findMeantName(name: string): VariableName {
  // After a byte order mark, Node.js reads `export` as a part of the first name.
  const word = name.trim().split(/\s/).at(-1)!.toUpperCase();
  // The list is sorted, so the last match is the longest.
  return OWN_VARIABLES.findLast((own) => word.startsWith(own)) ?? (word as SharedVariable);
}
