import { type Billing, type ClassBill, classBill, PLAIN_BILL } from '@robustmq/engine-objects';
import type { S3Settings } from './settings.ts';

const MIN_BYTES = 128 * 1024;
/** List prices of the standard class in us-east-1, in US dollars. The classes below are expressed relative to these. */
const STANDARD_PRICES = { per1000Puts: 0.005, per1000Gets: 0.0004, perGbMonth: 0.023 };

/** AWS's list prices of 2025 for us-east-1. Other regions have about the same ratios. */
const STORAGE_CLASSES: Readonly<Record<string, ClassBill>> = {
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
};

/**
 * The price of 1,000 KMS requests. A bucket key greatly reduces their number, but only if the bucket's owner has
 * configured one.
 */
const KMS_PRICE = 0.003;

export function billingOf({ storageClass = '', serverSideEncryption }: S3Settings): Billing {
  return {
    lasting: STORAGE_CLASSES[storageClass] ?? PLAIN_BILL.lasting,
    key: serverSideEncryption === 'aws:kms' ? KMS_PRICE / STANDARD_PRICES.per1000Puts : 0,
  };
}
