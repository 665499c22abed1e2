import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';
import { measureMemory } from 'node:vm';
import { getHeapLimitBytes, getMemoryLimitBytes } from '../../heap/index.js';
import type { HeapGauge } from '../../host/index.js';

/** Reads the old generation, where all state ends up. It only shrinks in a full garbage collection. */
class ProcessHeap implements HeapGauge {
  #lastBytes = 0;
  #collectedBytes = 0;
  #collecting: Promise<void> | undefined;

  get limitBytes(): number {
    return getHeapLimitBytes();
  }

  read(): ReturnType<HeapGauge['read']> {
    const bytes = getHeapSpaceStatistics()
      .filter(({ space_name: name }) => !name.startsWith('new_'))
      .reduce((sum, space) => sum + space.space_used_size, 0);
    if (bytes < this.#lastBytes) this.#collectedBytes = bytes;
    this.#lastBytes = bytes;
    return { measuredBytes: this.#collectedBytes, maxBytes: bytes };
  }

  /** All groups of the process share one collection. */
  measure(): Promise<void> {
    return (this.#collecting ??= this.#collect().finally(() => (this.#collecting = undefined)));
  }

  /** An idle process collects no garbage by itself. Unlike `gc()`, this starts an incremental collection. */
  async #collect(): Promise<void> {
    await measureMemory({ execution: 'eager' });
    this.#collectedBytes = this.read().maxBytes;
  }
}

/** Adds the contents of binary data, which are outside of the heap. */
class ProcessMemory implements HeapGauge {
  #measuredBytes = 0;

  get limitBytes(): number {
    return getMemoryLimitBytes();
  }

  read(): ReturnType<HeapGauge['read']> {
    const maxBytes = processHeap.read().maxBytes + getHeapStatistics().external_memory;
    return { measuredBytes: Math.min(this.#measuredBytes, maxBytes), maxBytes };
  }

  async measure(): Promise<void> {
    await processHeap.measure();
    this.#measuredBytes = this.read().maxBytes;
  }
}

/** Bun and Deno cannot measure their memory, so it counts as empty there. */
const unmeasured: HeapGauge | undefined =
  'bun' in process.versions || 'deno' in process.versions
    ? { limitBytes: Infinity, read: () => ({ measuredBytes: 0, maxBytes: 0 }), measure: async () => {} }
    : undefined;

export const processHeap: HeapGauge = unmeasured ?? new ProcessHeap();
export const processMemory: HeapGauge = unmeasured ?? new ProcessMemory();
