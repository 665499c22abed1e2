import type { StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import type { VirtualCluster } from '../support/virtual-cluster.js';
import type { Files, Project } from './project.js';

/** The exports of `program.ts` in a project. Its clients only exist at run time, so a test declares their types. */
export interface Program<Clients> {
  createMachines(): Record<string, StateMachine>;
  open(cluster: Cluster): Clients;
}

/** Returns the files of a package that the sources in `src/` can import. */
export function createLibrary(name: string, code: string, types: string): Files {
  const folder = `src/node_modules/${name}`;
  return {
    [`${folder}/package.json`]: JSON.stringify({ name, version: '1.0.0', type: 'module', main: 'index.js' }),
    [`${folder}/index.js`]: code,
    [`${folder}/index.d.ts`]: types,
  };
}

/** Releases the project, and loads its program. @param name Differs for each build of the project. */
export async function buildProgram<Clients>(project: Project, name: string): Promise<Program<Clients>> {
  await project.decoraft('release');
  return (await import(await project.bundle('program.ts', name))) as Program<Clients>;
}

/** Starts or restarts a node that forms a group of its own, and returns its clients. */
export async function deploy<Clients>(
  cluster: VirtualCluster,
  program: Program<Clients>,
  id = 'a',
): Promise<Clients> {
  const address = `host-${id}:1`;
  await cluster.closeNode(id);
  await cluster.startNode(id, { peers: { [id]: address }, machines: program.createMachines() });
  return program.open(await cluster.connect({}, [address]));
}
