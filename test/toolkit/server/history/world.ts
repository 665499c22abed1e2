import type { HostSettings } from 'decoraft/internal/host';
import { durableStorage } from 'decoraft/internal/storage';
import { onTestFinished } from 'vitest';
import { SimulatedDisk } from 'decoraft/internal/storage/simulated';
import { parseMetrics } from '../../../features/monitoring/promtool.js';
import { VirtualCluster, type VirtualOptions } from '../../../support/virtual-cluster.js';
import { call } from '../../../rigs/swarm/feature.js';
import { Note } from './notes.js';

/** Starts three nodes with one note, on simulated disks. `a` leads. */
export async function startWorld(settings: Partial<HostSettings>, options: VirtualOptions = {}) {
  const disks = { a: new SimulatedDisk(), b: new SimulatedDisk(), c: new SimulatedDisk() };
  const logged: string[] = [];
  const cluster = await VirtualCluster.start(settings, {
    ...options,
    machines: () => ({ note: new Note() }),
    logger: { log: (_, message) => logged.push(message) },
    getStorage: (id, clock) =>
      durableStorage('/data', {
        clock: options.clock?.(id, clock) ?? clock,
        disk: disks[id as 'a'].forProcess(),
        segmentBytes: 4_096,
      }),
  });
  onTestFinished(() => cluster.close());
  await cluster.leadBy('a');
  const note = call(await cluster.connect(), 'note');
  return {
    cluster,
    disks,
    logged,
    pass: (durationMs: number) => cluster.pass(durationMs, 50),
    write: (text: string) => cluster.during(note.run('write', text)),
    read: () => cluster.during(note.read<string>('read')),
    /** Returns the nodes whose disks have a text. */
    findHolders: (text: string) =>
      Object.entries(disks).flatMap(([id, disk]) => (disk.search(text).length > 0 ? id : [])),
    async measure(id: string, name: string) {
      const text = await cluster.during(cluster.assembled(id).monitor.collectMetrics());
      return parseMetrics(text).get(`decoraft_${name}{group="main"}`);
    },
  };
}
