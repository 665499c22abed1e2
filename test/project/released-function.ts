import { callGuard } from 'decoraft/internal/base';
import { runScript } from 'decoraft/internal/state-machine';
import { bundleClass } from '../../codegen/dist/bundler.js';
import { toScript } from '../../codegen/dist/releases/script.js';
import { type Files, Project } from './project.js';

/** Returns a guarded function with this body. */
export function release(body: string, files: Files = {}): (...args: unknown[]) => unknown {
  const project = new Project({ ...files, 'main.js': `export function main(input) { ${body} }` });
  try {
    const options = {
      exportedName: 'main',
      isBuiltIn: false,
      packages: new Set<string>(),
      tsconfig: undefined,
    };
    const { code, lines, sources } = toScript(
      bundleClass({ ...options, sourcePath: project.path('main.js') }),
    );
    const paths = sources.map((path) => path.slice(project.root.length + 1));
    const variables = { $$guard: callGuard };
    return runScript({
      release: 1,
      realm: { version: 1 },
      variables,
      code,
      sources: paths,
      lines: lines.join(' '),
    }) as never;
  } finally {
    project.remove();
  }
}
