import prettyMilliseconds from 'pretty-ms';

export function formatMoney(amount: number): string {
  return amount.toLocaleString('en-US', { minimumFractionDigits: 2, maximumFractionDigits: 2 });
}

/** Follows a total of these prices, of which the unknown ones are undefined. */
export function unpricedNote(prices: readonly (number | undefined)[]): string {
  return prices.includes(undefined) ? ', excluding what is not priced' : '';
}

/** Formats a duration in the largest unit that fits, rounded down. */
export function roughDuration(ms: number): string {
  return prettyMilliseconds(ms, { compact: true, hideYear: true });
}

export function pluralize(count: number, what: string): string {
  return `${formatCount(count)} ${what}${count === 1 ? '' : 's'}`;
}

export function formatCount(count: number): string {
  return count.toLocaleString('en-US');
}
