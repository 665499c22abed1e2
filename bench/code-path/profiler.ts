/** Attributes calls and allocations to functions, with the inspector of this process. */
import type { HeapProfiler, Profiler as Coverage } from 'node:inspector';
import { Session } from 'node:inspector/promises';
import type { FunctionWork } from './count.js';

const SAMPLE_BYTES = 256;
const EXCERPT_LENGTH = 60;
/** The modules of Node.js, and the handwritten ones of this benchmark. */
const UNCOUNTED = /^node:|\/bench\/code-path\/[\w-]+\.ts$/;

export type Calls = readonly Coverage.ScriptCoverage[];
export type Allocations = HeapProfiler.SamplingHeapProfileNode;

export class Profiler {
  readonly #session = new Session();

  /** Only the functions that are compiled afterwards are certain to be counted. */
  async start(): Promise<void> {
    this.#session.connect();
    await this.#session.post('Profiler.enable');
    await this.#session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false });
  }

  /** Returns the calls since the previous use of this method. */
  async takeCalls(): Promise<Calls> {
    const { result } = await this.#session.post('Profiler.takePreciseCoverage');
    return result.filter(({ url }) => !UNCOUNTED.test(url));
  }

  async sampleAllocations(work: () => Promise<void>): Promise<Allocations> {
    const options = {
      samplingInterval: SAMPLE_BYTES,
      includeObjectsCollectedByMajorGC: true,
      includeObjectsCollectedByMinorGC: true,
    };
    await this.#session.post('HeapProfiler.startSampling', options);
    await work();
    return (await this.#session.post('HeapProfiler.stopSampling')).profile.head;
  }

  /** Returns the totals of each function that has run. Starts the debugger, so no measurement may follow. */
  async listFunctions(calls: Calls, allocations: Allocations | undefined): Promise<readonly FunctionWork[]> {
    await this.#session.post('Debugger.enable');
    const samples = allocations
      ? listSamples(allocations, new Set(calls.map(({ scriptId }) => scriptId)))
      : [];
    const listed: FunctionWork[] = [];
    for (const script of calls) {
      const { scriptId } = script;
      const { scriptSource } = await this.#session.post('Debugger.getScriptSource', { scriptId });
      const own = samples.filter(({ frame }) => frame.scriptId === scriptId);
      listed.push(...describeFunctions(script, scriptSource, own));
    }
    return listed;
  }
}

interface Sample {
  readonly frame: Allocations['callFrame'];
  readonly bytes: number;
}

/** Charges each allocation to the innermost function of its stack that belongs to one of the scripts. */
function listSamples(node: Allocations, scriptIds: ReadonlySet<string>, caller?: Sample['frame']): Sample[] {
  const frame = scriptIds.has(node.callFrame.scriptId) ? node.callFrame : caller;
  const nested = node.children.flatMap((child) => listSamples(child, scriptIds, frame));
  return frame && node.selfSize > 0 ? [{ frame, bytes: node.selfSize }, ...nested] : nested;
}

function describeFunctions(
  { functions, url }: Coverage.ScriptCoverage,
  source: string,
  samples: readonly Sample[],
): readonly FunctionWork[] {
  // Without `detailed`, a function has one range. Outer functions come first.
  const ranges = functions.map(({ functionName, ranges: [range] }) => ({
    ...range!,
    functionName,
    bytes: 0,
  }));
  const lineOffsets = [0, ...source.matchAll(/\n/g).map(({ index }) => index + 1)];
  for (const { bytes, frame } of samples) {
    const offset = lineOffsets[frame.lineNumber]! + frame.columnNumber;
    const range = ranges.findLast(
      ({ endOffset, startOffset }) => startOffset <= offset && offset < endOffset,
    );
    if (range) range.bytes += bytes;
  }
  // The bundler marks the start of each module in a chunk.
  const modules = [...source.matchAll(/^\/\/ (\S+\.[cm]?js)$/gm)];
  return ranges
    .filter(({ count }) => count > 0)
    .map(({ bytes, count, endOffset, functionName, startOffset }) => {
      const path = modules.findLast(({ index }) => index < startOffset)?.[1] ?? url;
      const excerpt = source.slice(startOffset, endOffset).replaceAll(/\s+/g, ' ').slice(0, EXCERPT_LENGTH);
      return { file: shortenPath(path), name: functionName || excerpt, calls: count, bytes };
    });
}

function shortenPath(path: string): string {
  if (path === '') return '(evaluated code)';
  if (path.includes('node_modules/')) return path.replace(/.*node_modules\//, '');
  return path.replace(/^(?:.*\/)?(?:dist\/|(?=bench\/|examples\/))/, '');
}
