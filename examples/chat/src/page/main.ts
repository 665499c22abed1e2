/** The page of one room: `/?room=ROOM#TOKEN`. It only uses the generated client, which chooses a server. */
import { type Cluster, connect, DecoraftError } from 'decoraft/client';
import type { Message } from '../chat-room.machine.js';
import { ChatRoomClient } from '../generated/chat-room.client.js';
import { View } from './view.js';

/** How long to try to send a message. The cluster elects a new leader in much less time. */
const TIMEOUT_MS = 60_000;
const PAGE = 50;

const room = new URLSearchParams(location.search).get('room') || 'lobby';
const view = new View(room);
// Takes the token out of the address, which users may share.
if (location.hash) sessionStorage.setItem('token', location.hash.slice(1));
history.replaceState(null, '', `/${location.search}`);
const token = sessionStorage.getItem('token') ?? '';
const addresses = (await (await fetch('/cluster.json')).json()) as readonly string[];
// A closed page stays in the list of those present until its session ends.
const cluster = await connect(addresses, { token, sessionTimeoutMs: 15_000 }).catch((error: unknown) => {
  view.showStatus(`${DecoraftError.from(error).code}: open a link that npm start has printed`, false);
  throw error;
});
const chat = ChatRoomClient.entities(cluster, 'rooms', { timeoutMs: TIMEOUT_MS }).get(room);

showConnection(cluster);
view.showStatus('connected', true);
view.showRoom();
view.onSay((text) => void say(text));
view.onOlder(() => void attempt(older));
addEventListener('hashchange', () => location.reload());
// Closing the page ends the session at once. After a lost connection, the session times out.
addEventListener('pagehide', () => void cluster.close());
cluster.on('sessionExpired', () => void attempt(reopen));
await attempt(open);

/** Shows permanent errors. The user must reload the page. */
async function attempt(work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    view.showStatus(`${DecoraftError.from(error).code}: load this page again`, false);
  }
}

/**
 * Subscribes before loading the history, so that no message is missed. Messages received twice are shown
 * once.
 */
async function open(): Promise<void> {
  const messages = chat.onMessage();
  messages.onStatusChanged(({ kind }) => {
    if (kind === 'resuming') view.showStatus('reconnecting', false);
    if (kind === 'live') view.showStatus('connected', true);
  });
  void follow(messages);
  await Promise.all([messages.ready, chat.onPresence((names) => view.showPresent(names))]);
  view.showPresent(await chat.join());
  for (const message of await chat.history(PAGE)) view.showMessage(message);
}

/** Shows new messages until the subscription ends. */
async function follow(messages: AsyncIterable<Message>): Promise<void> {
  try {
    for await (const message of messages) view.showMessage(message);
  } catch (error) {
    view.showStatus(DecoraftError.from(error).code, false);
  }
}

/**
 * Starts a new session after the cluster has ended the old one, because the page was disconnected for too
 * long.
 */
async function reopen(): Promise<void> {
  view.showStatus('reconnecting', false);
  await cluster.renewSession();
  await open();
  view.showStatus('connected', true);
}

/** The cluster applies the commands of a client in order, and each exactly once. */
async function say(text: string): Promise<void> {
  const ended = view.showUnsent(text);
  try {
    await chat.say(text);
    ended(undefined);
  } catch (error) {
    ended(DecoraftError.from(error).code === 'Indeterminate' ? 'may have been sent' : 'not sent');
  }
}

async function older(): Promise<void> {
  for (const message of await chat.history(PAGE, view.oldestId)) view.showMessage(message);
}

function showConnection(connection: Cluster): void {
  connection.on('statusChanged', ({ status }) => {
    if (status === 'reconnecting') view.showStatus('reconnecting', false);
    if (status === 'connected') view.showStatus('connected', true);
  });
}
