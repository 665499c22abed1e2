import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { compileFunction } from 'node:vm';
import {
  CALL_METADATA,
  callGuard,
  contextVariable,
  CURRENT_MEMBER,
  DecoraftError,
  IS_LEADER,
  Secret,
  vectorClock,
} from '../base/index.js';
import { createDashboard } from '../dashboard/index.js';
import { canonicalKey, DRAFTS_DIRECTORY, LOCK_FILE_NAME, isRejected } from '../protocol/index.js';
import { defineService, rpc, RpcService } from '../service/index.js';
import {
  type ClassDefinition,
  cmd,
  defineOperations,
  dependOnKey,
  derived,
  event,
  field,
  index,
  invalidateKey,
  type MachineClass,
  qry,
  type Release,
  runScript,
  StateMachine,
  sub,
  table,
  signal,
  Workflow,
  workflow,
} from '../state-machine/index.js';
import { findNearest, toPath } from './paths.js';
import { isProduction } from './production.js';

const MAIN_EXPORTS = {
  CALL_METADATA,
  canonicalKey,
  cmd,
  contextVariable,
  createDashboard,
  CURRENT_MEMBER,
  DecoraftError,
  derived,
  event,
  field,
  index,
  IS_LEADER,
  isRejected,
  qry,
  rpc,
  RpcService,
  Secret,
  signal,
  StateMachine,
  sub,
  table,
  vectorClock,
  Workflow,
  workflow,
};

/** The modules of Decoraft that drafts import. Under tsx or a bundler, `require` would load a second copy. */
export const OWN_MODULES = new Map<string, object>([
  ['decoraft', MAIN_EXPORTS],
  [
    'decoraft/generated/server',
    { callGuard, defineOperations, defineService, dependOnKey, invalidateKey, runScript },
  ],
]);

const classesByPath = new Map<string, MachineClass>();

/** See `Project.findDraft`. */
export function findDraft({ origin }: ClassDefinition, id: string): MachineClass | undefined {
  if (isProduction()) return undefined;
  // The ID comes from a log or a backup, which must not choose any other file.
  if (origin === undefined || !/^[\da-f]+$/.test(id)) return undefined;
  const lock = findNearest(dirname(toPath(origin)), LOCK_FILE_NAME);
  const path = lock && join(dirname(lock), DRAFTS_DIRECTORY, `${id}.cjs`);
  if (path === undefined) return undefined;
  if (!classesByPath.has(path) && existsSync(path)) classesByPath.set(path, load(path, toPath(origin)));
  return classesByPath.get(path);
}

function load(filename: string, importer: string): MachineClass {
  const module = {} as { exports: { default: Release } };
  const require = (name: string): unknown => OWN_MODULES.get(name) ?? createRequire(importer)(name);
  compileFunction(readFileSync(filename, 'utf8'), ['module', 'require'], { filename })(module, require);
  return module.exports.default.load();
}
