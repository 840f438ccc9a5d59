import { type Billing, type ClassBill, PLAIN_BILL } from '@robustmq/engine-objects';
import type { S3Settings } from './settings.ts';

const DAY_MS = 86_400_000;
const MIN_BYTES = 128 * 1024;
/** List prices of the standard class in us-east-1, in US dollars. The classes below are expressed relative to these. */
const STANDARD_PRICES = { put: 0.005, get: 0.0004, month: 0.023 };

/** AWS's list prices of 2025 for us-east-1. Other regions have about the same ratios. */
const STORAGE_CLASSES: Readonly<Record<string, ClassBill>> = {
  STANDARD_IA: relativeToStandard({ put: 0.01, get: 0.001, month: 0.0125, read: 0.01, minDays: 30 }),
  ONEZONE_IA: relativeToStandard({ put: 0.01, get: 0.001, month: 0.01, read: 0.01, minDays: 30 }),
  GLACIER_IR: relativeToStandard({ put: 0.02, get: 0.01, month: 0.004, read: 0.03, minDays: 90 }),
};

/**
 * The price of 1,000 KMS requests. A bucket key greatly reduces their number, but only if the bucket's owner has
 * configured one.
 */
const KMS_PRICE = 0.003;

export function billingOf({ storageClass = '', serverSideEncryption }: S3Settings): Billing {
  return {
    lasting: STORAGE_CLASSES[storageClass] ?? PLAIN_BILL.lasting,
    key: serverSideEncryption === 'aws:kms' ? KMS_PRICE / STANDARD_PRICES.put : 0,
  };
}

function relativeToStandard(price: {
  put: number;
  get: number;
  month: number;
  read: number;
  minDays: number;
}): ClassBill {
  return {
    put: price.put / STANDARD_PRICES.put,
    get: price.get / STANDARD_PRICES.get,
    month: price.month / STANDARD_PRICES.month,
    read: price.read / STANDARD_PRICES.month,
    minBytes: MIN_BYTES,
    minMs: price.minDays * DAY_MS,
  };
}
