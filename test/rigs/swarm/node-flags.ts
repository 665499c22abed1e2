/** For processes that run seeds; `vitest.config.ts` gives the reasons for the first four. */
export const NODE_FLAGS = [
  '--min-semi-space-size=32',
  '--max-semi-space-size=64',
  '--single-threaded-gc',
  '--max-inlined-bytecode-size-cumulative=100',
  // Virtual time does not notice a pause, so a collection need not be divided into steps.
  '--no-incremental-marking',
  '--initial-old-space-size=1024',
  // A later seed needs the code of a feature that this one has not drawn.
  '--no-flush-bytecode',
  '--use-largepages=silent',
];
