import { existsSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { Project } from './project.js';

it('`release --list-guarded` names the line that prevents each proof, and writes no release', async () => {
  const project = new Project({
    'src/notes.machine.ts': `import { cmd, qry, StateMachine } from 'decoraft';

export class Notes extends StateMachine {
  private notes: { text: string }[] = [];

  @cmd add(text: string): void {
    this.notes.push({ text });
  }

  @qry texts(): unknown[] {
    return this.notes.map((note) =>
      Reflect.get(note, 'text'),
    );
  }
}`,
  });
  onTestFinished(() => project.remove());
  expect(await project.decoraft('release --list-guarded')).toBe(
    'Notes.texts: src/notes.machine.ts:12 calls a function that the proof cannot follow\n' +
      'Proved: 1 of 2 commands and queries.\n',
  );
  expect(existsSync(project.path('src/releases'))).toBe(false);
});
