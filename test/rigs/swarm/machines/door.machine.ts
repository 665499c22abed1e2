import { type AccessRule, cmd, event, qry, StateMachine, sub } from 'decoraft';

/** Admits users only while it is open. Each result and event says whether it is. */
export class Door extends StateMachine {
  static override readonly access: AccessRule<Door> = (_caller, _key, door) => door.isOpen;
  private isOpen = true;

  @sub onTurned = event<() => boolean>();

  @cmd turn(): void {
    this.onTurned().notify((this.isOpen = this.context.random() < 0.7));
  }

  @cmd knock(): boolean {
    return this.isOpen;
  }

  @qry look(): boolean {
    return this.isOpen;
  }
}
