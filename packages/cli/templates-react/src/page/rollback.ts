const CHECK_MS = 5_000;

/** After a rollback, this page may call methods that no longer exist. It then loads the page of the older release. */
export function reloadAfterRollback(): void {
  // Only a build has this element.
  const ownRelease = document.querySelector<HTMLMetaElement>('meta[name=decoraft-release]')?.content;
  if (ownRelease) setInterval(() => void checkRelease(Number(ownRelease)), CHECK_MS);
}

async function checkRelease(ownRelease: number): Promise<void> {
  if (document.hidden) return;
  const response = await fetch('/decoraft-page.json').catch(() => undefined);
  if (response?.ok && (await response.json()).release < ownRelease) location.reload();
}
