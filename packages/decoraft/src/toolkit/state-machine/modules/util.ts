/** The members of `node:util` that a release replaces, from version 3 of the rules on. */
import { copyGraph } from '../fields/object-graph.js';

/** Returns none in a browser, where the simulator also runs. */
export function createUtilMembers(): Record<string, unknown> {
  const util = globalThis.process?.getBuiltinModule?.('node:util');
  if (!util) return {};
  const styleText: typeof util.styleText = (format, text, options) => {
    // A release has no terminal. The call still checks the arguments.
    const styled = util.styleText(format, text, { validateStream: false });
    return options?.validateStream === false ? styled : text;
  };
  const { format, formatWithOptions, inspect } = util;
  return {
    styleText,
    format: passCopies(format),
    formatWithOptions: passCopies(formatWithOptions),
    inspect: passCopies(inspect),
  };
}

/** Node.js shows that a value of the state is a proxy, and may print its handler, which differs between nodes. */
function passCopies(native: Function): Function {
  return new Proxy(native, {
    apply: (target, receiver, args) => Reflect.apply(target, receiver, copyGraph(args) as unknown[]),
  });
}
