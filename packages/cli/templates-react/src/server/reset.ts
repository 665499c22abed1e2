/** The mails that reset a password. No response may tell whether an address has an account. */
import type { GenericEndpointContext } from 'better-auth';
import { APIError } from 'better-auth/api';
import { toText } from './links.js';
import type { Mailer } from './mail.js';

/** Any visitor can request a link, and must not flood a mailbox with that. Each link lasts for an hour. */
const MAX_SENT_LINKS = 3;
/** Also counts the links in doubt: their connection to the mail server broke, so they may have arrived. */
const MAX_LINKS = 10;

type Records = GenericEndpointContext['context']['internalAdapter'];

/** Runs before Better Auth creates a link. Returns a response if the user already has enough links. */
export async function checkResetRequest({ body, context }: GenericEndpointContext, mailer?: Mailer) {
  if (!mailer) throw new APIError('SERVICE_UNAVAILABLE', { message: 'This site cannot send mail yet.' });
  await mailer.verify().catch((error: unknown) => {
    context.logger.error('The mail server is unavailable', error);
    throw new APIError('SERVICE_UNAVAILABLE', {
      message: 'We cannot send mail now. Please try again later.',
    });
  });
  const found = await context.internalAdapter.findUserByEmail(toText(body?.email));
  const links = await context.adapter.findMany<{ isInDoubt?: boolean }>({
    model: 'verification',
    where: [
      { field: 'value', value: found?.user.id ?? '' },
      { field: 'expiresAt', operator: 'gt', value: new Date() },
    ],
  });
  const sentCount = links.filter(({ isInDoubt }) => !isInDoubt).length;
  if (sentCount < MAX_SENT_LINKS && links.length < MAX_LINKS) return undefined;
  // This is also the response of Better Auth.
  return { status: true, message: 'If this email exists in our system, check your email for the reset link' };
}

/** If the mail fails, its link no longer counts as sent, so the user can request another one. */
export async function sendResetLink(
  mailer: Mailer,
  records: Records,
  { to, origin, token, url }: Record<'to' | 'origin' | 'token' | 'url', string>,
): Promise<void> {
  // `url` ends with the caller's `redirectTo`. Only the ID of an invitation passes from there into the mail.
  const search = /\?invitation=[\w-]{1,40}/.exec(decodeURIComponent(url))?.[0] ?? '';
  // Browsers do not send the part after #, so the token appears in no log of a proxy.
  const text = `Open this link within an hour to choose a new password:\n${origin}/reset${search}#${token}`;
  try {
    await mailer.sendMail({ to, subject: 'Reset your password', text });
  } catch (error) {
    const identifier = `reset-password:${token}`;
    const wasRefused = (error as { responseCode?: number }).responseCode !== undefined;
    if (wasRefused) await records.deleteVerificationByIdentifier(identifier);
    else await records.updateVerificationByIdentifier(identifier, { isInDoubt: true } as object);
    throw error;
  }
}
