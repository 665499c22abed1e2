import { Project, type ts } from 'ts-morph';
import { describe, expect, test } from 'vitest';
import { type GenerateOptions, generate, writeFiles } from '../src/index.js';
import { Workspace } from './workspace.js';

const SOURCE = `import { cmd, event, qry, StateMachine, sub } from 'decoraft';

abstract class Sized extends StateMachine {
  @qry size(): number {
    return 1;
  }
}

/** Text by text. */
export class KeyValue extends Sized {
  @sub onSet = event<(key: string) => string>();

  /** Sets it. */
  @cmd set(key: string): void {
    this.onSet(key).notify(key);
  }

  @cmd delete(): void {}

  @qry 'get it'(): string {
    return '';
  }
}
`;

const CALLER = `import { KeyValueClient } from './generated/key-value.client.js';

export async function call(client: KeyValueClient): Promise<void> {
  await client.set('a');
  await client.delete();
  await client['get it']();
  await client.size();
  client.onSet('a');
  await client.onSet('a', (value) => void value);
}
`;

/** Sends the requests of an editor to the language service, for a project with generated clients. */
class Editor {
  readonly #workspace = new Workspace({ 'key-value.machine.ts': SOURCE, 'caller.ts': CALLER });
  readonly #service: ts.LanguageService;

  constructor(options: Omit<GenerateOptions, 'cwd'> = {}) {
    writeFiles(generate({ cwd: this.#workspace.root, ...options }));
    const project = new Project({ compilerOptions: { strict: true, noUnusedLocals: true, noEmit: true } });
    project.addSourceFilesAtPaths(`${this.#workspace.root}/**/*.ts`);
    this.#service = project.getLanguageService().compilerObject;
  }

  /** Returns the source lines that links lead to, for links shown when hovering over `text` in the caller. */
  linksAt(text: string): readonly string[] {
    const at = CALLER.indexOf(text) + text.indexOf('.') + 1;
    const { tags = [] } = this.#service.getQuickInfoAtPosition(this.#workspace.path('caller.ts'), at) ?? {};
    return tags
      .flatMap(({ text: parts = [] }) => parts)
      .filter((part): part is ts.JSDocLinkDisplayPart => part.kind === 'linkName')
      .map(({ target }) => this.#getLine(target));
  }

  /** Returns the source line that "go to definition" opens for a link in a client. */
  jumpFrom(link: string): string | undefined {
    const path = this.#workspace.path('generated/key-value.client.ts');
    const at = this.#workspace.read('generated/key-value.client.ts').indexOf(link) + link.length - 2;
    const [definition] = this.#service.getDefinitionAtPosition(path, at) ?? [];
    return definition && this.#getLine(definition);
  }

  client(): string {
    return this.#workspace.read('generated/key-value.client.ts');
  }

  unusedErrors(): readonly string[] {
    return this.#service
      .getSemanticDiagnostics(this.#workspace.path('generated/key-value.client.ts'))
      .map(({ messageText }) => JSON.stringify(messageText))
      .filter((message) => message.includes('never'));
  }

  #getLine({ fileName, textSpan }: ts.DocumentSpan): string {
    expect(this.#workspace.short(fileName)).toBe('key-value.machine.ts');
    const start = SOURCE.lastIndexOf('\n', textSpan.start) + 1;
    return SOURCE.slice(start, SOURCE.indexOf('\n', start)).trim();
  }
}

describe('an editor', () => {
  test('shows a link to the class member when hovering over a client call', () => {
    const editor = new Editor();
    expect(editor.linksAt('client.set')).toEqual(['@cmd set(key: string): void {']);
    expect(editor.linksAt('client.delete')).toEqual(['@cmd delete(): void {}']);
    expect(editor.linksAt('client.size')).toEqual(['@qry size(): number {']);
    const event = '@sub onSet = event<(key: string) => string>();';
    expect(editor.linksAt("client.onSet('a');")).toEqual([event]);
    expect(editor.linksAt("client.onSet('a', ")).toEqual([event]);
  });

  test('opens the class from a link, and counts the link as a use of the import', () => {
    const editor = new Editor();
    expect(editor.jumpFrom('{@link KeyValue.set}')).toBe('@cmd set(key: string): void {');
    expect(editor.jumpFrom('{@link KeyValue.size}')).toBe('@qry size(): number {');
    expect(editor.jumpFrom('{@link KeyValue}')).toBe('export class KeyValue extends Sized {');
    expect(editor.unusedErrors()).toEqual([]);
  });
});

test('a client without links does not import the class', () => {
  const text = new Editor({ hasLinks: false }).client();
  expect(text).not.toContain('@see');
  expect(text).not.toContain('key-value.machine.js');
  expect(text).toContain('/** Text by text. */\nexport class KeyValueClient');
});
