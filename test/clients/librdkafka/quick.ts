/** The tests that `--quick` runs, grouped by what they cover. Each takes a few seconds on an idle machine. */
export const QUICK: Readonly<Record<string, readonly string[]>> = {
  producing: ['0001', '0003', '0005', '0008', '0011', '0017', '0048', '0073'],
  reading: ['0012', '0013', '0014', '0015', '0022', '0029', '0031', '0034', '0036', '0054', '0059', '0067'],
  topics: ['0002', '0007', '0044', '0057', '0063'],
  groups: ['0019', '0051', '0056', '0099', '0130', '0140'],
  transactions: ['0129'],
  connections: ['0016', '0035', '0049', '0068', '0123'],
};
