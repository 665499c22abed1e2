import type { ChildProcessByStdio } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';

/** The longest wait for one operation. */
export const LIMIT_S = 300;

/** The variant of the project from which an image is built. */
export type Build = 'first' | 'second' | 'newer-node';

export type Program = ChildProcessByStdio<Writable, Readable, null>;

/** The procedures of docs/operations on one engine. A method that starts nodes resolves when they are ready. */
export interface Platform {
  /** Builds the images, and starts three nodes with the first. */
  start(): Promise<void>;
  /** Runs a program in the stage `build` of the Dockerfile, with the addresses and the secret of the nodes. */
  spawnTool(...words: readonly string[]): Program;
  /** Restarts one node after the other with another image. */
  roll(build: Build): Promise<void>;
  /** Returns from the second image to the first. */
  undo(): Promise<void>;
  /** Deletes the container of a node, and starts a new one. */
  replace(id: string, volume: 'kept' | 'lost'): Promise<void>;
  /** Absent if scaling needs an edit of the file. */
  readonly scale?: (replicas: number) => Promise<void>;
  readNodeVersion(id: string): Promise<string>;
  /** Counts how often the processes of the current containers have ended by themselves. */
  countRestarts(): Promise<number>;
  /** Returns the state and the logs of the containers. */
  describe(): Promise<string>;
  /** Removes the containers and their data, also after a failed start. */
  remove(): Promise<void>;
}
