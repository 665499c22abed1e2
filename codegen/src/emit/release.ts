import { isBuiltin } from 'node:module';
import { isAbsolute } from 'pathe';
import { LAYER } from '../bundler.js';
import type { Application } from '../releases/plan.js';
import { Imports, type OutputFile, relativePath } from './imports.js';
import { header, indent, quote } from './source-text.js';

/**
 * Emits the only file that has the ID of an application and imports its releases. So the edit of one class changes
 * no generated file of another.
 */
export function emitApplication(application: Application, file: OutputFile): string {
  const { builds, folder, id, name, number } = application;
  const runtime = builds[0]!.model.runtime.machine;
  const imports = new Imports(file, ['application']);
  const type = imports.value(runtime, 'Application');
  const manifests = folder.releases.map(
    (release) => `${imports.value(release.path, 'read', `release${release.number}_${release.id}`)},`,
  );
  const parts = Array.from(
    folder.listUsedParts(),
    ([hash, path]) => `${quote(hash)}: ${imports.value(path, 'read', `part_${hash}`)},`,
  );
  const externals = listExternals(application);
  const locate = (specifier: string): string =>
    specifier.replace(LAYER, (_, layer) => relativePath(file.path, `${runtime}/../../${layer}`));
  return [
    ...header(relativePath(file.path, folder.path)),
    ...externals.map((specifier, at) => `import * as external${at} from ${quote(locate(specifier))};`),
    ...imports.emit(),
    '',
    `export const application: ${type} = new ${type}({`,
    ...indent([
      `name: ${quote(name)},`,
      `id: ${quote(id)},`,
      `number: ${number},`,
      'externals: {',
      ...indent(externals.map((specifier, at) => `${quote(specifier)}: external${at},`)),
      '},',
      'manifests: [',
      ...indent(manifests),
      '],',
      'parts: {',
      ...indent(parts),
      '},',
    ]),
    '});',
    '',
  ].join('\n');
}

/** Leaves out the modules of Node.js, whose types a project may lack. The draft is compiled after this file. */
function listExternals({ builds, folder }: Application): readonly string[] {
  const released = new Set(folder.releases.flatMap(({ externals }) => externals));
  const current = builds
    .filter(({ model }) => !isAbsolute(model.runtime.machine))
    .flatMap(({ model }) => ['decoraft', model.runtime.machine, ...model.code.packages])
    .filter((specifier) => /^decoraft(?:\/|$)/.test(specifier));
  return [...new Set([...released, ...current])].filter((specifier) => !isBuiltin(specifier)).toSorted();
}
