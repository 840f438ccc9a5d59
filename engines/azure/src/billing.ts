import { type Billing, type ClassBill, classBill } from '@robustmq/engine-objects';
import { PLAIN_BILL } from '@robustmq/engine-objects/internal';
import { type AzureSettings, HOT_PRICES } from './settings.ts';

/** Azure has announced this minimum billed size for the Cool and Cold tiers. It may not apply to an account yet. */
const MIN_BYTES = 128 * 1024;

/** List prices for locally redundant storage in East US 2, in US dollars. */
const ACCESS_TIERS: Readonly<Record<string, ClassBill>> = {
  Cool: classBill(HOT_PRICES, { put: 0.01, get: 0.001, month: 0.01, read: 0.01, minDays: 30, minBytes: MIN_BYTES }),
  Cold: classBill(HOT_PRICES, { put: 0.018, get: 0.01, month: 0.0036, read: 0.03, minDays: 90, minBytes: MIN_BYTES }),
};

export function billingOf({ accessTier = 'Hot' }: AzureSettings): Billing {
  return { ...PLAIN_BILL, lasting: ACCESS_TIERS[accessTier] ?? PLAIN_BILL.lasting };
}
