import { cmd, qry, StateMachine, table } from 'decoraft';
import { type PageBuild, selectKept } from './builds.js';

/** The recent builds of one web page, for `servePage`. A build is too large for a command, so it arrives in chunks. */
export class Pages extends StateMachine {
  static override readonly roles = ['decoraft:backend'];

  private builds: PageBuild[] = [];
  /** The builds that lack chunks. */
  private uploads: PageBuild[] = [];
  private chunks = table<[build: string, at: number], Uint8Array>();

  /** Returns the complete builds. It needs no majority, so that a server can start with the page that it has. */
  @qry({ consistency: 'local' }) listBuilds(): PageBuild[] {
    return this.builds;
  }

  /** Returns `undefined` if the build has been deleted. */
  @qry({ consistency: 'local' }) readChunk(build: string, at: number): Uint8Array | undefined {
    return this.chunks.get([build, at]);
  }

  /** Adds a chunk, also repeatedly. The last chunk of a build deletes the builds that are no longer needed. */
  @cmd addChunk(build: PageBuild, at: number, bytes: Uint8Array, activeRelease: number): void {
    if (this.builds.some(({ id }) => id === build.id)) return;
    this.chunks.set([build.id, at], bytes);
    const otherUploads = this.uploads.filter(({ id }) => id !== build.id);
    this.uploads = [...otherUploads, build];
    if (!listChunkKeys(build).every((key) => this.chunks.has(key))) return;

    // The server of another upload may have crashed. If it has not, it starts again.
    const candidates = [...this.builds, build];
    const kept = selectKept(candidates, activeRelease);
    const deleted = [...otherUploads, ...candidates.filter((each) => !kept.includes(each))];
    for (const key of deleted.flatMap(listChunkKeys)) this.chunks.delete(key);
    this.builds = kept;
    this.uploads = [];
  }
}

function listChunkKeys({ chunkCount, id }: PageBuild): [string, number][] {
  return Array.from({ length: chunkCount }, (_, at) => [id, at]);
}
