#!/usr/bin/env node
/** The `decoraft` command. It loads the CLI by its path, because the CLI is compiled after this package. */
import module from 'node:module';

// Before the CLI is loaded, whose imports an older Node.js would reject with a SyntaxError.
await import('./node-version.js').catch((error: Error) => {
  process.stderr.write(`${error.message}\n`);
  process.exit(1);
});
// Later commands reuse the compiled code, above all that of TypeScript. Deno lacks the function.
module.enableCompileCache?.();
await import(new URL('../../../cli/dist/main.js', import.meta.url).href);
