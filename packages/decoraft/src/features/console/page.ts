interface Page {
  /** The whole page, with its script and styles. */
  readonly html: string;
  /** The same as gzip. */
  readonly compressed: Uint8Array;
  /** Its Content-Security-Policy. */
  readonly policy: string;
}

/** Loads the page at its first use. A module, unlike a file, is also part of an application's bundle. */
export function loadPage(): Promise<Page> {
  return import('./bundle.js');
}
