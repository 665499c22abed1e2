const SAMPLE_MS = 5;

/** Measures the peak growth of this process's resident memory. */
export class MemoryPeak {
  #startBytes = process.memoryUsage.rss();
  #peakBytes = this.#startBytes;

  constructor() {
    setInterval(() => {
      this.#peakBytes = Math.max(this.#peakBytes, process.memoryUsage.rss());
    }, SAMPLE_MS).unref();
  }

  /** Returns the growth in bytes since the last call, and restarts the measurement. */
  take(): number {
    const growthBytes = this.#peakBytes - this.#startBytes;
    this.#startBytes = process.memoryUsage.rss();
    this.#peakBytes = this.#startBytes;
    return growthBytes;
  }
}
