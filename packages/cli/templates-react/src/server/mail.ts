export type SendMail = (mail: { to: string; subject: string; text: string }) => Promise<unknown>;

/** Returns `undefined` in production without `SMTP_URL`: a mail may contain a secret link, which no log may show. */
export async function createMailer(): Promise<SendMail | undefined> {
  if (process.env['NODE_ENV'] !== 'production')
    return async ({ to, subject, text }) => console.log(`Mail to ${to}: ${subject}\n${text}`);

  const { SMTP_URL: url, MAIL_FROM: from } = process.env;
  if (!url) {
    console.warn('Users cannot reset their passwords; set SMTP_URL and MAIL_FROM, as README.md explains.');
    return undefined;
  }
  if (!from) throw new Error('set the environment variable MAIL_FROM; README.md explains it');
  const { createTransport } = await import('nodemailer');
  const transport = createTransport(url);
  return (mail) => transport.sendMail({ from, ...mail });
}
