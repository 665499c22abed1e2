import { cmd, event, StateMachine, sub } from 'decoraft';

interface Channel {
  readonly name: string;
}

export class Radio extends StateMachine {
  @sub onPlayed = event<(channel: Channel) => string>();

  @cmd play(name: string, song: string): void {
    this.onPlayed({ name }).notify(song);
  }
}
