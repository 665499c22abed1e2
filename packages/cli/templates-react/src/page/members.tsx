import { useCommand, useLive } from '@decoraft/react';
import { useState } from 'react';
import type { AppClient } from '../generated/client.js';
import { AuthForm } from './auth-form.js';
import { auth } from './auth.js';

/** Better Auth changes the members, and a live query shows them. */
export function Members({ app, teamId, canManage }: { app: AppClient; teamId: string; canManage: boolean }) {
  const { value: members } = useLive(app.teams.get(teamId).members);
  const remove = (id: string) =>
    auth.organization.removeMember({ organizationId: teamId, memberIdOrEmail: id });

  async function makeOwner(id: string, name: string) {
    if (confirm(`Make ${name} an owner of this team?`))
      await auth.organization.updateMemberRole({ organizationId: teamId, memberId: id, role: 'owner' });
  }

  return (
    <aside className="card">
      <h2>Members</h2>
      <ul>
        {members?.map(({ id, name, isOwner }) => (
          <li key={id}>
            <span>{name}</span>
            {isOwner && <small>owner</small>}
            {canManage && !isOwner && (
              <>
                <AuthForm onSubmit={() => makeOwner(id, name)}>
                  <button aria-label={`Make ${name} an owner`} title="Make owner">
                    ☆
                  </button>
                </AuthForm>
                <AuthForm onSubmit={() => remove(id)}>
                  <button aria-label={`Remove ${name}`}>×</button>
                </AuthForm>
              </>
            )}
          </li>
        ))}
      </ul>
      {canManage && <Invite teamId={teamId} />}
      {canManage && <Share app={app} teamId={teamId} />}
    </aside>
  );
}

function Share({ app, teamId }: { app: AppClient; teamId: string }) {
  const team = app.teams.get(teamId);
  const { value: isShared } = useLive(team.isShared);
  const share = useCommand(team.share);
  return (
    <p className="share">
      <button onClick={() => void share.run(!isShared)}>
        {isShared ? 'Make private' : 'Make the tasks public'}
      </button>
      {isShared && <a href={`/public/${teamId}`}>Public page</a>}
      {share.error && <span role="alert">{share.error.plainMessage}</span>}
    </p>
  );
}

function Invite({ teamId }: { teamId: string }) {
  const [invitation, setInvitation] = useState<{ id: string; email: string }>();

  async function invite({ email }: Record<string, string>) {
    setInvitation(await auth.organization.inviteMember({ organizationId: teamId, email, role: 'member' }));
  }

  return (
    <>
      <AuthForm onSubmit={invite}>
        <input name="email" type="email" aria-label="Email" placeholder="Email" required />
        <button className="primary">Invite</button>
      </AuthForm>
      {invitation && (
        <label>
          <small>Send this link only to {invitation.email}. It works once, within two days.</small>
          <input
            readOnly
            value={`${location.origin}/?invitation=${invitation.id}`}
            onFocus={(event) => event.target.select()}
          />
        </label>
      )}
    </>
  );
}
