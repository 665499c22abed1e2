#!/usr/bin/env node
/** The `decoraft` command. It loads the CLI by its path, because the CLI is compiled after this package. */
await import(new URL('../../../cli/dist/main.js', import.meta.url).href);
