/** A mail server that hangs must not hold up the requests for links for long. */
const TIMEOUTS = { connectionTimeout: 5_000, greetingTimeout: 5_000, socketTimeout: 30_000 };

export interface Mailer {
  /** Rejects unless the mail server is up, and accepts our password. */
  verify(): Promise<unknown>;
  sendMail(mail: { to: string; subject: string; text: string }): Promise<unknown>;
}

/**
 * Only `npm start` prints mails: they may contain a secret link, which no server's log may show. Elsewhere, returns
 * `undefined` without `SMTP_URL`.
 */
export async function createMailer(): Promise<Mailer | undefined> {
  if (process.env['DECORAFT_DEV_SERVER'] === 'true') {
    return {
      verify: async () => true,
      sendMail: async ({ to, subject, text }) => console.log(`Mail to ${to}: ${subject}\n${text}`),
    };
  }

  const { SMTP_URL: url, MAIL_FROM: from } = process.env;
  if (!url) {
    console.warn('Users cannot reset their passwords; set SMTP_URL and MAIL_FROM, as README.md explains.');
    return undefined;
  }
  if (!from) {
    console.error('cannot start: set the environment variable MAIL_FROM; README.md explains it');
    process.exit(1);
  }
  const { createTransport } = await import('nodemailer');
  return createTransport({ url, ...TIMEOUTS }, { from });
}
