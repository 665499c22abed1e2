/**
 * # From a saved file to running code
 *
 * The loop of `generate --watch`, `decoraft dev` and the vite plugin. After a save, it generates, and then:
 *
 * - If there is a problem, the nodes keep their code.
 * - If only machines have changed, the running nodes receive the new drafts. Their connections stay open.
 * - If the program around the machines has changed, the nodes restart.
 */
import {
  type Build,
  type GenerateResult,
  type Generator,
  keepDraft,
  writeFiles,
  type Written,
} from '@decoraft/codegen';
import { getErrorMessage, systemClock, type Timer } from 'decoraft/internal/base';
import type { CurrentDrafts } from 'decoraft/internal/project';
import { isWorkflow } from 'decoraft/internal/protocol';
import { resolve } from 'pathe';

/** Editors write a file in several steps; changes within this time count as one. */
const DEBOUNCE_MS = 40;
/** A node keeps each draft that it has loaded in memory, with its own copy of each library. */
const MAX_LOADED_DRAFTS = 100;

/** The modules of a program, by their absolute paths. */
export interface ImportGraph {
  readonly entries: readonly string[];
  /**
   * Whether the program may run a file that the graph lacks, for example in a worker.
   *
   * @param isInput Whether a machine or service imports the file.
   */
  mayUse?(path: string, isInput: boolean): boolean;
  listImports(path: string): readonly string[];
}

/** The program that runs the nodes. The loop makes one call at a time, and reports its errors. */
export interface DevProgram {
  /** Returns `undefined` unless a node is running and its imports are known. Throws if the program would not load. */
  readGraph(): ImportGraph | undefined;
  /** Fails if a node refuses the drafts, exits or does not respond. */
  offer(drafts: CurrentDrafts): Promise<void>;
  restart(): Promise<void> | void;
}

export interface DevListener {
  /** Called before any file is written, also if the result has problems. */
  generated(result: GenerateResult): void;
  written?(result: GenerateResult, written: Written): void;
  /** The nodes have accepted new drafts of these classes. */
  offered?(names: readonly string[]): void;
  failed(message: string): void;
}

export class DevLoop {
  readonly #generator: Generator;
  readonly #listener: DevListener;
  #program: DevProgram | undefined;
  /** The result that the program runs. */
  #running: GenerateResult | undefined;
  /** The files that were saved since {@link #running} was generated. */
  #saved: string[] = [];
  /** The IDs of the application that the program has received since its start. */
  readonly #ids = new Set<string>();
  #timer: Timer | undefined;
  /** Rounds run one after the other. Never rejects. */
  #queue = Promise.resolve();
  #isClosed = false;

  constructor(generator: Generator, listener: DevListener) {
    this.#generator = generator;
    this.#listener = listener;
  }

  /** Runs a round now. From then on, the loop keeps `program` up to date. Never rejects. */
  run(program = this.#program): Promise<void> {
    this.#program = program;
    this.#queue = this.#queue
      .then(() => (this.#isClosed ? undefined : this.#runRound()))
      // Keep watching: the next change may fix the error.
      .catch((thrown: unknown) => this.#listener.failed(getErrorMessage(thrown)));
    return this.#queue;
  }

  /** @param path Absolute. */
  changed(path: string): void {
    if (this.#program) this.#saved.push(path);
    this.#timer?.cancel();
    this.#timer = systemClock.after(DEBOUNCE_MS, () => void this.run());
  }

  /** Resolves when the current round has ended. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    return this.#queue;
  }

  async #runRound(): Promise<void> {
    const savedCount = this.#saved.length;
    const result = this.#generator.generate();
    this.#listener.generated(result);
    if (result.problems.length > 0) return;
    const written = writeFiles(result);
    const edited = this.#findEdited(result);
    keepDraft(result.application);
    this.#listener.written?.(result, written);
    if (!this.#program) return;
    if (edited) await this.#offer(this.#program, result, edited);
    else await this.#restart(this.#program);
    if (result.application) this.#ids.add(result.application.id);
    this.#running = result;
    this.#saved = this.#saved.slice(savedCount);
  }

  /** Returns the classes that have new code; `undefined` if their drafts do not cover all changes. */
  #findEdited(result: GenerateResult): readonly Build[] | undefined {
    const running = this.#running;
    const graph = running && this.#program?.readGraph();
    if (!graph || this.#ids.size > MAX_LOADED_DRAFTS) return undefined;
    if (describeSetup(running) !== describeSetup(result)) return undefined;
    const used = listProgramFiles(graph, result);
    const inputs = new Set([...running.inputs, ...result.inputs].map((path) => resolve(path)));
    if (this.#saved.some((path) => used.has(path) || graph.mayUse?.(path, inputs.has(path))))
      return undefined;
    const texts = new Map(running.files.map(({ path, text }) => [path, text]));
    if (result.files.some(({ path, text }) => used.has(resolve(path)) && text !== texts.get(path)))
      return undefined;
    return result.builds.filter(({ code }, at) => code.id !== running.builds[at]!.code.id);
  }

  async #offer(
    program: DevProgram,
    { application }: GenerateResult,
    edited: readonly Build[],
  ): Promise<void> {
    const drafts = application ? Array.from(this.#ids, (id) => [id, application.id] as const) : [];
    await program.offer(Object.fromEntries(drafts));
    if (edited.length > 0) this.#listener.offered?.(edited.map(({ name }) => name));
  }

  async #restart(program: DevProgram): Promise<void> {
    // If the restart fails, the next round repeats it.
    this.#running = undefined;
    this.#ids.clear();
    await program.restart();
  }
}

const getFullName = ({ name, source }: Build): string => `${source} ${name}`;

/** Describes the facts about all classes that a node only reads at its start. */
function describeSetup({ application, builds }: GenerateResult): string {
  const classes = builds.map((build) => ({
    name: getFullName(build),
    registration: build.registration,
    isWorkflow: isWorkflow(build),
    needsStorageEngine: build.model.state.fields.some(({ isTable }) => isTable),
    sharedModules: [...build.model.code.packages].filter((name) => name.startsWith('decoraft/')).toSorted(),
  }));
  return JSON.stringify([classes, application?.folder.releases.map(({ path }) => path)]);
}

/** Returns the files that a program runs itself. It also imports its machines, but their drafts run instead. */
function listProgramFiles(graph: ImportGraph, { files }: GenerateResult): ReadonlySet<string> {
  const registrations = files.filter(
    ({ path, text }) => /\.operations\.\w+$/.test(path) && text.includes('defineOperations'),
  );
  const machines = new Set(registrations.map(({ path }) => resolve(path)));
  const found = new Set(graph.entries);
  for (const path of found)
    for (const imported of graph.listImports(path)) if (!machines.has(imported)) found.add(imported);
  return found;
}
