import { ANONYMOUS, copyPrincipal, DecoraftError, type Principal } from '../../base/index.js';

/** A variable, because `this` is a proxy in a query, which has no `#` fields. */
let running: QueryCaller | undefined;

/** The caller of a query. */
export class QueryCaller {
  readonly principal: Principal;
  /** Set for a live query, whose result is for this caller only once it has read the principal. */
  readonly observer: { noteCaller(): void } | undefined;

  constructor(principal = ANONYMOUS, observer?: QueryCaller['observer']) {
    this.principal = principal;
    this.observer = observer;
  }

  run<Result>(query: () => Result): Result {
    return runAsCaller(this, query);
  }
}

/** A command passes no caller. It must use this too, because a time limit may end its nested query without `finally`. */
export function runAsCaller<Result>(caller: QueryCaller | undefined, work: () => Result): Result {
  const outer = running;
  running = caller;
  try {
    return work();
  } finally {
    running = outer;
  }
}

const QUERY_CONTEXT = /* @__PURE__ */ new Proxy(
  {},
  {
    get(_target, member) {
      if (member !== 'principal' || !running) {
        const message = `this.context.${String(member)} is only available while a command runs; a query has only the principal`;
        throw new DecoraftError('InvalidArgument', message);
      }
      running.observer?.noteCaller();
      return copyPrincipal(running.principal);
    },
  },
);

/** Returns `this.context` while a query runs. */
export function findQueryContext(): object | undefined {
  return running && QUERY_CONTEXT;
}
