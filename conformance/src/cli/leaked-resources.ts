/** Reports the resources that an engine has leaked and that keep this idle process alive. */
export function reportLeakedResources(): void {
  const left = process.getActiveResourcesInfo().filter((kind) => !/^(TTYWrap|PipeWrap|Timeout)$/.test(kind));
  process.stderr.write(`something still keeps the process alive after everything was closed: ${left.join(', ')}\n`);
}
