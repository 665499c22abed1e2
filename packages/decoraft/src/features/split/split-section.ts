/** The state of a split in snapshots. */
import { concatBytes } from '../../toolkit/base/index.js';
import { canonicalEncode, isBriefSession } from '../../toolkit/protocol/index.js';
import { readShownIndex } from '../../toolkit/state-machine/replica/index-offset.js';
import {
  assertUncorrupted,
  createSection,
  decodeSectionHead,
  readSection,
  type Section,
} from '../../toolkit/state-machine/sections/sections.js';
import {
  EMPTY_HEAD,
  encodeHead,
  type ReplicaSnapshotHeader,
} from '../../toolkit/state-machine/snapshot/replica-snapshot.js';
import { headBytes, snapshotEnd } from '../../toolkit/state-machine/snapshot/snapshot-stream.js';
import { type Copy, createSplitState, type SplitState } from './split-state.js';

const NAME = 'split.state';

/** The changes of a copy are arrays here, because their order matters. */
interface SavedSplit extends Omit<SplitState, 'copy'> {
  readonly copy: (Omit<Copy, ChangeSet> & Record<ChangeSet, readonly string[]>) | undefined;
}

type ChangeSet = 'changed' | 'changedRows';

/** @param getState Returns `undefined` unless the group is split. */
export function createSplitSection(
  getState: () => SplitState | undefined,
  replace: (state: SplitState) => void,
): Section {
  return createSection<SavedSplit>({
    name: NAME,
    save() {
      const state = getState();
      return state && toSaved(state);
    },
    verify(saved, snapshot) {
      // Only the sessions of a child have the indexes of another log.
      const last = saved?.parent ? 0 : (snapshot.sessions.findLast(({ id }) => !isBriefSession(id))?.id ?? 0);
      const shown = readShownIndex(snapshot);
      assertUncorrupted(last <= shown, `session ${last} is out of order or above ${shown}`);
    },
    restore: (saved) => replace(saved ? fromSaved(saved) : createSplitState()),
    convertForRestore: toRestored,
  });
}

/** Returns `undefined` unless the snapshot is that of a split group. @throws DecoraftError `Corrupted` */
export function readSplitState({ sections }: ReplicaSnapshotHeader): SplitState | undefined {
  const head = sections.get(NAME);
  return head && readSection(NAME, () => fromSaved(decodeSectionHead(head) as SavedSplit));
}

/** Returns the state with which the child of a split starts: nothing, at a high index. */
export function createChildSnapshot(parent: string, index: number): Uint8Array {
  const sections = new Map([[NAME, canonicalEncode(toSaved(createSplitState(parent)))]]);
  return concatBytes([headBytes(encodeHead({ ...EMPTY_HEAD, index, sections })), snapshotEnd()]);
}

/**
 * Prepares the state for a group that is restored from a backup. A copy starts again, and children receive the
 * settings and sessions again. The numbers continue: `features/replay/cut.ts` chooses states in which they fit.
 */
function toRestored(state: SavedSplit): SavedSplit {
  const links = state.links.map((link) => ({
    ...link,
    isOutdated: link.lane === 'state' && link.group !== state.parent,
  }));
  return { ...state, copy: state.copy && { ...state.copy, hasBegun: false }, links };
}

function toSaved(state: SplitState): SavedSplit {
  const { copy } = state;
  return {
    ...state,
    copy: copy && { ...copy, changed: [...copy.changed], changedRows: [...copy.changedRows] },
  };
}

function fromSaved(saved: SavedSplit): SplitState {
  const { copy } = saved;
  return {
    ...saved,
    // A view would retain the queues of all links.
    settings: saved.settings.slice(),
    copy: copy && { ...copy, changed: new Set(copy.changed), changedRows: new Set(copy.changedRows) },
  };
}
