import { encode, type SourceMapSegment } from '@jridgewell/sourcemap-codec';
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { getLinesPath, type LineMap } from '../protocol/index.js';
import type { LocalSources } from '../state-machine/index.js';
import { findProjectFile } from './paths.js';

export const localSources: LocalSources = {
  findLines(origin, code) {
    const path = findProjectFile({ origin }, getLinesPath(code));
    if (path === undefined) return undefined;
    try {
      return JSON.parse(readFileSync(path, 'utf8')) as LineMap;
    } catch {
      // The generator may be writing the file. Line numbers must not keep a release from loading.
      return undefined;
    }
  },

  createSourceMap(origin, lines) {
    const sources: string[] = [];
    const indexByPath = new Map<string, number>();
    for (const path of new Set(lines.flat().map((part) => part.path))) {
      // The installed version of a package may differ from the bundled one.
      const found = path.startsWith('node_modules/') ? undefined : findProjectFile({ origin }, path);
      if (found === undefined) continue;
      indexByPath.set(path, sources.length);
      sources.push(pathToFileURL(found).href);
    }
    if (sources.length === 0) return undefined;
    const segments = lines.map((parts) =>
      parts.map(({ line, path, start }): SourceMapSegment => {
        const index = indexByPath.get(path);
        return index === undefined ? [start] : [start, index, line - 1, 0];
      }),
    );
    const map = JSON.stringify({ version: 3, sources, names: [], mappings: encode(segments) });
    return `data:application/json;base64,${Buffer.from(map).toString('base64')}`;
  },
};
