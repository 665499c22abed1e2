import type { DocumentClient } from '../generated/document.client.js';

interface SharingOptions {
  readonly name: string;
  readonly user: string;
  readonly showError: (error: unknown) => void;
}

/** Lets the author add and remove editors. Her first visit creates the document. */
export async function showSharing(
  stored: DocumentClient,
  { name, showError, user }: SharingOptions,
): Promise<void> {
  if (!(await stored.getSharing()).editors.has(user)) await stored.share(user, true);
  const form = document.querySelector('form')!;
  const input = form.querySelector('input')!;
  form.hidden = false;
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    stored.share(input.value.trim(), true).then(() => form.reset(), showError);
  });

  const createItem = (editor: string): HTMLElement => {
    const href = `?${new URLSearchParams({ user: editor, document: name })}`;
    const link = Object.assign(document.createElement('a'), { href, target: '_blank', textContent: editor });
    const button = Object.assign(document.createElement('button'), { type: 'button', textContent: '×' });
    button.ariaLabel = `Remove ${editor}`;
    button.addEventListener('click', () => void stored.share(editor, false).catch(showError));
    const item = document.createElement('li');
    item.append(link, button);
    return item;
  };
  stored.live.getSharing().subscribe(({ value }) => {
    const others = [...(value?.editors ?? [])].filter((editor) => editor !== user);
    form.querySelector('ul')!.replaceChildren(...others.map(createItem));
  });
}
