import { AuthForm } from './auth-form.js';
import { auth, type InvitationLink } from './auth.js';
import { Login } from './login.js';

interface Props {
  invitation: InvitationLink | null;
  user: { email: string } | undefined;
}

/** The page `/?invitation=ID`. A login and a logout reload it, so the user keeps her link. */
export function Invitation({ invitation, user }: Props) {
  if (!invitation) {
    return (
      <main className="card dialog">
        <h1>This invitation has ended</h1>
        <p>It was used or withdrawn, or has expired. An owner of the team can send you a new link.</p>
        <a href="/">Go to the start page</a>
      </main>
    );
  }
  if (!user) return <Login invitation={invitation} />;

  const { id, email, teamName } = invitation;
  const isForUser = user.email.toLowerCase() === email.toLowerCase();

  async function accept() {
    const { member } = await auth.organization.acceptInvitation({ invitationId: id });
    location.replace(`/?team=${member.organizationId}`);
  }

  return (
    <main className="card dialog">
      <h1>You are invited</h1>
      <p>
        This invitation to the team <strong>{teamName}</strong> is for <strong>{email}</strong>.
      </p>
      {isForUser ? (
        <AuthForm onSubmit={accept}>
          <button className="primary">Join the team</button>
        </AuthForm>
      ) : (
        <p role="alert">You are logged in as {user.email}. Log out to continue with the other address.</p>
      )}
      <AuthForm onSubmit={() => auth.signOut().finally(() => location.reload())}>
        <button className={isForUser ? '' : 'primary'}>Log out</button>
      </AuthForm>
      <a href="/">Go to my teams</a>
    </main>
  );
}
