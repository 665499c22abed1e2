/** A program under tsx, as in a new project. Its machine runs from a bundle, but must look like its source. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { Project } from './project.js';

const FILE = 'src/shelf.machine.ts';

const SHELF = `import { cmd, DecoraftError, qry, StateMachine } from 'decoraft';
import { DecoraftError as ClientError } from 'decoraft/client';
export class Shelf extends StateMachine {
  @cmd measure(names: string[]): number {
    debugger;
    return names[0]!.length;
  }
  @qry hasOneDecoraft(): boolean { return DecoraftError === ClientError; }
}`;

const PROGRAM = `import { testMachine } from 'decoraft/testing';
import { Session } from 'node:inspector';
import { SourceMap } from 'node:module';
import { Shelf } from './src/generated/operations.js';
const shelf = testMachine(new Shelf());
const session = new Session();
const maps = new Map();
session.connect();
session.on('Debugger.scriptParsed', ({ params }) => maps.set(params.scriptId, params.sourceMapURL));
session.on('Debugger.paused', ({ params }) => {
  const { columnNumber, lineNumber, scriptId } = params.callFrames[0].location;
  const map = new SourceMap(JSON.parse(atob(maps.get(scriptId).split(',')[1])));
  const { originalLine, originalSource } = map.findEntry(lineNumber, columnNumber);
  console.log('paused at ' + originalSource + ':' + (originalLine + 1));
});
session.post('Debugger.enable');
console.log('one Decoraft:', shelf.hasOneDecoraft());
try { shelf.measure([]); } catch (error) { console.log(error.stack); }`;

it('debuggers and stacks show the source of a draft, and of a moved release', { tags: 'long' }, async () => {
  const project = new Project({ [FILE]: SHELF, 'main.ts': PROGRAM });
  onTestFinished(() => project.remove());
  async function expectPauseAt(line: number): Promise<void> {
    await project.decoraft('generate');
    const args = ['--import=tsx', 'main.ts'];
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: project.root });
    expect(stdout).toContain(`paused at file://${project.path(FILE)}:${line}\n`);
    expect(stdout).toContain(`measure (${FILE}:${line + 1}) [release 1]`);
    expect(stdout).toContain('one Decoraft: true');
  }

  await expectPauseAt(5);
  await project.decoraft('release');
  project.replace(FILE, 'export class', '// A comment\n// of two lines.\nexport class');
  await expectPauseAt(7);
});
