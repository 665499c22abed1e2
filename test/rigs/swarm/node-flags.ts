/** For processes that run seeds; `vitest.config.ts` gives the reasons. */
export const NODE_FLAGS = [
  '--min-semi-space-size=32',
  '--max-semi-space-size=64',
  '--single-threaded-gc',
  '--max-inlined-bytecode-size-cumulative=100',
];
