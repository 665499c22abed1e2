import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { ROOT } from '../workspace.mjs';
import { ENTRY_POINTS, readDocstring, requireDocstring, toMarkdown } from './declarations.mjs';
import { emitTable, listCode, toCode } from './markdown.mjs';

const INTRODUCTION = `# Entry points

This page lists every export. Your editor shows the whole docstring of each, and [Options](options.md) explains the option types. An entry point runs only in Node.js, unless its description names browsers.

Do not import other paths. \`decoraft/generated/client\` and \`decoraft/generated/server\` are only for generated code. \`decoraft/internal/*\` may change in any release.`;

const isValue = ([, symbol]) => (symbol.flags & ts.SymbolFlags.Value) !== 0;

const getFirstSentence = (text) => text.split(/(?<=\.)\s|\n\n/)[0].replaceAll('\n', ' ');

export function emitEntryPoints() {
  return [INTRODUCTION, ...ENTRY_POINTS.flatMap(emitEntryPoint)];
}

function emitEntryPoint({ exports, name, source }) {
  const [header] = /^\/\*\*[^]*?\*\//.exec(readFileSync(join(ROOT, source), 'utf8'));
  const summary = getFirstSentence(toMarkdown(header)).replaceAll(/^# |\.$/g, '');
  const rows = exports.filter(isValue).map(([exported, { declarations }]) => {
    const docstring = requireDocstring(declarations[0], declarations.map(readDocstring).find(Boolean));
    return [toCode(exported), getFirstSentence(docstring)];
  });
  const types = exports.filter((pair) => !isValue(pair)).map(([exported]) => exported);
  return [
    `## ${toCode(name)}`,
    `${summary}.`,
    emitTable(['Name', 'Meaning'], rows),
    types.length > 0 && `Types: ${listCode(types)}.`,
  ];
}
