import { cmd, StateMachine } from 'decoraft';
import crypto from 'node:crypto';
import * as namespace from 'node:crypto';

export class WholeCrypto extends StateMachine {
  private texts: string[] = [];

  @cmd save(text: string): void {
    this.texts.push(crypto.createHash('sha256').update(text).digest('hex'), crypto.randomUUIDv7());
    this.texts.push(namespace.hash('sha256', text), String(namespace.constants.RSA_PKCS1_PADDING));
  }
}
