import { useCommand, useLive } from '@decoraft/react';
import { useEffect } from 'react';
import { MAX_MESSAGE_LENGTH } from '../catalog.js';
import type { LobbyClient } from '../generated/lobby.client.js';

interface Props {
  readonly lobby: LobbyClient;
  readonly user: string;
}

export function Chat({ lobby, user }: Props) {
  const messages = useLive(lobby.latest).value;
  const say = useCommand(lobby.say, {
    optimistic: (update, text) =>
      update(lobby.live.latest(), (rows) => [
        { key: (rows[0]?.key ?? -1) + 1, value: { author: user, text } },
        ...rows,
      ]),
  });
  return (
    <section className="panel chat">
      <div className="row">
        <h2 className="grow">Lobby</h2>
        <Presence lobby={lobby} user={user} />
      </div>
      <ol>
        {messages?.length === 0 && <li className="empty">No messages yet.</li>}
        {messages?.map(({ key, value }) => (
          <li key={key}>
            <b className="name">{value.author}</b> {value.text}
          </li>
        ))}
      </ol>
      <form action={(form) => void say.run(form.get('text') as string)}>
        <input
          name="text"
          aria-label="Message"
          placeholder="Write a message"
          autoComplete="off"
          maxLength={MAX_MESSAGE_LENGTH}
          required
        />
      </form>
      {say.error && <p role="alert">{say.error.plainMessage}</p>}
    </section>
  );
}

function Presence({ lobby, user }: Props) {
  const { status, value: users = [] } = useLive(lobby.online);
  const { error, run: join } = useCommand(lobby.join);
  // Also true after the session has expired, for example while a laptop slept. The first join then fails.
  const isMissing = status === 'live' && !users.includes(user);
  const hasExpired = error?.code === 'SessionExpired';
  useEffect(() => {
    if (isMissing) void join();
  }, [hasExpired, isMissing, join]);
  return <small>{users.length} online</small>;
}
