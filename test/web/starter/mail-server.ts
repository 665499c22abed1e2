import { text } from 'node:stream/consumers';
import { SMTPServer } from 'smtp-server';
import { Gate } from './gate.js';

const PASSWORD = 'secret';

/** A real SMTP server with a login, which can fail in several ways. */
export class MailServer {
  /** `silent` accepts a mail, but then closes the connection without a reply. */
  mode: 'up' | 'wrong password' | 'refusing' | 'silent' = 'up';
  /** The mails that have arrived, with their decoded texts. */
  readonly mails: { readonly to: string; readonly text: string }[] = [];
  readonly gate: Gate;
  readonly url: string;
  readonly #port: number;
  readonly #server = new SMTPServer({
    disabledCommands: ['STARTTLS'],
    allowInsecureAuth: true,
    disableReverseLookup: true,
    onAuth: ({ password, username }, _session, reply) => {
      if (password === PASSWORD && this.mode !== 'wrong password') reply(null, { user: username });
      else reply(new Error('Wrong password'));
    },
    onRcptTo: (_address, _session, reply) =>
      reply(this.mode === 'refusing' ? Object.assign(new Error('Try later'), { responseCode: 451 }) : null),
    onData: (stream, { envelope }, reply) =>
      void text(stream).then((message) => {
        // Long lines are encoded as quoted-printable.
        const decoded = message.replaceAll('=\r\n', '').replaceAll('=3D', '=');
        this.mails.push({ to: envelope.rcptTo[0]!.address, text: decoded });
        return this.mode === 'silent' ? this.gate.cut() : reply();
      }),
  });

  constructor({ gatePort, port }: { gatePort: number; port: number }) {
    this.#port = port;
    this.gate = new Gate({ port: gatePort, targetPort: port });
    this.url = `smtp://tasks:${PASSWORD}@127.0.0.1:${gatePort}`;
    // The tests break connections on purpose.
    this.#server.on('error', () => undefined);
  }

  async start(): Promise<void> {
    await new Promise<void>((resolve) => void this.#server.listen(this.#port, '127.0.0.1', resolve));
    await this.gate.open();
  }

  async close(): Promise<void> {
    await this.gate.close();
    await new Promise<void>((resolve) => this.#server.close(resolve));
  }

  /** Returns the links in the mails to an address, the oldest first. */
  listLinks(address: string): string[] {
    return this.mails
      .filter(({ to }) => to === address)
      .map((mail) => /\S+\/reset\S*#\w+/.exec(mail.text)![0]);
  }
}
