const CHECK_MS = 5_000;

/** After a rollback, this page may call methods that no longer exist. It then loads the page of the older release. */
export function reloadAfterRollback(): void {
  // Only a build has this element.
  const ownRelease = document.querySelector<HTMLMetaElement>('meta[name=decoraft-release]')?.content;
  if (!ownRelease) return;
  setInterval(async () => {
    if (document.hidden) return;
    const response = await fetch('/decoraft-page.json').catch(() => undefined);
    if (response?.ok && (await response.json()).release < Number(ownRelease)) location.reload();
  }, CHECK_MS);
}
