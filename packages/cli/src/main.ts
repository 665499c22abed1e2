#!/usr/bin/env node
import { normalize } from 'pathe';
import { run } from './run.js';

/** Returns the cursor to the start of the line and clears the rest of it. */
const CLEAR_LINE = '\r\u001B[K';

// Ends `decoraft machine watch … | head`: the console ignores a closed pipe. Shells report SIGPIPE with the same
// code.
process.stdout.on('error', () => process.exit(141));

process.exitCode = await run(process.argv.slice(2), {
  cwd: normalize(process.cwd()),
  print: (line) => console.log(line),
  printError: (line) => console.error(line),
  printOver: process.stdout.isTTY ? (line) => void process.stdout.write(CLEAR_LINE + line) : undefined,
  untilInterrupted: () =>
    new Promise((resolve) => {
      process.once('SIGINT', () => resolve());
      process.once('SIGTERM', () => resolve());
    }),
});

// The user's program may have opened connections before its machines were taken: see history/app.ts.
setTimeout(() => process.stdout.write('', () => process.exit()), 500).unref();
