import type { RowDatabase } from '../../base/index.js';
import type { RowImport } from '../../rows/index.js';
import { StateDecoder } from '../fields/decoder.js';
import { decodeMachines, viewMachines } from '../snapshot/machine-snapshots.js';
import { encodeHead, type ReplicaSnapshotHeader, withoutErrorTexts } from '../snapshot/replica-snapshot.js';
import { ReplicaView } from '../snapshot/replica-view.js';
import { type ChunksBySection, decodeSections, type SectionData } from '../sections/sections.js';
import { type ReplicaSnapshot, SnapshotReader } from '../snapshot/snapshot-stream.js';
import type { ReplicaState } from './replica-state.js';

/** The parts of a snapshot that have arrived. */
interface SnapshotReading {
  readonly reader: SnapshotReader;
  readonly chunksBySection: ChunksBySection;
  readonly rows: RowImport;
}

/** Returns a view of a replica that is between two entries. */
export function createView(state: ReplicaState, { hasTexts }: { readonly hasTexts: boolean }): ReplicaView {
  const saved = new Map<string, SectionData>();
  for (const section of state.sections) {
    const data = section.save();
    if (data) saved.set(section.name, hasTexts ? data : { ...data, texts: [] });
  }
  const header: ReplicaSnapshotHeader = {
    index: state.appliedIndex,
    time: state.time,
    sessions: [...state.sessions.all()],
    subscriptions: state.subscriptions.snapshot(),
    limits: state.limits.agreed,
    timers: state.timers.all(),
    activated: state.machines.activations.all,
    isHeld: state.machines.activations.isHeld,
    sections: new Map(Array.from(saved, ([name, { head }]) => [name, head])),
  };
  const head = encodeHead(header);
  const compared = withoutErrorTexts(header);
  const comparedHead = compared === header ? head : encodeHead(compared);
  const externalHashes = state.options.getExternalHashes?.() ?? [];
  return new ReplicaView({
    index: state.appliedIndex,
    head: hasTexts ? head : comparedHead,
    comparedHead,
    saved,
    externalHashes,
    states: viewMachines(state.machines),
    rows: state.rows.openView(),
  });
}

export function beginRestore(state: ReplicaState, checkpoint?: RowDatabase): SnapshotReading {
  const rows = state.rows.beginImport(checkpoint);
  const { machines, sections } = state;
  const chunksBySection = new Map<string, Uint8Array[]>(sections.map(({ name }) => [name, []]));
  const reader = new SnapshotReader(
    (id) => machines.find(id) && new StateDecoder(),
    (name, chunk) => chunksBySection.get(name)?.push(chunk),
    (frames) => rows.addFrames(frames),
  );
  return { reader, chunksBySection, rows };
}

/** Checks and decodes the whole snapshot first, so that an invalid one changes nothing. */
export function installSnapshot(
  state: ReplicaState,
  snapshot: ReplicaSnapshot,
  { chunksBySection, rows }: SnapshotReading,
): void {
  const { index, isHeld, limits, sessions, subscriptions, time, timers } = snapshot;
  const omitted = rows.verify(snapshot.rows, state.rows.omitted !== undefined);
  const machines = decodeMachines(state.machines, snapshot);
  const installSections = decodeSections(state.sections, snapshot, chunksBySection);
  state.live.invalidateAll();
  state.proxies.clear();
  rows.install();
  state.rows.omitted &&= omitted;
  machines.install();
  for (const install of installSections) install();
  state.limits.restore(limits);
  state.machines.activations.isHeld = isHeld;
  state.sessions.restore(sessions);
  state.subscriptions.restore(subscriptions);
  state.subscriptions.localListener?.skipped(state.appliedIndex, index);
  state.timers.restore(timers);
  state.appliedIndex = index;
  state.started = undefined;
  state.payer = undefined;
  state.calls.isSuspended = false;
  state.time = time;
  machines.announce();
  for (const feature of state.features.all) feature.restored?.();
  state.rows.assertHealthy();
}
