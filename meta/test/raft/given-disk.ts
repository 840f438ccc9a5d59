/**
 * The log imports its synchronous file system from a module. This module returns the object that the test passed in.
 */
export function createSyncFileSystem(disk) {
  return disk;
}
