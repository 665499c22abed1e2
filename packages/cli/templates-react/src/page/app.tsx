import { confirmLeaving, useLive } from '@decoraft/react';
import { useState } from 'react';
import type { AppClient } from '../generated/client.js';
import { AuthForm } from './auth-form.js';
import { auth } from './auth.js';
import { Members } from './members.js';
import { Tasks } from './tasks.js';

/** The address selects the view: `/?team=ID` or `/?new`. */
const search = new URLSearchParams(location.search);

export function App({ app, user }: { app: AppClient; user: { id: string; name: string } }) {
  const { value, error } = useLive(app.profiles.get(user.id).teams);
  // Keeps the last teams while the login is interrupted. Otherwise `Tasks` would unmount, and lose its unsaved edits.
  const [teams, setTeams] = useState(value);
  if (value && value !== teams) setTeams(value);
  const teamId = search.has('new') ? undefined : (search.get('team') ?? teams?.[0]?.id);
  const team = teams?.find(({ id }) => id === teamId);

  function renderView() {
    if (!teams) return <p className="note">{error?.plainMessage ?? 'Loading…'}</p>;
    if (!teamId) return <NewTeam />;
    if (!team) return <p className="note">You are not a member of this team.</p>;
    return (
      <main key={teamId} className="team">
        <Tasks app={app} teamId={teamId} teamName={team.name} />
        <Members app={app} teamId={teamId} canManage={team.isOwner} />
      </main>
    );
  }

  return (
    <>
      <nav>
        {teams?.map(({ id, name }) => (
          <a key={id} href={`/?team=${id}`} aria-current={id === teamId}>
            {name}
          </a>
        ))}
        <a href="/?new">+ New team</a>
        <strong>{user.name}</strong>
        <AuthForm onSubmit={logOut}>
          <button>Log out</button>
        </AuthForm>
      </nav>
      {renderView()}
    </>
  );
}

async function logOut() {
  if (!confirmLeaving('Some changes are not saved. Log out anyway?')) return;
  await auth.signOut();
  location.assign('/');
}

function NewTeam() {
  // Better Auth refuses a second team with the same slug, so a retry after a lost reply creates no duplicate.
  const [slug, setSlug] = useState(() => crypto.randomUUID());

  async function createTeam({ name }: Record<string, string>) {
    const { id } = await auth.organization.create({ name, slug });
    setSlug(crypto.randomUUID()); // The button "Back" may restore this page.
    if (search.has('new')) location.assign(`/?team=${id}`);
    // The first team appears by itself, and a reload would lose what the user has typed there.
    else history.replaceState(null, '', `/?team=${id}`);
  }

  return (
    <main className="card dialog">
      <h1>Create a team</h1>
      <AuthForm onSubmit={createTeam}>
        <label>
          Name of the team <input name="name" maxLength={60} required />
        </label>
        <button className="primary">Create</button>
      </AuthForm>
    </main>
  );
}
