/**
 * A safeguard is a setting whose default protects less. A node in production marks its directory with the safeguards
 * that it has, so that a later start can tell a lost setting from one that was never set. No value is stored.
 */
import { DecoraftError, readVariable, type VariableName, type Variables } from '../toolkit/base/index.js';
import type { NodeOptions } from './options.js';

interface Safeguard {
  /** The variable that replaces the option. */
  readonly variable?: VariableName;
  /** Whether the node has it; by default, whether the option of this name or the variable is set. */
  readonly isSet?: (options: NodeOptions, variables: Variables) => unknown;
}

/** By the name of the mark, which is also the word in `DECORAFT_WITHOUT`. Directories keep these names. */
const SAFEGUARDS: Readonly<Record<string, Safeguard>> = {
  production: { variable: 'NODE_ENV', isSet: (_, variables) => variables['NODE_ENV'] === 'production' },
  secret: {
    variable: 'DECORAFT_SECRET',
    isSet: ({ secret, tls }, variables) => secret ?? tls?.ca ?? readVariable(variables, 'DECORAFT_SECRET'),
  },
  tls: {},
  authorize: {},
  isRevoked: {},
  roles: {},
  monitorToken: { variable: 'DECORAFT_MONITOR_TOKEN' },
  peers: { variable: 'DECORAFT_PEERS' },
  listen: { variable: 'DECORAFT_LISTEN' },
  backup: { variable: 'DECORAFT_BACKUP' },
  'backup.endpoint': { variable: 'AWS_ENDPOINT_URL', isSet: hasOwnEndpoint },
  'backup.retentionMs': { isSet: ({ backup }) => backup?.retentionMs },
  'placement.zone': {
    variable: 'DECORAFT_ZONE',
    isSet: ({ placement }, variables) => placement?.zone ?? readVariable(variables, 'DECORAFT_ZONE'),
  },
};

/** Without its endpoint, a backup in the bucket of another provider would go to Amazon. */
function hasOwnEndpoint({ backup }: NodeOptions, variables: Variables): boolean {
  const to = backup?.to ?? readVariable(variables, 'DECORAFT_BACKUP');
  const endpoint =
    readVariable(variables, 'AWS_ENDPOINT_URL_S3') ?? readVariable(variables, 'AWS_ENDPOINT_URL');
  return typeof to === 'string' && to.startsWith('s3:') && endpoint !== undefined;
}

/** @param given The options of the program, before the variables and defaults complete them. */
export function listSafeguards(given: NodeOptions, variables: Variables): readonly string[] {
  return Object.entries(SAFEGUARDS).flatMap(([name, { isSet, variable }]) => {
    const value: unknown = isSet
      ? isSet(given, variables)
      : (Reflect.get(given, name) ?? (variable && readVariable(variables, variable)));
    return value ? [name] : [];
  });
}

/** Returns the words of `DECORAFT_WITHOUT`. */
export function listDropped(variables: Variables): readonly string[] {
  return (readVariable(variables, 'DECORAFT_WITHOUT') ?? '').split(/[\s,]+/).filter(Boolean);
}

/**
 * @param marks The marks of the node's directory.
 * @throws DecoraftError `InvalidArgument` that names each lost safeguard, unless `DECORAFT_WITHOUT` lists it.
 */
export function assertSafeguards(given: NodeOptions, variables: Variables, marks: readonly string[]): void {
  const dropped = listDropped(variables);
  const accounted = new Set([...listSafeguards(given, variables), ...dropped]);
  const lost = Object.keys(SAFEGUARDS).filter((name) => marks.includes(name) && !accounted.has(name));
  if (lost.length === 0) return;
  const described = lost.map((name) => {
    const { variable } = SAFEGUARDS[name]!;
    return variable ? `${name} (${variable})` : name;
  });
  throw new DecoraftError(
    'InvalidArgument',
    `the last start with this data directory had settings that are now missing: ${described.join(', ')}; ` +
      `set them again, or confirm their removal with DECORAFT_WITHOUT=${[...dropped, ...lost].join()} for one start`,
  );
}
