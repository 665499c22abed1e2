import { areEqualBytes, DecoraftError } from '../../base/index.js';
import {
  type ChildGroup,
  type IndexRange,
  isNotReady,
  mergePages,
  type PartPage,
} from '../../protocol/index.js';
import { decodeValue, encodeValue } from '../../rpc/index.js';
import type { LiveSink, LiveSnapshot, RunningQuery } from './live-query.js';

/** A group, as one part of a split. */
export interface PageSource {
  watch(sink: LiveSink): RunningQuery;
  getChild(child: ChildGroup): PageSource;
}

interface Part {
  readonly query: RunningQuery;
  /** `undefined` while there is no current one. */
  result: LiveSnapshot<unknown> | undefined;
}

/** The live page of an index: one live query for each part of the group, merged. */
export class LivePages implements RunningQuery {
  readonly #root: PageSource;
  readonly #range: IndexRange;
  readonly #sink: LiveSink;
  /** By the name of their group; the root has none. */
  readonly #parts = new Map<string, Part>();
  /** The page that the sink shows as live. Most changes of a part lie beyond its end. */
  #shown: Uint8Array | undefined;

  constructor(root: PageSource, range: IndexRange, sink: LiveSink) {
    this.#root = root;
    this.#range = range;
    this.#sink = sink;
    this.#addPart('', root);
  }

  refresh(): void {
    this.#shown = undefined;
    for (const part of this.#parts.values()) {
      part.result = undefined;
      part.query.refresh();
    }
  }

  stop(): void {
    for (const { query } of this.#parts.values()) query.stop();
    this.#parts.clear();
  }

  #addPart(group: string, source: PageSource): Part {
    const query = source.watch({
      receive: (result) => {
        part.result = result;
        if (this.#parts.size > 0) this.#update();
      },
      markStale: () => {
        part.result = this.#shown = undefined;
        this.#sink.markStale();
      },
    });
    const part: Part = { query, result: undefined };
    this.#parts.set(group, part);
    return part;
  }

  #update(): void {
    try {
      const pages = this.#collect('', this.#root);
      if (!pages.every((page) => page !== undefined)) return;
      const value = mergePages(pages, this.#range, decodeValue);
      const encoded = encodeValue(value);
      if (areEqualBytes(encoded, this.#shown)) return;
      this.#shown = new Uint8Array(encoded);
      this.#sink.receive({ status: 'live', value });
    } catch (thrown) {
      this.#shown = undefined;
      // The nodes send the page when it is ready.
      if (isNotReady(thrown)) this.#sink.markStale();
      else this.#sink.receive({ status: 'failed', error: DecoraftError.from(thrown) });
    }
  }

  /** Returns the pages of a group and of the descendants that they name. Throws the first error instead. */
  #collect(group: string, source: PageSource): readonly (PartPage | undefined)[] {
    const { result } = this.#parts.get(group) ?? this.#addPart(group, source);
    if (result?.error) throw result.error;
    const page = result?.value as PartPage | undefined;
    return [
      page,
      ...(page?.children ?? []).flatMap((child) => this.#collect(child.group, source.getChild(child))),
    ];
  }
}
