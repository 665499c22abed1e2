/**
 * # The lines of released code
 *
 * A release keeps each module as a string, which no compiler or bundler changes. That string runs as a script with
 * a name of its own. So a frame of a stack has the same position in every build, and one map leads to its source.
 */
import { stableHash } from '../../base/index.js';
import {
  findSourceLine,
  type LineMap,
  type LinePart,
  type ModuleCode,
  parseLines,
} from '../../protocol/index.js';

/** The port to the sources on this computer. `origin` is the path or URL of the file that contains a script. */
export interface LocalSources {
  /** Returns a newer map for exactly this code, because an edit of a comment moves lines without a release. */
  findLines(origin: string, code: string): LineMap | undefined;
  /** Returns the URL of a source map for debuggers; `undefined` if this computer lacks the sources. */
  createSourceMap(origin: string, lines: readonly LinePart[][]): string | undefined;
}

interface LoadedScript {
  readonly release: number;
  readonly map: LineMap;
  ownerCount: number;
  parts?: readonly LinePart[][];
}

const FRAME = /(decoraft-release-\d+-\w+):(\d+):(\d+)(\)?)/g;

/** The scripts that have run, by name. A map is only kept once a stack has needed it. */
const loaded = new Map<string, LoadedScript>();
const unloading = /* @__PURE__ */ new FinalizationRegistry((name: string) => {
  if (--loaded.get(name)!.ownerCount === 0) loaded.delete(name);
});
let localSources: LocalSources | undefined;

/** Applies to the scripts that run from now on. It only affects stacks and debuggers. */
export function setLocalSources(sources: LocalSources): void {
  localSources = sources;
}

interface ScriptOptions {
  /** See `ReleasedProgram`. */
  readonly release: number;
  readonly origin: string;
  /** Stacks have the lines of the module for as long as this object lives. */
  readonly owner: object;
}

/** Runs the code of a module. @param variables They hide the globals of the same names. */
export function runModule(
  module: ModuleCode,
  variables: object,
  { origin, owner, release }: ScriptOptions,
): void {
  const { code, lines, sources } = module;
  // The ID of the release would not do: two with the same ID may differ in their lines.
  const name = `decoraft-release-${release}-${stableHash([code, sources, lines].join()).toString(16)}`;
  const local = sources.every((path) => path.includes('node_modules/')) ? undefined : localSources;
  const map = local?.findLines(origin, code) ?? { lines, sources };
  loaded.set(name, { release, map, ownerCount: (loaded.get(name)?.ownerCount ?? 0) + 1 });
  unloading.register(owner, name);
  // The head of the function takes the first line.
  const sourceMap = local?.createSourceMap(origin, [[], ...parseLines(map)]);
  // Debuggers accept `//@`. Node.js would also rewrite stacks after `//#`, which then lack the release's number.
  const comments = `//# sourceURL=${name}${sourceMap ? `\n//@ sourceMappingURL=${sourceMap}` : ''}`;
  // The variables have a function of their own, because the code may declare the same names.
  const head = `((${Object.keys(variables).join()}) => function () { 'use strict';`;
  // oxlint-disable-next-line no-eval -- The text is part of the build. `new Function` would add lines of its own.
  globalThis.eval(`${head}\n${code}\n})\n${comments}`)(...Object.values(variables))();
}

/** A linked package is outside of `node_modules`, but its files are JavaScript. */
const isLibrary = (path: string): boolean => /node_modules\/|\.[cm]?js(?::\d+)?$/.test(path);

/** Returns the innermost line of a release on the stack that is not in a library, such as `src/account.machine.ts:7`. */
export const findRunningLine = (): string | undefined =>
  listRunningPlaces().find((place) => !isLibrary(place));

/** Like {@link findRunningLine}, for the stack of an error. */
export const findLine = (error: Error): string | undefined =>
  listPlaces(error).find((place) => !isLibrary(place));

function listPlaces({ stack }: Error): readonly string[] {
  const frames = [...String(stack).matchAll(FRAME)];
  return frames.flatMap(([, name, line, column]) => findPlace(name!, line!, column!) ?? []);
}

function listRunningPlaces(): readonly string[] {
  // oxlint-disable-next-line unbound-method -- It is only put back.
  const { prepareStackTrace, stackTraceLimit } = Error;
  // The program may have installed a formatter that changes the frames.
  Object.assign(Error, {
    prepareStackTrace: (_: Error, frames: unknown[]) => frames.join('\n'),
    stackTraceLimit: Infinity,
  });
  try {
    return listPlaces(new Error('the current stack'));
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
}

/**
 * Rewrites the frames of loaded releases, as in `at Account.pay (src/account.machine.ts:7) [release 2]`. The
 * line is that of the source when the generator last saw this code. All other text stays as it is.
 */
export function toSourceStack(stack: string): string {
  return stack.replaceAll(FRAME, (frame, name: string, line: string, column: string, end: string) => {
    const place = findPlace(name, line, column);
    return place ? `${place}${end} [release ${loaded.get(name)!.release}]` : frame;
  });
}

/** Returns the source of a frame in the script with this name, such as `src/account.machine.ts:7`. */
function findPlace(name: string, line: string, column: string): string | undefined {
  const known = loaded.get(name);
  if (!known) return undefined;
  known.parts ??= parseLines(known.map);
  // Stacks count from 1, and the head of the function takes the first line.
  return findSourceLine(known.parts, Number(line) - 2, Number(column) - 1);
}
