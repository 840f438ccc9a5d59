import { type Billing, type ClassBill, classBill } from '@robustmq/engine-objects';
import { PLAIN_BILL } from '@robustmq/engine-objects/internal';
import type { S3Settings } from './settings.ts';

const MIN_BYTES = 128 * 1024;
/** List prices of the standard class in us-east-1, in US dollars. The classes below are expressed relative to these. */
const STANDARD_PRICES = { per1000Puts: 0.005, per1000Gets: 0.0004, perGbMonth: 0.023 };
/** The same for Google Cloud Storage in us-central1. */
const GOOGLE_PRICES = { ...STANDARD_PRICES, perGbMonth: 0.02 };

/** List prices of 2025 for those regions. Other regions have about the same ratios. */
const STORAGE_CLASSES: Readonly<Record<string, ClassBill>> = {
  STANDARD: PLAIN_BILL.lasting,
  STANDARD_IA: classBill(STANDARD_PRICES, {
    put: 0.01,
    get: 0.001,
    month: 0.0125,
    read: 0.01,
    minDays: 30,
    minBytes: MIN_BYTES,
  }),
  ONEZONE_IA: classBill(STANDARD_PRICES, {
    put: 0.01,
    get: 0.001,
    month: 0.01,
    read: 0.01,
    minDays: 30,
    minBytes: MIN_BYTES,
  }),
  GLACIER_IR: classBill(STANDARD_PRICES, {
    put: 0.02,
    get: 0.01,
    month: 0.004,
    read: 0.03,
    minDays: 90,
    minBytes: MIN_BYTES,
  }),
  NEARLINE: classBill(GOOGLE_PRICES, { put: 0.01, get: 0.001, month: 0.01, read: 0.01, minDays: 30, minBytes: 0 }),
  COLDLINE: classBill(GOOGLE_PRICES, { put: 0.02, get: 0.01, month: 0.004, read: 0.02, minDays: 90, minBytes: 0 }),
  ARCHIVE: classBill(GOOGLE_PRICES, { put: 0.05, get: 0.05, month: 0.0012, read: 0.05, minDays: 365, minBytes: 0 }),
};

/**
 * The price of 1,000 KMS requests. A bucket key greatly reduces their number, but only if the bucket's owner has
 * configured one.
 */
const KMS_PRICE = 0.003;

export function billingOf({ storageClass = 'STANDARD', serverSideEncryption }: S3Settings): Billing {
  const known = Object.hasOwn(STORAGE_CLASSES, storageClass) ? STORAGE_CLASSES[storageClass] : undefined;
  return {
    lasting: known ?? PLAIN_BILL.lasting,
    key: serverSideEncryption === 'aws:kms' ? KMS_PRICE / STANDARD_PRICES.per1000Puts : 0,
    ...(known === undefined && { caveat: caveatOf(storageClass) }),
  };
}

function caveatOf(storageClass: string): string {
  // its price depends on when each object was last read or merged, which a forecast cannot know
  if (storageClass === 'INTELLIGENT_TIERING')
    return 'INTELLIGENT_TIERING is priced as STANDARD, without its monitoring fee. Objects cost 46 % less after 30 days without access, and 83 % less after 90';
  return `the storage class ${storageClass} is priced as STANDARD, because only these have known prices: ${Object.keys(STORAGE_CLASSES).join(', ')}`;
}
