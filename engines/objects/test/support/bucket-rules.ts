import { errorResponse } from './bucket.ts';

const denied = () => errorResponse('denied', 'AccessDenied', 403);

/** Each returns the store's refusal of a request, if any. `versions` counts the key's puts and deletions so far. */
export const BUCKET_RULES = {
  'a limit of versions': (method, _exists, versions) =>
    method === 'put' && versions >= 4 && errorResponse('refused', 'MaxVersionsExceeded', 400),
  'write-once': (_method, exists) => exists && denied(),
  'no right to delete': (method) => method === 'delete' && denied(),
};

export function impose(bucket, rule: keyof typeof BUCKET_RULES) {
  const versions = new Map();
  for (const method of ['put', 'delete'])
    bucket[method] = (key, ...rest) => {
      const refusal = BUCKET_RULES[rule](method, bucket.objects.has(key), versions.get(key) ?? 0);
      if (refusal) throw refusal;
      versions.set(key, (versions.get(key) ?? 0) + 1);
      Object.getPrototypeOf(bucket)[method].call(bucket, key, ...rest);
    };
  return { versions, lift: () => delete bucket.put && delete bucket.delete };
}
