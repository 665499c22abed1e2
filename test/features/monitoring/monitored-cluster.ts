import { CronJobs, Queues } from '@decoraft/collections';
import { Queue } from '@decoraft/collections/client';
import { type Clock, sleep } from 'decoraft/internal/base';
import type { Monitor } from 'decoraft/internal/features/monitoring';
import type { HostSettings } from 'decoraft/internal/host';
import type { Disk } from 'decoraft/internal/storage';
import { SimulatedDisk } from 'decoraft/internal/storage/simulated';
import { durableStorage } from 'decoraft/parts';
import { onTestFinished } from 'vitest';
import { CounterClient } from '../../../examples/counter/src/generated/counter.client.js';
import { CronJobsClient } from '../../../packages/collections/src/cron/generated/cron-jobs.client.js';
import { VirtualCluster, type VirtualOptions } from '../../support/virtual-cluster.js';
import { runJob, SCHEDULE } from '../../toolkit/dashboard/support.js';
import { Bucket } from '../backup/bucket.js';

export const IDS = ['a', 'b', 'c'] as const;

/** A disk that tests slow down, stall and fill. */
class TroubledDisk {
  flushMs = 0;
  freeBytes = 900;
  /** Whether the node's own gauge also receives {@link freeBytes}. */
  isGauged = false;
  readonly files = new SimulatedDisk();
  #stall: PromiseWithResolvers<void> | undefined;

  stall(): void {
    this.#stall = Promise.withResolvers();
  }

  resume(): void {
    this.#stall?.resolve();
  }

  mount(clock: Clock): Disk {
    const disk = this.files.forProcess();
    const open: Disk['open'] = async (path, mode) => {
      const file = await disk.open(path, mode);
      return {
        size: () => file.size(),
        read: async (target, position) => {
          await this.#stall?.promise;
          return file.read(target, position);
        },
        write: (bytes, position) => file.write(bytes, position),
        close: () => file.close(),
        fdatasync: async () => {
          if (this.flushMs > 0) await sleep(clock, this.flushMs);
          await this.#stall?.promise;
          await file.fdatasync();
        },
      };
    };
    const usage = { totalBytes: 1_000, logBytes: 1, snapshotBytes: 1 };
    const measureUsage = async () => ({ ...usage, freeBytes: this.freeBytes });
    const measureSpace = async () =>
      this.isGauged ? { totalBytes: 2 ** 30, freeBytes: this.freeBytes } : undefined;
    return { ...disk, open, measureUsage, measureSpace };
  }
}

export type MonitoredCluster = Awaited<ReturnType<typeof startMonitored>>;

/** Starts three nodes in virtual time, with monitors and a client. They are closed after the test. */
export async function startMonitored(settings: Partial<HostSettings> = {}, options: VirtualOptions = {}) {
  const disks = new Map<string, TroubledDisk>();
  const disk = (id: string): TroubledDisk => {
    const found = disks.get(id) ?? new TroubledDisk();
    disks.set(id, found);
    return found;
  };
  const cluster = await VirtualCluster.start(settings, {
    getStorage: (id, clock) =>
      durableStorage(`/${id}`, { clock, disk: disk(id).mount(clock), segmentBytes: 65_536 }),
    ...options,
  });
  onTestFinished(() => {
    for (const id of IDS) disk(id).resume();
    return cluster.close();
  });
  const monitor = (id: string): Monitor => cluster.assembled(id).monitor;
  await cluster.until('all serve', () => IDS.every((id) => cluster.node(id).isServing));
  const counter = new CounterClient(await cluster.connect(), 'counter');
  await cluster.during(counter.add(1));
  await cluster.pass(500);
  const leader = await cluster.leader();
  const [follower = '', other = ''] = IDS.filter((id) => id !== leader);
  return { cluster, counter, disk, monitor, leader, follower, other };
}

/** Like {@link startMonitored}, with a backup, a queue with a completed item, and a schedule with a successful run. */
export async function startWithJobs() {
  const backup = { to: new Bucket() };
  const world = await startMonitored(
    { tickMs: 1_000 },
    { machines: () => ({ queues: new Queues(), cron: new CronJobs() }), backup: () => backup },
  );
  const { cluster } = world;
  const client = await cluster.connect({ sessionTimeoutMs: 3_600_000 });
  const mail = new Queue<string>(client, 'queues', 'mail');
  const cron = new CronJobsClient(client, 'cron');
  await cluster.during(mail.enqueue('first'));
  const [delivery] = await cluster.during(mail.receive());
  await cluster.during(mail.acknowledge(delivery!.receipt));
  await cluster.during(cron.define('report', SCHEDULE, cluster.clock.now() + 86_400_000));
  await cluster.during(runJob(cron, 'report'));
  return { ...world, mail, cron };
}
