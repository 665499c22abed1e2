/** `node --import tsx projects.mjs FOLDER` creates and installs the two starters for `journey.mjs`, from a built clone. */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { readJson, ROOT, run } from '../../../../scripts/workspace.mjs';
import { createProject, pack } from '../../../support/install.js';

const folder = resolve(process.argv[2]);
const { zod } = readJson(join(ROOT, 'package.json')).devDependencies;

mkdirSync(folder, { recursive: true });
const tarball = await pack(folder);
await createProject(join(folder, 'app'), { tarball });
run(['npm', 'install', '--save-exact', `zod@${zod}`], { cwd: join(folder, 'app') });
await createProject(join(folder, 'page'), { tarball, flags: '--react' });
