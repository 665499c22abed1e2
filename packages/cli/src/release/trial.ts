/** Runs the modules of a release in this process, so that no release is written that a node cannot run. */
import type { Application, KeptCode } from '@decoraft/codegen';
import type { ReleasedProgram } from 'decoraft/internal/state-machine';
import { createRequire } from 'node:module';

const DECORAFT = /^decoraft(?:\/|$)/;

/** @throws Error With the file and line of the first problem. */
export async function tryRelease({ path }: Application, { manifest, parts }: KeptCode): Promise<void> {
  // Decoraft's own machines import its layers by path, and those may not be built yet.
  if (manifest.externals.some((specifier) => specifier.startsWith('.'))) return;
  const { checkProgram } = await import('decoraft/internal/state-machine');
  const externals: Record<string, unknown> = {};
  // The classes must extend those of the copy of Decoraft that checks them.
  for (const specifier of manifest.externals)
    externals[specifier] = DECORAFT.test(specifier)
      ? await import(specifier)
      : createRequire(path)(specifier);
  const modules = manifest.modules.map((hash) => {
    const { body, head } = parts.get(hash)!;
    return { ...(head as ReleasedProgram['modules'][number]), code: body };
  });
  const { classes, number } = manifest;
  await checkProgram({ version: 1, release: number, modules, classes, externals, origin: path });
}
