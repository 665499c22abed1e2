/**
 * Switches a running node to the code of a saved file. A draft is a complete bundle, so the node only has to offer it
 * to its groups, which switch at a log index as they do for a release. Only code in the node's process can do
 * this: no RPC method leads here.
 */
import { channel } from 'node:diagnostics_channel';
import { DecoraftError, getErrorMessage } from '../../base/index.js';
import { type CurrentDrafts, isProduction, selectDrafts } from '../../project/index.js';
import type { DecoraftNode } from './assemble-node.js';

/** Passes {@link offerDrafts} for a node to the module that `decoraft dev` preloads, if there is one. */
export function announceNode(node: DecoraftNode): void {
  if (!isProduction()) channel('decoraft.dev').publish((drafts: CurrentDrafts) => offerDrafts(node, drafts));
}

/** Throws if a draft does not load, or does not fit the stored data. The node keeps all its classes then. */
export function offerDrafts({ groups }: DecoraftNode, drafts: CurrentDrafts): void {
  if (isProduction())
    throw new DecoraftError('InvalidArgument', 'a node takes no drafts with NODE_ENV=production; unset it');
  const refresh = (): void => {
    for (const { replica } of groups.values()) replica.machines.refresh();
  };
  const undo = selectDrafts(drafts);
  try {
    refresh();
  } catch (cause) {
    undo();
    refresh();
    throw new Error(`the previous code keeps running: ${getErrorMessage(cause)}`, { cause });
  }
  for (const raft of groups.values()) raft.switchToDrafts();
}
