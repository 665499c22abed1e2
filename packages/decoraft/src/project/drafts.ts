import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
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
import { canonicalKey, DRAFTS_DIRECTORY, isRejected } from '../protocol/index.js';
import { defineService, rpc, RpcService } from '../service/index.js';
import {
  type BundledClass,
  type ClassDefinition,
  cmd,
  defineOperations,
  dependOnKey,
  event,
  field,
  index,
  invalidateKey,
  qry,
  ref,
  type Release,
  runScript,
  StateMachine,
  sub,
  table,
  signal,
  Workflow,
  workflow,
} from '../state-machine/index.js';
import { findProjectFile, toPath } from './paths.js';

const MAIN_EXPORTS = {
  CALL_METADATA,
  canonicalKey,
  cmd,
  contextVariable,
  createDashboard,
  CURRENT_MEMBER,
  DecoraftError,
  event,
  field,
  index,
  IS_LEADER,
  isRejected,
  qry,
  ref,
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

/** By their ID. A dev server that loads a class again also reads its drafts again. */
const draftsByClass = new WeakMap<ClassDefinition, Map<string, BundledClass>>();

/** Returns the code with this ID, if the generator has seen it in the project of a class. */
export function findDraft(definition: ClassDefinition, id: string): BundledClass | undefined {
  const { origin } = definition;
  // The ID comes from a log or a backup, which must not choose any other file.
  if (origin === undefined || !/^[\da-f]+$/.test(id)) return undefined;
  const drafts = draftsByClass.get(definition) ?? new Map<string, BundledClass>();
  draftsByClass.set(definition, drafts);
  const path = drafts.has(id) ? undefined : findProjectFile(definition, `${DRAFTS_DIRECTORY}/${id}.cjs`);
  if (path !== undefined) drafts.set(id, load(path, definition));
  return drafts.get(id);
}

function load(filename: string, { draftModules, origin }: ClassDefinition): BundledClass {
  const module = {} as { exports: { default: Release } };
  const require = (name: string): unknown =>
    OWN_MODULES.get(name) ?? draftModules?.[name] ?? createRequire(toPath(origin!))(name);
  compileFunction(readFileSync(filename, 'utf8'), ['module', 'require'], { filename })(module, require);
  return module.exports.default.load();
}
