/** Import this before the shop's machines run. Git ignores their drafts, as in the project of a user. */
import { findLockPath, generate, keepDrafts } from '@decoraft/codegen';
import { fileURLToPath } from 'node:url';

const cwd = fileURLToPath(new URL('../../examples/shop', import.meta.url));
const errors = keepDrafts(generate({ cwd, lockPath: findLockPath(cwd) }).builds);
if (errors.length > 0) throw new Error(errors.join('\n'));
