/**
 * Refuses an older Node.js, which would fail later with an error that hides the cause. The launcher and the first
 * chunk of `scripts/bundle.mjs` run this module before all others. So it imports nothing, and uses no new syntax.
 */
const MIN_MAJOR = 26;

const { versions } = process;
// Bun and Deno report a version of Node.js that says nothing about their engine.
const isNode = !('bun' in versions || 'deno' in versions);
if (isNode && Number.parseInt(versions.node, 10) < MIN_MAJOR)
  throw new Error(
    `Decoraft needs Node.js ${MIN_MAJOR} or later, but ${process.execPath} is ${versions.node}; ` +
      `install Node.js ${MIN_MAJOR}. For a running cluster, follow "Upgrade Node.js" in docs/changes/upgrades.md`,
  );
