const NEEDS_REPLACED_MEMBER = 'it needs a member that has rejoined with an empty disk';

/** Routes and commands of which only the refusals are compared, each with its reason. */
export const NEVER_SUCCEEDS: Readonly<Record<string, string>> = {
  'route POST /api/v1/cluster/nodes/{}/remove': '`cluster remove` sends it for the only node that can be spared',
  'route POST /api/v1/cluster/nodes/{}/confirm': NEEDS_REPLACED_MEMBER,
  'verb cluster confirm': NEEDS_REPLACED_MEMBER,
};

interface Difference {
  /** Matches lines of `lostFacts`. */
  readonly lines: RegExp;
  readonly reason: string;
}

const UNKNOWN_SUBJECT: Difference = {
  lines: /: GET \/api\/v1\/subjects\/\{name\} \[unknown name\]: status 500 became 404$/,
  reason: 'an unknown subject was reported as a fault of the server',
};

/** By release: what has changed since, on purpose. The changelog must name each change that a program can notice. */
export const ACCEPTED: Readonly<Record<string, readonly Difference[]>> = {
  '6e520497': [UNKNOWN_SUBJECT],
  c070b21f: [
    UNKNOWN_SUBJECT,
    {
      lines: /: rollback check 0\.1\.1: status 0 became 1$/,
      reason: 'tables now have manifests that 0.1.1 cannot read',
    },
    { lines: /: rollback check 0\.1\.2: status 1 became 0$/, reason: '0.1.1 does not know its successor' },
    { lines: /: PATCH \S+, hold: status 400 became 200$/, reason: '`hold` is new' },
    {
      lines: /^single: archive restore .*: field \.(missing|unlisted\.some)\[\]/,
      reason: "a bucket topic's open segment is now restored, so these two lists are empty",
    },
    {
      lines: /^single: POST \S+drain \[wrong types\]: (value \.code NOT_SUPPORTED|field \.hint string)$/,
      reason: 'the body is now validated first; the status is still 400',
    },
  ],
};
