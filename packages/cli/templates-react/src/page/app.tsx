import { useLive } from '@decoraft/react';
import type { AppClient } from '../generated/client.js';
import { AuthForm } from './auth-form.js';
import { auth } from './auth.js';
import { Members } from './members.js';
import { Tasks } from './tasks.js';

/** The address selects the view: `/?team=ID`, `/?invitation=ID` or `/?new`. */
const search = new URLSearchParams(location.search);

export function App({ app, user }: { app: AppClient; user: { id: string; name: string } }) {
  const { value: teams, error } = useLive(app.profiles.get(user.id).teams);
  const teamId = search.has('new') ? undefined : (search.get('team') ?? teams?.[0]?.id);
  const team = teams?.find(({ id }) => id === teamId);
  const invitationId = search.get('invitation');

  function renderView() {
    if (!teams) return <p className="note">{error?.plainMessage ?? 'Loading…'}</p>;
    if (invitationId) return <Invitation invitationId={invitationId} />;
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
        <AuthForm onSubmit={() => auth.signOut().then(() => location.assign('/'))}>
          <button>Log out</button>
        </AuthForm>
      </nav>
      {renderView()}
    </>
  );
}

async function createTeam({ name }: Record<string, string>) {
  const { id } = await auth.organization.create({ name, slug: crypto.randomUUID() });
  location.assign(`/?team=${id}`);
}

function NewTeam() {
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

function Invitation({ invitationId }: { invitationId: string }) {
  async function accept() {
    const { member } = await auth.organization.acceptInvitation({ invitationId });
    location.replace(`/?team=${member.organizationId}`);
  }

  return (
    <main className="card dialog">
      <h1>You are invited</h1>
      <AuthForm onSubmit={accept}>
        <button className="primary">Join the team</button>
      </AuthForm>
    </main>
  );
}
