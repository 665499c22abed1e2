/** Tries a release out before it is written. A node does not repeat this, because it doubles the time to load. */
import { getErrorMessage } from '../../base/index.js';
import { findLine, findRunningLine, toSourceStack } from '../fields/source-lines.js';
import { runConstructor } from '../realm/realm.js';
import { isMachineClass, readContents } from './contents.js';
import { openProgram, type ReleasedProgram } from './load.js';
import type { Variable } from './variables.js';

const FRAME_OF_RELEASE = /([^\s(]+:\d+)\)? \[release \d+\]/;

const REPEATED =
  'Each call runs this line again, but all calls share the classes of machines, functions, enums and frozen data, ' +
  'so it must not change one. Do that in a statement that uses no other top-level object. If a compiler has ' +
  'made this line from a decorator, import the TypeScript source of its package';

/**
 * Loads a release, and computes all its top-level values once more, as a call would.
 *
 * @throws Error With the file and line of the first problem.
 */
export async function checkProgram(released: ReleasedProgram): Promise<void> {
  const { classes, program } = locateError(() => openProgram(released), 'A node could not load this code');
  locateError(() => classes.forEach(probeConstructor), 'A node would refuse this class');
  const machines = program.variables.filter(
    (each) => each.lifetime === 'constant' && isMachineClass(each.value),
  );
  const sizes = machines.map(measureMetadata);
  locateError(() => program.computeAll(), REPEATED);
  const changed = machines.find((machine, at) => measureMetadata(machine) !== sizes[at]);
  if (changed)
    throw new Error(
      `${changed.name}: a decorator adds to its metadata whenever a call applies it again. Let it set the metadata, or use a top-level Map`,
    );
  let lateLine: string | undefined;
  program.onUseOutside = () => (lateLine ??= findRunningLine());
  await new Promise((resolve) => setTimeout(resolve, 1));
  if (lateLine !== undefined)
    throw new Error(
      `${lateLine}: a promise or timer uses a top-level value after the modules have loaded. No call would see its effect, so do that work synchronously`,
    );
}

/** Throws if the initial fields depend on the clock. Other errors may only be due to missing arguments. */
function probeConstructor(type: new () => unknown): void {
  runConstructor(type, () => {
    try {
      return new type();
    } catch {
      return undefined;
    }
  });
}

function locateError<Result>(run: () => Result, remedy: string): Result {
  const { stackTraceLimit } = Error;
  // The line of the user may be far below those of a library.
  Error.stackTraceLimit = Infinity;
  try {
    return run();
  } catch (cause) {
    const error = cause instanceof Error ? cause : undefined;
    const place =
      error && (findLine(error) ?? FRAME_OF_RELEASE.exec(toSourceStack(String(error.stack)))?.[1]);
    throw new Error(`${place ? `${place}: ` : ''}${getErrorMessage(cause)}. ${remedy}`, { cause });
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** `Reflect.defineMetadata` keeps its values outside of a class, so it also works on a frozen one. */
function measureMetadata(machine: Variable): number {
  const type = machine.value as Function;
  const values = [type, type.prototype as object].flatMap((owner) =>
    [undefined, ...Reflect.ownKeys(owner)].flatMap((member) =>
      Reflect.getOwnMetadataKeys(owner, member!).map((key) => Reflect.getOwnMetadata(key, owner, member!)),
    ),
  );
  return readContents(values).parts.length;
}
