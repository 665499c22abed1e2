/** A page with a login, as in `docs/access/tokens.md`. It records all that it shows. */
import { useCommand, useConnection, useEvent, useLive, useLiveList, useSuspenseLive } from '@decoraft/react';
import { connect } from 'decoraft/client';
import { Component, createElement, Suspense, useState } from 'react';
import { createRoot } from 'react-dom/client';
import { NotesClient } from '../../../toolkit/client/generated/notes.client.js';

const page = { shown: [], sent: [], resets: [] };
Object.assign(globalThis, { page });
const observer = new MutationObserver(() => page.shown.push(document.body.innerText));
observer.observe(document.body, { subtree: true, childList: true, characterData: true, attributes: true });

async function token() {
  const response = await fetch('/api/token', { method: 'POST' });
  if (!response.ok) throw new Error('please log in');
  return response.text();
}

await fetch('/api/login?ada');
const cluster = await connect([`ws://${location.host}/db`], { token });
const notes = new NotesClient(cluster, 'notes');
cluster.on('reset', ({ reason }) =>
  page.resets.push({ reason, shown: page.shown.length, sent: page.sent.length }),
);
page.refreshToken = () => cluster.refreshToken();

class Boundary extends Component {
  state = {};

  static getDerivedStateFromError(error) {
    return { error };
  }

  componentDidMount() {
    cluster.on('reset', () => this.setState({ error: undefined }));
  }

  render() {
    return this.state.error?.code ?? this.props.children;
  }
}

function Suspended() {
  return createElement('span', {}, useSuspenseLive(notes.mine).join());
}

function App() {
  const status = useConnection(cluster);
  const { error, value } = useLive(notes.mine);
  const { items } = useLiveList(notes.page, { limit: 10 });
  const [eventCount, setEventCount] = useState(0);
  useEvent(notes.onAdded, () => setEventCount((count) => count + 1));
  const optimistic = (update, text) => update(notes.live.mine(), (texts) => [...texts, text]);
  Object.assign(page, { add: useCommand(notes.add, { optimistic }).run, eventCount });
  const texts = [status, error?.code ?? value, items.map((item) => item.value.text), ''];
  const suspended = createElement(Suspense, { fallback: 'loading' }, createElement(Suspended));
  return createElement('p', {}, texts.join('|'), createElement(Boundary, {}, suspended));
}

createRoot(document.body).render(createElement(App));
