import { EditorView, keymap } from '@codemirror/view';
import { minimalSetup } from 'codemirror';
import { connect, DecoraftError } from 'decoraft/client';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import { Awareness } from 'y-protocols/awareness';
import * as Y from 'yjs';
import { createAppClient } from '../generated/client.js';
import { Provider } from '../provider.js';
import { showSharing } from './sharing.js';

const query = new URLSearchParams(location.search);
const user = query.get('user') ?? 'ada';
const name = query.get('document') ?? `${user}/plan`;

const show = (selector: string, text: string): void =>
  void (document.querySelector(selector)!.textContent = text);
function showError(thrown: unknown): void {
  const { code, plainMessage } = DecoraftError.from(thrown);
  show('[role=alert]', code === 'PermissionDenied' ? 'This document is not shared with you.' : plainMessage);
}

const login = async (): Promise<{ nodes: string[]; token: string }> =>
  (await fetch(`/login?${new URLSearchParams({ user })}`)).json();

async function open(): Promise<void> {
  const cluster = await connect((await login()).nodes, { token: async () => (await login()).token });
  const { directory, documents } = createAppClient(cluster);
  if (name.split('/')[0] === user) await showSharing(documents.get(name), { name, user, showError });

  const owner = cluster.node(() => directory.locate(name));
  const ydoc = new Y.Doc();
  const awareness = new Awareness(ydoc);
  const provider = new Provider(createAppClient(owner).rooms, name, ydoc);
  const stop = await provider.open(awareness);
  const hue = (ydoc.clientID % 12) * 30;
  awareness.setLocalStateField('user', {
    name: user,
    color: `hsl(${hue} 70% 35%)`,
    colorLight: `hsl(${hue} 70% 90%)`,
  });

  const extensions = [
    keymap.of(yUndoManagerKeymap),
    minimalSetup,
    EditorView.lineWrapping,
    yCollab(ydoc.getText(), awareness),
  ];
  const view = new EditorView({
    doc: ydoc.getText().toJSON(),
    extensions,
    parent: document.querySelector('main')!,
  });
  view.focus();

  let savedCount = 0;
  const showStatus = (): void => {
    const isSaved = savedCount === provider.editCount;
    show('#place', `${user} at ${owner.address}`);
    show(
      'output',
      { live: isSaved ? 'Saved' : 'Saving…', ended: 'Closed' }[stop.status.kind as string] ?? 'Reconnecting…',
    );
  };
  provider.onSaved = (count, error) => {
    savedCount = Math.max(savedCount, count);
    if (error instanceof DecoraftError && error.code === 'InvalidArgument')
      show('[role=alert]', 'This document is full, so your last changes are not saved.');
    showStatus();
  };
  ydoc.on('update', showStatus);
  stop.onStatusChanged(showStatus);
  showStatus();
  addEventListener('beforeunload', (event) => savedCount < provider.editCount && event.preventDefault());
  addEventListener('pagehide', () => awareness.setLocalState(null));

  const reason = await stop.ended;
  view.contentDOM.contentEditable = 'false';
  throw reason;
}

show('h1', name);
await open().catch((error: unknown) => (show('output', 'Closed'), showError(error)));
