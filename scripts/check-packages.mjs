/**
 * Packs Decoraft, and checks with publint and attw that Node, bundlers and compilers
 * can resolve everything that its package.json declares.
 */
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import { pack } from './workspace.mjs';

/** All packages are ES modules. Every supported Node.js can `require` them, which attw does not assume. */
const HARMLESS = 'CJSResolvesToESM';
/** npm links the parts as packages of their own, which publint does not assume. */
const OF_LINKED_PARTS = /^(?:LOCAL_DEPENDENCY|NESTED_PACKAGE_JSON_FIELD_IGNORED)$/;

const scratch = mkdtempSync(join(tmpdir(), 'decoraft-pack-'));
const packed = new Uint8Array(readFileSync(pack(scratch)));
for (const problem of [...(await findManifestProblems(packed)), ...(await findTypeProblems(packed))]) {
  console.log(problem);
  process.exitCode = 1;
}
rmSync(scratch, { recursive: true, force: true });

async function findManifestProblems({ buffer }) {
  const { messages, pkg } = await publint({ pack: { tarball: buffer }, level: 'warning' });
  return messages
    .filter(({ code }) => !OF_LINKED_PARTS.test(code))
    .map((message) => formatMessage(message, pkg));
}

async function findTypeProblems(tarball) {
  const { problems = [] } = await checkPackage(createPackageFromTarballData(tarball));
  return problems.filter(({ kind }) => kind !== HARMLESS).map((problem) => JSON.stringify(problem));
}
