/** The head of each file in `releases/`: a checksum, and the marks that make other tools skip the file. */
import { existsSync, readFileSync } from 'node:fs';
import { digest } from '../digest.js';
import type { GeneratedFile } from '../project.js';
import { RETIRED_FILE_NAME } from './retired.js';

const HEAD =
  '// Written by `decoraft release`. Commit it, and never edit it: logs and backups need this code.';
const CHECKSUM = /^\/\/ Checksum: (\w+)$/m;

/** Bundled code has lost its types, and the checksum forbids the edits that a linter would demand. */
const MARKS = `// @generated
// @ts-nocheck
/* eslint-disable */
// biome-ignore-all lint: released code
// biome-ignore-all format: released code
// biome-ignore-all assist: released code
// deno-lint-ignore-file
// deno-fmt-ignore-file`;

const GIT_ATTRIBUTES = `# Written by \`decoraft release\`. GitHub and GitLab collapse these files in reviews.
*.release.* linguist-generated gitlab-generated
${RETIRED_FILE_NAME} merge=union
`;

/** Matches the specifier of each shared module in a release. The group is the part before the extension. */
export const MODULE_SPECIFIER = /(?<=^import \$\$shared\d+ from ['"])([\w./-]+\.release)[.\w]*/gm;

export function seal(body: string): string {
  const rest = `\n${MARKS}\n${body}`;
  return `${HEAD}\n// Checksum: ${getChecksum(rest)}${rest}`;
}

/** Updates the checksum of a sealed text. */
export function reseal(text: string): string {
  return text.replace(CHECKSUM, `// Checksum: ${getChecksum(splitChecksum(text).rest)}`);
}

/** Returns the whole text of a file. @throws Error If the file was edited. */
export function readSealed(path: string): string {
  const text = readFileSync(path, 'utf8').replaceAll('\r\n', '\n');
  const { checksum, rest } = splitChecksum(text);
  if (checksum !== getChecksum(rest)) throw new Error(`${path} was edited after its release`);
  return text;
}

/** Returns the `.gitattributes` for a directory of sealed files, unless it has one. */
export function planGitAttributes(directory: string): readonly GeneratedFile[] {
  const path = `${directory}/.gitattributes`;
  return existsSync(path) ? [] : [{ path, text: GIT_ATTRIBUTES }];
}

function splitChecksum(text: string) {
  const match = CHECKSUM.exec(text);
  return { checksum: match?.[1], rest: match ? text.slice(match.index + match[0].length) : text };
}

/** Notices a search and replace, but neither a formatter nor another extension of an import. */
function getChecksum(text: string): string {
  return digest(text.replaceAll(MODULE_SPECIFIER, '$1').replaceAll(/[\s"'(),;\\]/g, ''));
}
