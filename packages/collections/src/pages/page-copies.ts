import type { Cluster, DecoraftError } from 'decoraft/client';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Archive, type PageFile, unpackFiles } from './archive.js';
import { type PageBuild, selectKept, selectServed } from './builds.js';
import { PagesClient } from './generated/pages.client.js';

const REFRESH_MS = 500;

type Files = ReadonlyMap<string, PageFile>;

/** One server's copies of the builds in the cluster. It also adds the server's own build there. */
export class PageCopies {
  /** The files of the build that fits the active release. */
  served: Files = new Map();
  /** Resolves when the next refresh has ended, also if it has failed. */
  refreshed: Promise<void> = Promise.resolve();
  readonly #cluster: Cluster;
  readonly #pages: PagesClient;
  readonly #own: Archive | undefined;
  /** By the IDs of the builds. */
  #copies = new Map<string, Files>();

  constructor(cluster: Cluster, machine: string, own: Archive | undefined) {
    this.#cluster = cluster;
    this.#pages = new PagesClient(cluster, machine);
    this.#own = own;
  }

  /** Looks in all builds. The name of an asset has a hash of its content, so any build may provide it. */
  findAsset(path: string): PageFile | undefined {
    return [...this.#copies.values()].find((files) => files.has(path))?.get(path);
  }

  /** Rejects if the first refresh fails. Later ones repeat until the connection is closed. */
  async start(): Promise<void> {
    await this.#refresh();
    void this.#keepRefreshing();
  }

  async #keepRefreshing(): Promise<void> {
    while (this.#cluster.status !== 'closed') {
      this.refreshed = sleep(REFRESH_MS, undefined, { ref: false })
        .then(() => this.#refresh())
        .catch((error: DecoraftError) => {
          if (error.code !== 'Cancelled') this.#cluster.warn('could not update the page', error);
        });
      await this.refreshed;
    }
  }

  async #refresh(): Promise<void> {
    const { applications } = await this.#cluster.info();
    const getActiveRelease = ({ application }: PageBuild): number => applications[application] ?? 0;
    if (this.#own) await this.#upload(this.#own, getActiveRelease(this.#own.build));

    const builds = await this.#pages.listBuilds();
    const copies = new Map<string, Files>();
    for (const build of builds) {
      const files = this.#copies.get(build.id) ?? (await this.#download(build));
      if (files) copies.set(build.id, files);
    }
    this.#copies = copies;
    const newest = builds.at(-1);
    const served = newest && selectServed(builds, getActiveRelease(newest));
    this.served = (served && copies.get(served.id)) ?? this.served;
  }

  /** Also repeats an upload that another has interrupted. Skips a build that newer ones have displaced. */
  async #upload({ build, chunks }: Archive, activeRelease: number): Promise<void> {
    const builds = await this.#pages.listBuilds();
    if (builds.some(({ id }) => id === build.id)) return;
    if (!selectKept([...builds, build], activeRelease).includes(build)) return;
    for (const [at, bytes] of chunks.entries()) await this.#pages.addChunk(build, at, bytes, activeRelease);
  }

  /** Returns `undefined` if the build has been deleted meanwhile. */
  async #download({ chunkCount, id }: PageBuild): Promise<Files | undefined> {
    const chunks: Uint8Array[] = [];
    for (let at = 0; at < chunkCount; at++) {
      const chunk = await this.#pages.readChunk(id, at);
      if (!chunk) return undefined;
      chunks.push(chunk);
    }
    return unpackFiles(chunks);
  }
}
