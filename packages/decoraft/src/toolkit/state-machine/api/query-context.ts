import { ANONYMOUS, copyPrincipal, DecoraftError } from '../../base/index.js';
import { getContext } from '../realm/context.js';

/** The value of `this.context` in a query or an access rule. */
export const QUERY_CONTEXT = /* @__PURE__ */ new Proxy(
  {},
  {
    get(_target, member) {
      const { caller } = getContext();
      if (member !== 'principal' || !caller) {
        const message = `this.context.${String(member)} is only available while a command runs; a query has only the principal`;
        throw new DecoraftError('InvalidArgument', message);
      }
      caller.observer?.noteCaller();
      return copyPrincipal(caller.principal ?? ANONYMOUS);
    },
  },
);
