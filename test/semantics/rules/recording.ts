/** The code that the recorder of the rules and its test share. */
import type { StateMachine } from 'decoraft';
import { localProject } from 'decoraft/internal/project';
import type { Replica } from 'decoraft/internal/state-machine';
import { join } from 'node:path';
import type { Files, Project } from '../../project/project.js';
import { createReplica } from '../../toolkit/state-machine/nested/support.js';

export const getRulesRecording = (rules: number | string): string =>
  join(import.meta.dirname, '../recordings', `rules-${rules}`, 'log.json');

export interface RulesRecording {
  /** The sources, the lock and the release. */
  readonly files: Files;
  /** For each entry, its data in Base64, and the state after it. */
  readonly entries: readonly { readonly data: string; readonly state: string }[];
  /** The result or the code of the error, for each command that the log has. */
  readonly results: Readonly<Record<string, unknown>>;
}

/** @param build Differs for each build of the project. */
export async function openReplica(project: Project, build: string): Promise<Replica> {
  const program = (await import(await project.bundle('program.ts', build))) as {
    createMachines(): Record<string, StateMachine>;
  };
  return createReplica(program.createMachines(), { project: localProject });
}

export const describeState = (replica: Replica): string => `${replica.stateHash()} ${replica.digest.value}`;
