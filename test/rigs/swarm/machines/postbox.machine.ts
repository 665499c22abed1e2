import { cmd, qry, StateMachine } from 'decoraft';

/** A flyer may be dropped if its postbox is missing. A parcel may not. */
export type Mail = 'flyer' | 'parcel';

/** Its users delete it and create it again. It confirms each mail, because its own fields would not last. */
export class Postbox extends StateMachine {
  @cmd({ creates: true }) open(): void {}

  @cmd close(): void {
    this.destroy();
  }

  @cmd({ internal: true, dropIfMissing: true }) flyer(from: string): void {
    this.send(PostOffice, 'post-offices', from).confirm('flyer');
  }

  @cmd({ internal: true }) parcel(from: string): void {
    this.send(PostOffice, 'post-offices', from).confirm('parcel');
  }
}

export class PostOffice extends StateMachine {
  private unconfirmed = { flyer: 0, parcel: 0 };

  @cmd post(mail: Mail, to: string): void {
    this.unconfirmed[mail] += 1;
    const postbox = this.send(Postbox, 'postboxes', to);
    if (mail === 'flyer') postbox.flyer(this.key);
    else postbox.parcel(this.key);
  }

  @cmd({ internal: true }) confirm(mail: Mail): void {
    this.unconfirmed[mail] -= 1;
  }

  @qry countUnconfirmed(mail: Mail): number {
    return this.unconfirmed[mail];
  }
}
