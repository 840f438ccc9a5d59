/**
 * The unit of the block counts that `statfs` returns. `bsize` is the preferred size of a transfer, which is far larger
 * on some file systems, such as Docker Desktop's bind mounts. Older versions of Node report only that.
 */
export function blockBytesOf({ bsize, frsize }: { readonly bsize: number; readonly frsize?: number }): number {
  return frsize || bsize;
}
