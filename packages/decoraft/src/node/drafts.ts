/**
 * Switches a running node to the code of a saved file. A draft is a complete bundle, so the node only has to offer it
 * to its groups, which switch at a log index as they do for a release. Only code in the node's process can do
 * this: no RPC method leads here.
 */
import { channel } from 'node:diagnostics_channel';
import { runInNewContext } from 'node:vm';
import { DecoraftError, getErrorMessage } from '../toolkit/base/index.js';
import { type CurrentDrafts, isProduction, selectDrafts } from '../toolkit/project/index.js';
import { isDebuggerOpen } from '../toolkit/sandbox/index.js';
import { runPure } from '../toolkit/state-machine/index.js';
import type { DecoraftNode } from './assemble-node.js';

const LOAD_TIMEOUT_MS = 10_000;

/** Passes {@link offerDrafts} for a node to the module that `decoraft dev` preloads, if there is one. */
export function announceNode(node: DecoraftNode): void {
  if (!isProduction()) channel('decoraft.dev').publish((drafts: CurrentDrafts) => offerDrafts(node, drafts));
}

/** Throws if a draft does not load in time, or does not fit the stored data. The node keeps all its classes then. */
export function offerDrafts({ groups }: DecoraftNode, drafts: CurrentDrafts): void {
  if (isProduction())
    throw new DecoraftError('InvalidArgument', 'a node takes no drafts with NODE_ENV=production; unset it');
  const refresh = (): void => {
    for (const { replica } of groups.values()) replica.machines.refresh();
  };
  const undo = selectDrafts(drafts);
  try {
    loadWithTimeout(refresh);
  } catch (cause) {
    undo();
    refresh();
    throw new Error(`the previous code keeps running: ${getErrorMessage(cause)}`, { cause });
  }
  for (const raft of groups.values()) raft.switchToDrafts();
}

/** Modules and constructors run outside of any call, so the sandbox does not limit them. */
function loadWithTimeout(load: () => void): void {
  if (isDebuggerOpen()) return load();
  try {
    // The timeout skips `finally` blocks, so only `runPure` takes the process out of the draft's realm.
    runPure(undefined, () => runInNewContext('load()', { load }, { timeout: LOAD_TIMEOUT_MS }));
  } catch (thrown) {
    if (Object(thrown).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw thrown;
    throw new DecoraftError(
      'ResourceExhausted',
      `the saved code did not load within ${LOAD_TIMEOUT_MS} ms; ` +
        'look for an endless loop in a constructor or at the top level of a module',
    );
  }
}
