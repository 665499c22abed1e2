/** `node projects.mjs FOLDER` creates and installs the two starters for `journey.mjs`, from a built clone. */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { readJson, ROOT, run } from '../../../../scripts/workspace.mjs';

const folder = resolve(process.argv[2]);
const { zod } = readJson(join(ROOT, 'package.json')).devDependencies;

mkdirSync(folder, { recursive: true });
run([process.execPath, 'scripts/create.mjs', join(folder, 'app')]);
run(['npm', 'install', '--save-exact', `zod@${zod}`], { cwd: join(folder, 'app') });
run([process.execPath, 'scripts/create.mjs', join(folder, 'page'), '--react']);
