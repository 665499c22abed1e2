import type { Message } from '../chat-room.machine.js';

/** The elements of the page. Shows user input as text, never as HTML. */
export class View {
  readonly #messages = element('messages');
  /** By ID, ascending. Detects messages received both as an event and in the history. */
  readonly #shown: { readonly id: number; readonly item: HTMLElement }[] = [];

  constructor(room: string) {
    element('room').textContent = `#${room}`;
    document.title = `#${room}`;
  }

  get oldestId(): number | undefined {
    return this.#shown[0]?.id;
  }

  onSay(act: (text: string) => void): void {
    onSubmit('say', 'text', (text) => {
      input('text').value = '';
      act(text);
    });
  }

  onOlder(act: () => void): void {
    element('older').addEventListener('click', act);
  }

  showRoom(): void {
    element('chat').hidden = false;
    input('text').focus();
  }

  showStatus(content: string, isLive: boolean): void {
    element('status').textContent = content;
    element('status').dataset['live'] = String(isLive);
  }

  showPresent(names: readonly string[]): void {
    element('present').replaceChildren(...names.map((name) => item(name)));
  }

  /** Inserts a message in order, unless it is shown already. */
  showMessage({ author, id, text, time }: Message): void {
    let at = this.#shown.length;
    while (at > 0 && (this.#shown[at - 1]?.id ?? 0) > id) at--;
    if (this.#shown[at - 1]?.id === id) return;
    const line = item(text);
    const who = document.createElement('span');
    who.className = 'author';
    who.textContent = author;
    line.prepend(who);
    line.title = new Date(time).toLocaleString();
    this.#messages.insertBefore(line, this.#shown[at]?.item ?? null);
    this.#shown.splice(at, 0, { id, item: line });
    if (at === this.#shown.length - 1) line.scrollIntoView({ block: 'end' });
    this.showOlder();
  }

  /** Shows the button for older messages if there may be any. */
  showOlder(): void {
    element('older').hidden = (this.oldestId ?? 1) <= 1;
  }

  /** Shows a message that is being sent. Returns a function that removes it, or marks it with a problem. */
  showUnsent(text: string): (problem: string | undefined) => void {
    const line = item(text);
    element('unsent').append(line);
    return (problem) => {
      if (problem === undefined) line.remove();
      else line.textContent = `${text} (${problem})`;
    };
  }
}

function element(id: string): HTMLElement {
  const found = document.getElementById(id);
  if (!found) throw new Error(`the page has no #${id}`);
  return found;
}

function input(id: string): HTMLInputElement {
  return element(id) as HTMLInputElement;
}

function item(text: string): HTMLLIElement {
  const line = document.createElement('li');
  line.textContent = text;
  return line;
}

function onSubmit(form: string, field: string, act: (value: string) => void): void {
  element(form).addEventListener('submit', (event) => {
    event.preventDefault();
    const value = input(field).value.trim();
    if (value !== '') act(value);
  });
}
