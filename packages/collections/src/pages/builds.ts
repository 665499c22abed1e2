/** The rules that choose the build of a page to serve, and the builds to keep. */

/** The file `decoraft-page.json`, which the Vite plugin adds to each build. */
export interface PageStamp {
  /** The name of the project. */
  application: string;
  /** The number of the release whose clients the page contains. */
  release: number;
  /** The time of the build, in milliseconds since 1970. */
  builtMs: number;
}

export interface PageBuild extends PageStamp {
  /** A hash of its files. */
  id: string;
  chunkCount: number;
}

/** A rollback finds the page of this many releases. */
const KEPT_RELEASES = 5;
/** An open tab may still load further files of an earlier build. */
const KEPT_BUILDS = 3;

/**
 * Returns the newest build for the active release. Without one, it prefers the page of an earlier release, which
 * only calls methods that existed then.
 */
export function selectServed(builds: readonly PageBuild[], activeRelease: number): PageBuild | undefined {
  const sorted = sortNewestFirst(builds);
  return sorted.find(({ release }) => release <= activeRelease) ?? sorted.at(-1);
}

export function selectKept(builds: readonly PageBuild[], activeRelease: number): PageBuild[] {
  const sorted = sortNewestFirst(builds);
  const newestByRelease = sorted.filter(({ release }, at) => release !== sorted[at - 1]?.release);
  const kept = new Set([
    selectServed(builds, activeRelease),
    ...sorted.slice(0, KEPT_BUILDS),
    ...newestByRelease.slice(0, KEPT_RELEASES),
  ]);
  return builds.filter((build) => kept.has(build));
}

function sortNewestFirst(builds: readonly PageBuild[]): PageBuild[] {
  return builds.toSorted((one, other) => other.release - one.release || other.builtMs - one.builtMs);
}
