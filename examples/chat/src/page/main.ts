/** The page of one room: `/#ROOM`. It only uses the generated client, which chooses a server. */
import { type Cluster, connect, DecoraftError } from 'decoraft/client';
import type { Message } from '../chat-room.machine.js';
import { ChatRoomClient } from '../generated/chat-room.client.js';
import { View } from './view.js';

/** How long to try to send a message. The cluster elects a new leader in much less time. */
const TIMEOUT_MS = 60_000;
const PAGE = 50;

const room = decodeURIComponent(location.hash.slice(1)) || 'lobby';
const view = new View(room);
const addresses = (await (await fetch('/cluster.json')).json()) as readonly string[];
// A closed page stays in the list of those present until its session ends.
const cluster = await connect(addresses, { sessionTimeoutMs: 15_000 });
const chat = ChatRoomClient.entities(cluster, 'rooms', { timeoutMs: TIMEOUT_MS }).get(room);

showConnection(cluster);
view.showStatus('connected', true);
view.onEnter((name) => void enter(name));
view.onSay((text) => void say(text));
view.onOlder(() => void attempt(older));
addEventListener('hashchange', () => location.reload());
// Closing the page ends the session at once. After a lost connection, the session times out.
addEventListener('pagehide', () => void cluster.close());

async function enter(name: string): Promise<void> {
  view.showRoom();
  cluster.on('sessionExpired', () => void attempt(() => reopen(name)));
  await attempt(() => open(name));
}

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
async function open(name: string): Promise<void> {
  const messages = chat.onMessage();
  messages.onStatusChanged(({ kind }) => {
    if (kind === 'resuming') view.showStatus('reconnecting', false);
    if (kind === 'live') view.showStatus('connected', true);
  });
  void follow(messages);
  await Promise.all([messages.ready, chat.onPresence((names) => view.showPresent(names))]);
  view.showPresent(await chat.join(name));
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
async function reopen(name: string): Promise<void> {
  view.showStatus('reconnecting', false);
  await cluster.renewSession();
  await open(name);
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
