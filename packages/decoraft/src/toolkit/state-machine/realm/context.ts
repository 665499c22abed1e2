/**
 * # The context of a call
 *
 * The code of a machine uses more than its arguments: the time, random numbers, `this.context`, tables, other
 * entities, and the values of its modules. Calls are synchronous, so one variable holds the current context.
 *
 * A nested call has a context of its own, and inherits none of those. A time limit may end it without its `finally`
 * blocks. That does no harm, because the end of the outermost call restores everything: see `runInContext`.
 */
import type { ForbiddenScope, Principal } from '../../base/index.js';
import { createGetterSources, PROCESS_SOURCES, type ScopeSlot, type Sources } from './sources.js';

export interface QueryCaller {
  readonly principal: Principal | undefined;
  /** Set for a live query, whose result is for this caller only once it has read the principal. */
  readonly observer: { noteCaller(): void } | undefined;
}

export class CallContext implements ForbiddenScope {
  /** The `Realm` of the code's release. Missing for code that runs from its sources. */
  readonly realm: { readonly rules: number } | undefined;
  sources: Sources;
  /** Names the code in errors. No call may read the context variables of the process. */
  readonly where: string;
  storage: ForbiddenScope['storage'];
  /** These three are the state of the process before the call, which its end restores. */
  outer: CallContext | undefined;
  outerScope: ForbiddenScope | undefined;
  foundNativeClone = false;
  /** Calls with the same slot share their top-level values. By default, a call gets its own on first use. */
  slot: ScopeSlot | undefined;

  /** The only object that may use {@link command} and {@link tables}. */
  instance: object | undefined;
  /** The `Running` of `api/machine.ts`, in a command or a workflow. */
  command: object | undefined;
  /** Set in a query or an access rule. */
  caller: QueryCaller | undefined;
  /** Finds the rows for the value of a field. */
  tables: { find(instance: object, field: object): object | undefined } | undefined;
  /** Set if the code may only read, even if it has the tables of a running command. */
  reader: { refuseTableWrite(field: object): never } | undefined;

  /** Takes the place of `structuredClone`, if the code may have proxies of the state. */
  clone: typeof structuredClone | undefined;
  /** Set for a proved query, which has the stored objects themselves. */
  hasNoProxies = false;
  /** The undo log whose proxies a command has. */
  log: { abort(): never } | undefined;

  constructor(realm: CallContext['realm'], sources: Sources, where: string) {
    this.realm = realm;
    this.sources = sources;
    this.where = where;
  }

  /** Leaves only the realm and the time to the code that follows the method of a command. */
  endMethod(timeMs: number): void {
    this.sources = createGetterSources(timeMs);
    this.command = undefined;
    this.tables = undefined;
  }
}

/** The context outside of all calls. */
export const PROCESS_CONTEXT = /* @__PURE__ */ new CallContext(undefined, PROCESS_SOURCES, 'the process');

let current = PROCESS_CONTEXT;

export const getContext = (): CallContext => current;

/** Returns the version of the rules of the running code. See `getRules`. */
export const getRunningRules = (): number => current.realm?.rules ?? 1;

export const getSources = (): Sources => current.sources;

/** Only for `realm.ts`. */
export function setContext(context: CallContext): void {
  current = context;
}
