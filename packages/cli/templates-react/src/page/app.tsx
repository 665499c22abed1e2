import { confirmLeaving, useLive } from '@decoraft/react';
import { useState } from 'react';
import type { AppClient } from '../generated/client.js';
import type { ProfileClient } from '../generated/profile.client.js';
import { AuthForm } from './auth-form.js';
import { auth, hasCode } from './auth.js';
import { Members } from './members.js';
import { Tasks } from './tasks.js';

/** The address selects the view: `/?team=ID` or `/?new`. */
const search = new URLSearchParams(location.search);

export function App({ app, user }: { app: AppClient; user: { id: string; name: string } }) {
  const profile = app.profiles.get(user.id);
  const { value, error } = useLive(profile.teams);
  // Keeps the last teams while the login is interrupted. Otherwise `Tasks` would unmount, and lose its unsaved edits.
  const [teams, setTeams] = useState(value);
  if (value && value !== teams) setTeams(value);
  const teamId = search.has('new') ? undefined : (search.get('team') ?? teams?.[0]?.id);
  const team = teams?.find(({ id }) => id === teamId);

  function renderView() {
    if (!teams) return <p className="note">{error?.plainMessage ?? 'Loading…'}</p>;
    if (!teamId) return <NewTeam profile={profile} />;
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

function NewTeam({ profile }: { profile: ProfileClient }) {
  // Better Auth refuses a second team with the same slug, so a retry cannot overtake a slow attempt.
  const [slugStart, setSlugStart] = useState(() => crypto.randomUUID());

  async function findOrCreate(name: string): Promise<{ id: string }> {
    // An earlier attempt may have succeeded, although its reply was lost.
    const earlier = (await profile.teams()).find((team) => team.isOwner && team.name === name);
    try {
      return earlier ?? (await auth.organization.create({ name, slug: slugStart + name }));
    } catch (thrown) {
      // An attempt that has stopped halfway keeps its slug, so the next one needs another.
      if (hasCode(thrown, 'ORGANIZATION_ALREADY_EXISTS')) setSlugStart(crypto.randomUUID());
      throw thrown;
    }
  }

  async function createTeam({ name }: Record<string, string>) {
    const { id } = await findOrCreate(name.trim());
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
