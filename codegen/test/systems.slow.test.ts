/** Generated files must not depend on the computer. `npm run stacks -- windows` compares them with those of Windows. */
import { symlinkSync } from 'node:fs';
import { expect, test } from 'vitest';
import { findLockPath, freeze, generate, type GenerateOptions } from '../src/index.js';
import { Workspace } from './workspace.js';

const FILES = {
  'package.json': '{ "name": "scores", "type": "module" }\n',
  'tsconfig.json': '{ "compilerOptions": { "module": "nodenext", "lib": ["es2022"], "types": [] } }\n',
  'node_modules/twice/package.json': '{ "name": "twice", "version": "1.0.0", "main": "index.js" }\n',
  'node_modules/twice/index.js': 'export const twice = (text) => text + text;\n',
  'node_modules/twice/index.d.ts': 'export function twice(text: string): string;\n',
  'src/lines.ts': '/*! A notice\n of two lines. */\nexport const LINES = String.raw`one\ntwo` + "a\\\nb";\n',
  'src/score.machine.ts': `import { cmd, StateMachine } from 'decoraft';
import { twice } from 'twice';
import { LINES } from './lines.js';

export class Score extends StateMachine {
  private text = LINES;

  /**
   * Doubles the text.
   *
   * @param options Has a default
   *   of several lines.
   */
  @cmd double(options: {
    /** Follows
     * the text. */
    suffix: string;
  } = {
    suffix: \`a
b\`,
  }): void {
    this.text = twice(this.text) + options.suffix;
  }
}
`,
};

function generateTexts(options: GenerateOptions): readonly string[] {
  const { application, files, problems } = generate({ ...options, lockPath: findLockPath(options.cwd) });
  expect(problems).toEqual([]);
  return [...files.map(({ text }) => text), ...freeze(application!).parts.keys()];
}

test('the files are the same for any line ends, and any spelling of the paths', () => {
  const workspace = new Workspace();
  for (const [path, text] of Object.entries(FILES)) {
    workspace.write(`plain/${path}`, text);
    workspace.write(`private/My Apps (x86)/${path}`, text.replaceAll('\n', '\r\n'));
  }
  const expected = generateTexts({ cwd: workspace.path('plain') });

  const cwd = workspace.path('private/My Apps (x86)').replaceAll('/', '\\');
  expect(generateTexts({ cwd, patterns: [`${cwd}\\src\\*.machine.ts`] })).toEqual(expected);

  // As on macOS, where /tmp and /var are links.
  symlinkSync(workspace.path('private/My Apps (x86)'), workspace.path('link'), 'junction');
  expect(generateTexts({ cwd: workspace.path('link'), patterns: ['.\\src\\*.machine.ts'] })).toEqual(
    expected,
  );
});
