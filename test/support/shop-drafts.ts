/** Import this before the shop's machines run. Git ignores their drafts, as in the project of a user. */
import { findLockPath, generate, keepDraft } from '@decoraft/codegen';
import { fileURLToPath } from 'node:url';

const cwd = fileURLToPath(new URL('../../examples/shop', import.meta.url));
keepDraft(generate({ cwd, lockPath: findLockPath(cwd) }).application);
