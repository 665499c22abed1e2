/** The reason why a node is sick. */
export type Symptom = 'slow-log' | 'stalled-rows' | 'full-disk';

/** The election timeouts without a late write after which a node is well again. Each relapse doubles them. */
const MIN_PROBATION = 4;
const MAX_PROBATION = 32;
/** After so many election timeouts of health, the next symptom is not a relapse. */
const RELAPSE_PERIOD = 1_200;

/** Keeps a node sick for a while after its last symptom, so that leadership does not follow each stall of a disk. */
export class Sickness {
  /** The latest symptom; `undefined` while the node is well. */
  symptom: Symptom | undefined;
  readonly #electionTimeoutMs: number;
  #probation = MIN_PROBATION;
  #remainingMs = 0;
  #recoveredMs = -Infinity;

  constructor(electionTimeoutMs: number) {
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  addSymptom(symptom: Symptom, nowMs: number): void {
    if (!this.symptom) {
      const isRelapse = nowMs - this.#recoveredMs < RELAPSE_PERIOD * this.#electionTimeoutMs;
      this.#probation = isRelapse ? Math.min(2 * this.#probation, MAX_PROBATION) : MIN_PROBATION;
    }
    this.symptom = symptom;
    this.#remainingMs = this.#probation * this.#electionTimeoutMs;
  }

  /** Counts time in which the disk of a sick node has worked. */
  addRecovery(elapsedMs: number, nowMs: number): void {
    this.#remainingMs -= elapsedMs;
    if (this.#remainingMs > 0) return;
    this.symptom = undefined;
    this.#recoveredMs = nowMs;
  }
}
