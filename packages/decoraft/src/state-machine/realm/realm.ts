/**
 * # The realm of a release
 *
 * A release and its libraries see the same clock, random numbers, time zone and locale on every computer. Two
 * mechanisms provide that:
 *
 * - The script of a release has its own `Date`, `Math`, `globalThis` and so on, as variables: see `globals.ts`.
 *   They read the time and the random numbers of the running call, from `sources.ts`.
 * - Methods such as `getHours` and `localeCompare` belong to prototypes, which the whole process shares.
 *   `prototypes.ts` exchanges them for the duration of a call, for those of `dates.ts` and `locale.ts`. Calls are
 *   synchronous, so the rest of the program always finds its own methods.
 *
 * So each call of a release's code must go through {@link runInRealm}. Logs depend on all behaviour in this
 * folder: a change needs a new value of `RealmOptions.version`.
 *
 * A context of `node:vm` would have prototypes of its own. But then `instanceof Map` would fail for each argument
 * and each value of the state, and the simulator could not run in browsers. A realm is not a security boundary.
 */
import { DecoraftError } from '../../base/index.js';
import { createGlobals, type Globals } from './globals.js';
import { RandomPools } from './pools.js';
import { installMethods, restoreMethods } from './prototypes.js';
import { createFixedSources, exchangeSources, type Sources } from './sources.js';

/** A part of the format of release files. */
export interface RealmOptions {
  readonly version: number;
  /** The variables that come from modules of Node.js, such as `{ fill: 'crypto.randomFillSync' }`. */
  readonly imports?: Readonly<Record<string, string>>;
}

export interface Realm {
  readonly globals: Globals;
  readonly pools: RandomPools;
}

type Variables = Readonly<Record<string, unknown>>;

/** A static property, so that subclasses and proxies of a class have it too. */
const REALM = Symbol('realm');

let current: Realm | undefined;

/**
 * Runs the modules of a release in a new realm, and returns its class.
 *
 * @param options Without them, the release uses the globals of the process.
 * @param load Receives the names that hide globals, and the release's variables with their values in the realm.
 * @throws DecoraftError `SchemaMismatch` for the release of a later Decoraft.
 */
export function loadInRealm<Class extends object>(
  options: RealmOptions,
  variables: Variables,
  load: (globals: Variables, variables: Variables) => Class,
): Class {
  const { imports = {}, version } = options;
  if (version !== 1)
    throw new DecoraftError(
      'SchemaMismatch',
      `a release needs version ${version} of its globals, but this Decoraft has 1; upgrade Decoraft`,
    );
  const globals = createGlobals();
  const pools = new RandomPools();
  const realm = { globals, pools };
  const adapted = { ...variables };
  for (const [name, path] of Object.entries(imports))
    adapted[name] = globals.adaptImport(path, variables[name]);
  const require = variables['require'] as ((name: string) => unknown) | undefined;
  if (require) adapted['require'] = (name: string) => globals.adaptImport(name, require(name));
  const type = runPure(realm, () => load({ ...globals.variables, $$pools: pools }, adapted));
  return Object.defineProperty(type, REALM, { value: realm });
}

/** Takes a class or an instance. Returns `undefined` for code that runs from its sources. */
export function findRealm(owner: object): Realm | undefined {
  const type = typeof owner === 'function' ? owner : owner.constructor;
  return (type as { [REALM]?: Realm })[REALM];
}

export const findCurrentRealm = (): Realm | undefined => current;

/**
 * Runs code of a release. Without a realm, the code has the methods of the process, also within a call of another
 * release. A sandbox may skip `finally` blocks within `runUserCode`, so call this function outside of that.
 */
export function runInRealm<Result>(realm: Realm | undefined, sources: Sources, code: () => Result): Result {
  const outerRealm = current;
  const outerSources = exchangeSources(sources);
  const pools = sources.fillSecret && realm?.pools;
  try {
    switchTo(realm);
    pools?.empty();
    return code();
  } finally {
    exchangeSources(outerSources);
    switchTo(outerRealm);
    pools?.empty();
  }
}

/** Runs code that replicas run at different moments, such as a constructor or an index. Its time is 0. */
export function runPure<Result>(realm: Realm | undefined, code: () => Result): Result {
  return runInRealm(realm, createFixedSources(0), code);
}

/** Calls the constructor of a machine without arguments. */
export function instantiate<Instance>(type: new () => Instance): Instance {
  return runPure(findRealm(type), () => new type());
}

function switchTo(realm: Realm | undefined): void {
  current = realm;
  if (realm) installMethods(realm.globals.variables);
  else restoreMethods();
}
