import { useCommand, useConnection, useLive } from '@decoraft/react';
import type { Cluster } from 'decoraft/client';
import { type DragEvent, type KeyboardEvent, type ReactNode, useEffect, useRef } from 'react';
import { type Card, type Column, COLUMNS, moveCard } from './cards.js';
import type { BoardClient } from './generated/board.client.js';

interface Props {
  readonly cluster: Cluster;
  readonly board: BoardClient;
  readonly owner: string;
  readonly user: string;
}

export function App({ board, cluster, owner, user }: Props): ReactNode {
  const cards = useLive(board.list);
  const add = useCommand(board.add, {
    optimistic: (update, card) => update(board.live.list(), (all) => [...all, card]),
  });
  const move = useCommand(board.move, {
    optimistic: (update, ...target) => update(board.live.list(), (all) => moveCard(all, ...target)),
  });
  const remove = useCommand(board.remove, {
    optimistic: (update, id) => update(board.live.list(), (all) => all.filter((card) => card.id !== id)),
  });
  const isOffline = useConnection(cluster) !== 'connected' || cards.status === 'stale';
  const isSaving = add.isPending || move.isPending || remove.isPending;
  const error = cards.error ?? add.error ?? move.error ?? remove.error;
  /** The card that needs the focus again, because a key has moved it to another list. */
  const movedByKey = useRef('');

  function handleDrop(event: DragEvent, column: Column, before?: string): void {
    event.preventDefault();
    event.stopPropagation();
    void move.run(event.dataTransfer.getData('text/plain'), column, before);
  }

  function handleKey({ key }: KeyboardEvent, card: Card): void {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[key];
    const column = step && COLUMNS[COLUMNS.indexOf(card.column) + step];
    if (!column) return;
    movedByKey.current = card.id;
    void move.run(card.id, column);
  }

  function restoreFocus(element: HTMLElement | null, card: Card): void {
    if (!element || movedByKey.current !== card.id) return;
    movedByKey.current = '';
    element.focus();
  }

  function handleAdd(form: FormData, column: Column): void {
    void add.run({ id: crypto.randomUUID(), title: form.get('title') as string, column });
  }

  return (
    <>
      <header>
        <h1>{owner}’s board</h1>
        <Presence board={board} user={user} />
        <p role="status" data-offline={isOffline}>
          {isOffline ? 'Offline' : isSaving ? 'Saving…' : 'Live'}
        </p>
      </header>
      <main aria-busy={cards.status === 'loading'}>
        {COLUMNS.map((column) => (
          <section
            key={column}
            onDragOver={(event) => event.preventDefault()}
            onDrop={(event) => handleDrop(event, column)}
          >
            <h2>{column}</h2>
            <ul>
              {cards.value
                ?.filter((card) => card.column === column)
                .map((card) => (
                  <li
                    key={card.id}
                    ref={(element) => restoreFocus(element, card)}
                    tabIndex={0}
                    draggable
                    onDragStart={(event) => event.dataTransfer.setData('text/plain', card.id)}
                    onDrop={(event) => handleDrop(event, column, card.id)}
                    onKeyDown={(event) => handleKey(event, card)}
                  >
                    <span>{card.title}</span>
                    <button aria-label={`Remove ${card.title}`} onClick={() => void remove.run(card.id)}>
                      ×
                    </button>
                  </li>
                ))}
            </ul>
            <form action={(form) => handleAdd(form, column)}>
              <input
                name="title"
                aria-label={`Add a card to ${column}`}
                placeholder="+ Add a card"
                autoComplete="off"
                required
              />
            </form>
          </section>
        ))}
      </main>
      {user === owner && <Guests board={board} />}
      {error && <p role="alert">{error.plainMessage}</p>}
    </>
  );
}

function Guests({ board }: Pick<Props, 'board'>): ReactNode {
  const guests = useLive(board.invited).value?.join(' ');
  const { error, run: share } = useCommand(board.share);
  return (
    <form action={(form) => void share((form.get('guests') as string).match(/[^\s,]+/g) ?? [])}>
      <input
        key={guests}
        name="guests"
        aria-label="Guests"
        placeholder="+ Share with, such as grace"
        defaultValue={guests}
      />
      {error && <p role="alert">{error.plainMessage}</p>}
    </form>
  );
}

function Presence({ board, user }: Pick<Props, 'board' | 'user'>): ReactNode {
  const { status, value: visitors = [] } = useLive(board.present);
  const { error, run: join } = useCommand(board.join);
  // Also true after the session has expired, for example while a laptop slept. The first join then fails.
  const isMissing = status === 'live' && !visitors.includes(user);
  const hasExpired = error?.code === 'SessionExpired';
  useEffect(() => {
    if (isMissing) void join();
  }, [hasExpired, isMissing, join]);
  return (
    <ul aria-label="Present">
      {visitors.map((id) => (
        <li key={id}>{id}</li>
      ))}
    </ul>
  );
}
