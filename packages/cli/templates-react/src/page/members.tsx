import { useAction, useLeaveWarning, useLive } from '@decoraft/react';
import { useState } from 'react';
import type { AppClient } from '../generated/client.js';
import { AuthForm } from './auth-form.js';
import { auth, getMessage } from './auth.js';

/** Better Auth changes the members, and a live query shows them. */
export function Members({ app, teamId, canManage }: { app: AppClient; teamId: string; canManage: boolean }) {
  const team = app.teams.get(teamId);
  const { value: members } = useLive(team.members);
  const remove = useAction(async (id: string, name: string) => {
    if (confirm(`Remove ${name} (${await team.memberEmail(id)}) from this team?`))
      await auth.organization.removeMember({ organizationId: teamId, memberIdOrEmail: id });
  });
  const makeOwner = useAction(async (id: string, name: string) => {
    if (confirm(`Make ${name} (${await team.memberEmail(id)}) an owner of this team?`))
      await auth.organization.updateMemberRole({ organizationId: teamId, memberId: id, role: 'owner' });
  });
  const error = remove.error ?? makeOwner.error;

  return (
    <aside className="card">
      <h2>Members</h2>
      <ul>
        {members?.map(({ id, name, isOwner }) => (
          <li key={id}>
            <span>{name}</span>
            {isOwner && <small>owner</small>}
            {canManage && !isOwner && (
              <fieldset disabled={remove.isPending || makeOwner.isPending}>
                <button
                  aria-label={`Make ${name} an owner`}
                  title="Make owner"
                  onClick={() => void makeOwner.run(id, name)}
                >
                  ☆
                </button>
                <button aria-label={`Remove ${name}`} onClick={() => void remove.run(id, name)}>
                  ×
                </button>
              </fieldset>
            )}
          </li>
        ))}
      </ul>
      {error && <p role="alert">{getMessage(error)}</p>}
      {canManage && <Invite teamId={teamId} />}
      {canManage && <Share app={app} teamId={teamId} />}
    </aside>
  );
}

function Share({ app, teamId }: { app: AppClient; teamId: string }) {
  const team = app.teams.get(teamId);
  const { value: isShared } = useLive(team.isShared);
  const share = useAction(team.share);
  useLeaveWarning(share.isPending);
  return (
    <p className="share">
      <button disabled={share.isPending} onClick={() => void share.run(!isShared)}>
        {share.isPending ? 'Saving…' : isShared ? 'Make private' : 'Make the tasks public'}
      </button>
      {isShared && <a href={`/public/${teamId}`}>Public page</a>}
      {share.error && <span role="alert">{share.error.plainMessage}</span>}
    </p>
  );
}

function Invite({ teamId }: { teamId: string }) {
  const [invitation, setInvitation] = useState<{ id: string; email: string }>();

  async function invite({ email }: Record<string, string>) {
    // Even a request that fails may have withdrawn the earlier link.
    setInvitation(undefined);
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
